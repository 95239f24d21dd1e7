// SPDX-License-Identifier: Apache-2.0
/** Runs client-process.ts on a new host of the LAN. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { addHosts } from '../../framework/netns/bridge-network.ts'
import { NeighborMonitor } from '../../framework/netns/neighbor-monitor.ts'
import type { ConnectionRecord } from './connections.ts'

export type RunningClient = Readonly<{
  neighbors: NeighborMonitor
  /** Resolves to the records of all connections once their outcome is known. Their times are Unix times. */
  stop(): Promise<ConnectionRecord[]>
}>

/** Whether the kernel retransmits the first SYNs every second. Before Linux 6.5, it does after 1, 3 and 7 s. */
export const HAS_LINEAR_SYN_TIMEOUTS = existsSync('/proc/sys/net/ipv4/tcp_syn_linear_timeouts')

const IPC_TIMEOUT_MS = 60_000
/** The last byte of the next client's address. The nodes have lower ones. */
let nextHostNumber = 20

/**
 * Starts a client that connects to each `ip`, and records that as the series `name`. Its host has the kernel's default
 * ARP settings, and an address of its own, so that it meets no conntrack entries of earlier events.
 */
export async function startClient(
  targets: readonly Readonly<{ name: string; ip: string }>[],
  sysctls: Readonly<Record<string, number>> = {},
): Promise<RunningClient> {
  const number = nextHostNumber++
  const identity = { name: `client-${number}`, address: `192.168.1.${number}`, mac: `02:00:00:00:01:${number}` }
  const [host] = await addHosts([{ ...identity, loopbackAddresses: [], routes: [], sysctls }])
  if (!host) throw new Error(`the host ${identity.name} was not created`)
  const neighbors = new NeighborMonitor(host)
  await neighbors.start()
  const script = [join(import.meta.dirname, 'client-process.ts'), ...targets.map(({ name, ip }) => `${name}=${ip}`)]
  // A real client does not compete with the cluster for CPU time.
  const child = spawn('nice', ['-n', '-20', 'ip', 'netns', 'exec', host.name, process.execPath, ...script], {
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  })
  await once(child, 'message', { signal: AbortSignal.timeout(IPC_TIMEOUT_MS) })
  const stop = async (): Promise<ConnectionRecord[]> => {
    child.send('stop')
    const [records] = await once(child, 'message', { signal: AbortSignal.timeout(IPC_TIMEOUT_MS) })
    child.disconnect()
    return records
  }
  return { neighbors, stop }
}
