// SPDX-License-Identifier: Apache-2.0
/** Reads the state of a Linux bridge from procfs and sysfs. Needs no capability. */
import { readFileSync } from 'node:fs'
import type { IpFamily } from '../net/ip.ts'
import { formatMac } from '../net/mac-and-hex.ts'
import { readOrEmpty } from './procfs.ts'

/** The size of `struct __fdb_entry` (linux/if_bridge.h), which begins with the MAC address, and its other fields. */
const FDB_ENTRY = { bytes: 16, port: 6, isLocal: 7, portHigh: 12 }

/**
 * Returns whether `br_netfilter` passes a bridge's packets of this family to netfilter's IP hooks. It does if either
 * the sysctl or the bridge's own option is on, provided that the module is loaded.
 */
export function isBridgeFiltered(bridge: string, family: IpFamily): boolean {
  const tables = family === 'ipv4' ? 'iptables' : 'ip6tables'
  const forAll = readOrEmpty(`/proc/sys/net/bridge/bridge-nf-call-${tables}`)
  const forBridge = readOrEmpty(`/sys/class/net/${bridge}/bridge/nf_call_${tables}`)
  return forAll !== '' && Number(forAll) + Number(forBridge) > 0
}

/** Returns the MAC addresses that a bridge has learned, with one list for each port. It is empty without sysfs. */
export function listLearnedMacs(bridge: string): readonly (readonly string[])[] {
  try {
    return parseForwardingDatabase(readFileSync(`/sys/class/net/${bridge}/brforward`))
  } catch {
    return []
  }
}

/** Parses the contents of a bridge's file `brforward`, and leaves out the addresses of the bridge and its ports. */
function parseForwardingDatabase(bytes: Buffer): readonly (readonly string[])[] {
  const macsByPort = new Map<number, string[]>()
  for (let offset = 0; offset + FDB_ENTRY.bytes <= bytes.length; offset += FDB_ENTRY.bytes) {
    const entry = bytes.subarray(offset, offset + FDB_ENTRY.bytes)
    if (entry.readUInt8(FDB_ENTRY.isLocal) !== 0) continue

    const port = entry.readUInt8(FDB_ENTRY.portHigh) * 256 + entry.readUInt8(FDB_ENTRY.port)
    macsByPort.getOrInsert(port, []).push(formatMac(entry.subarray(0, FDB_ENTRY.port)))
  }
  return [...macsByPort.values()]
}
