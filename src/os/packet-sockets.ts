// SPDX-License-Identifier: Apache-2.0
/**
 * Packet sockets for sending ARP and NDP probes on a network interface. They receive the replies regardless of firewall
 * rules.
 */
import { close, readSync, writeSync } from 'node:fs'
import type { Link } from '../net/links.ts'
import type { ArpNdpProbeSocket, NeighborProtocol } from '../net/neighbor-fast-path.ts'
import {
  BPF_LOAD_BYTE,
  BPF_LOAD_HALF,
  BPF_LOAD_WORD,
  BPF_RETURN,
  type BpfInstruction,
  buildBpfEtherTypeCheck,
  buildBpfStatement,
  buildBpfValueInListCheck,
  encodeBpfProgram,
} from './bpf-filter.ts'
import { createSystemError } from './errors.ts'
import { loadNativeAddon } from './native-addon.ts'

const ETHER_TYPES = { arp: 0x0806, ndp: 0x86dd } as const
/**
 * BPF conditions that match ARP replies, or neighbour advertisements whose ICMPv6 header directly follows the IPv6
 * header.
 */
const REPLY_FILTERS: Readonly<Record<NeighborProtocol, readonly BpfInstruction[]>> = {
  arp: [buildBpfStatement(BPF_LOAD_HALF, 20), ...buildBpfValueInListCheck(2)],
  ndp: [
    buildBpfStatement(BPF_LOAD_BYTE, 20),
    ...buildBpfValueInListCheck(58),
    buildBpfStatement(BPF_LOAD_BYTE, 54),
    ...buildBpfValueInListCheck(136),
  ],
}
const WHOLE_FRAME = 0xffff_ffff
/**
 * Size of the receive buffer for replies to ARP and NDP probes. A longer frame is truncated and then fails to parse as
 * a reply.
 */
const MAX_FRAME_BYTES = 1514

/**
 * Opens a packet socket that receives all ARP replies or neighbour advertisements on a link. Throws an OperationalError
 * with code `noCapability`, `noLink`, `linkDown` or `system`.
 */
export function openArpNdpProbeSocket(protocol: NeighborProtocol, link: Link): ArpNdpProbeSocket {
  return openPacketSocket(link, ETHER_TYPES[protocol], REPLY_FILTERS[protocol])
}

/**
 * Opens a packet socket that receives all TCP packets from an IPv4 address, given as a 32-bit number. Throws an
 * OperationalError with code `noCapability`, `noLink`, `linkDown` or `system`.
 */
export function openTcpCaptureSocket(from: number, link: Link): ArpNdpProbeSocket {
  const isTcp = [buildBpfStatement(BPF_LOAD_BYTE, 23), ...buildBpfValueInListCheck(6)]
  return openPacketSocket(link, 0x0800, [
    ...isTcp,
    buildBpfStatement(BPF_LOAD_WORD, 26),
    ...buildBpfValueInListCheck(from),
  ])
}

function openPacketSocket(link: Link, etherType: number, conditions: readonly BpfInstruction[]): ArpNdpProbeSocket {
  const filter = encodeBpfProgram([
    ...buildBpfEtherTypeCheck(etherType),
    ...conditions,
    buildBpfStatement(BPF_RETURN, WHOLE_FRAME),
  ])
  const descriptor = loadNativeAddon().packetOpen(etherType, link.index, filter)
  if (descriptor < 0) throw createSystemError(descriptor, `open a packet socket on interface ${link.name}`)
  const buffer = new Uint8Array(MAX_FRAME_BYTES)
  return {
    send(frame) {
      tryIo(() => writeSync(descriptor, frame))
    },
    receive() {
      const length = tryIo(() => readSync(descriptor, buffer))
      return length === null ? null : buffer.subarray(0, length)
    },
    // Close asynchronously, because the kernel waits about 10 ms for the socket's readers.
    close: () => close(descriptor, () => {}),
  }
}

/**
 * Runs a non-blocking read or write on a packet socket. Returns null if no frame is waiting, the queue is full, or the
 * link is down.
 */
function tryIo(work: () => number): number | null {
  // Every poll ends with an error, and capturing its stack trace would cost more than the probe itself.
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 0
  try {
    return work()
  } catch {
    return null
  } finally {
    Error.stackTraceLimit = stackTraceLimit
  }
}
