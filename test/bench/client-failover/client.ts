// SPDX-License-Identifier: Apache-2.0
/** Runs client-process.ts on a new host on the switch. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { E2eCluster } from '../../framework/cluster/e2e-cluster.ts'
import { addHosts } from '../../framework/netns/bridge-network.ts'
import { NeighborMonitor } from '../../framework/netns/neighbor-monitor.ts'
import type { ClientRecords, ClientSettings } from './client-process.ts'

export type ClientOptions = Omit<ClientSettings, 'nodesByAddress'> &
  Readonly<{
    /** Puts the client into the /24 of this router instead of the LAN. */
    gateway?: string
    sysctls?: Readonly<Record<string, number>>
  }>

export type RunningClient = Readonly<{
  neighbors: NeighborMonitor
  /** Resolves to all records once their outcome is known. Their times count from `startUnixMs`. */
  stop(startUnixMs: number): Promise<ClientRecords>
}>

/** Whether the kernel retransmits the first SYNs every second. Before Linux 6.5, it does after 1, 3 and 7 s. */
export const HAS_LINEAR_SYN_TIMEOUTS = existsSync('/proc/sys/net/ipv4/tcp_syn_linear_timeouts')
/** Time for which the clients run before an event, and after the cluster has recovered from it. */
export const MARGIN_MS = 5000

const IPC_TIMEOUT_MS = 60_000
/** The last byte of the next client's address. The nodes have lower ones. */
let nextHostNumber = 20

/**
 * Starts a client. Its host has the kernel's default ARP settings, and an address of its own, so that it meets no
 * conntrack entries of earlier events.
 */
export async function startClient(
  { nodes }: Pick<E2eCluster, 'nodes'>,
  { gateway, sysctls = {}, ...traffic }: ClientOptions,
): Promise<RunningClient> {
  const number = nextHostNumber++
  const address = (gateway ?? '192.168.1.0').replace(/\d+$/, String(number))
  const identity = { name: `client-${number}`, address, mac: `02:00:00:00:01:${number}` }
  const routes = gateway === undefined ? [] : [{ to: 'default', via: gateway }]
  const [host] = await addHosts([{ ...identity, loopbackAddresses: [], routes, sysctls }])
  if (!host) throw new Error(`the host ${identity.name} was not created`)
  const neighbors = new NeighborMonitor(host)
  await neighbors.start()
  const nodesByAddress = Object.fromEntries(nodes.map((node) => [node.address, node.name]))
  const settings: ClientSettings = { ...traffic, nodesByAddress }
  const script = [join(import.meta.dirname, 'client-process.ts'), JSON.stringify(settings)]
  // A real client does not compete with the cluster for CPU time.
  const child = spawn('nice', ['-n', '-20', 'ip', 'netns', 'exec', host.name, process.execPath, ...script], {
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  })
  await once(child, 'message', { signal: AbortSignal.timeout(IPC_TIMEOUT_MS) })
  const stop = async (startUnixMs: number): Promise<ClientRecords> => {
    child.send('stop')
    const [records] = await once(child, 'message', { signal: AbortSignal.timeout(IPC_TIMEOUT_MS) })
    child.disconnect()
    return subtractStartTime(records, startUnixMs)
  }
  return { neighbors, stop }
}

function subtractStartTime({ connections, queries, ...others }: ClientRecords, startUnixMs: number): ClientRecords {
  return {
    connections: connections.map(({ broken, ...record }) => ({
      ...record,
      openedMs: record.openedMs - startUnixMs,
      closedMs: record.closedMs - startUnixMs,
      ...(broken && { broken: { kind: broken.kind, atMs: broken.atMs - startUnixMs } }),
    })),
    queries: queries.map((record) => ({ ...record, sentMs: record.sentMs - startUnixMs })),
    ...others,
  }
}
