// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the BGP speaker under test in a separate process that the BGP benchmarks control by IPC. Each response carries
 * the `id` of its request.
 */

import type { PeerRoute } from '../../src/bgp/originated-routes.ts'
import type { BgpPeerConfig } from '../../src/bgp/peer-config.ts'
import type { BgpRoute } from '../../src/bgp/route.ts'
import { BgpServer } from '../../src/bgp/server.ts'
import { systemClock } from '../../src/lib/clock.ts'
import { parseIp } from '../../src/net/ip.ts'
import type { SocketAddress } from '../../src/net/socket-interfaces.ts'
import { createBgpSocketFactory } from '../../src/os/bgp-sockets.ts'
import { buildTableRoutes } from './bgp-table.ts'

export type BgpSenderPeer = Readonly<{
  name: string
  to: SocketAddress
  localAsn: number
  remoteAs: number
  routerId: number
}>

export type BgpSenderCommand =
  | Readonly<{ type: 'configure'; peers: readonly BgpSenderPeer[] }>
  /**
   * Sets or removes the Services `from` (inclusive) to `to` (exclusive) in one event loop iteration, each with a host
   * route for all peers.
   */
  | Readonly<{ type: 'set' | 'remove'; from: number; to: number }>
  /**
   * Creates or deletes one Service per event loop iteration. Each is applied twice, and also has the /24 aggregate that
   * it shares with adjacent Services.
   */
  | Readonly<{ type: 'create' | 'delete'; from: number; to: number }>

/** Response to a command. `events` lists the sessions that went up or down since the previous response. */
export type BgpSenderResponse = Readonly<{ id: number; startMs: number; events: readonly string[] }>

let peers: readonly BgpSenderPeer[] = []
const events: string[] = []
let allRoutes = buildTableRoutes(0)
const speaker = new BgpServer({
  sockets: createBgpSocketFactory(),
  clock: systemClock,
  random: Math.random,
  restarting: false,
  resolveNextHops: (_, { address }) => ({ ipv4: parseIp(address) ?? null, ipv6: null, linkLocal: null }),
  onEvent: ({ type, peer }) => events.push(`${type} ${peer}`),
  onError: (error) => {
    throw error
  },
})
speaker.markPlanned()

function buildPeerConfig({ name, to, localAsn, remoteAs, routerId }: BgpSenderPeer): BgpPeerConfig {
  const params = { localAsn, remoteAs, routerId, holdMs: 90_000, keepaliveMs: null, connectMs: 1000, passive: false }
  const config = {
    ...params,
    families: ['ipv4'],
    extendedNextHop: false,
    gracefulRestart: null,
    hostname: null,
  } as const
  return { name, config, transport: { dial: { to }, dialBlocker: null } }
}

function routeToAllPeers(...selected: readonly BgpRoute[]): PeerRoute[] {
  return selected.flatMap((route) => peers.map(({ name }) => ({ peer: name, route })))
}

/** Returns the /24 aggregate of a host route, which is identical for all host routes that it covers. */
function buildAggregate({ prefix: { family, first } }: BgpRoute): BgpRoute {
  const [path] = allRoutes
  if (!path) throw new RangeError('there are no routes')
  return { ...path, prefix: { family, first: first - (first % 256n), prefixBits: 24 } }
}

async function executeCommand(command: BgpSenderCommand): Promise<void> {
  if (command.type === 'configure') {
    peers = command.peers
    speaker.configure(peers.map(buildPeerConfig))
    return
  }
  const { type, from, to } = command
  if (allRoutes.length < to) allRoutes = buildTableRoutes(to)
  const isWithdrawal = type === 'remove' || type === 'delete'
  for (const [index, route] of allRoutes.slice(from, to).entries()) {
    const name = `default/service-${from + index}`
    if (type === 'set' || type === 'remove') {
      speaker.set(name, isWithdrawal ? [] : routeToAllPeers(route))
    } else {
      for (let time = 1; time <= 2; time++)
        speaker.set(name, isWithdrawal ? [] : routeToAllPeers(route, buildAggregate(route)))
      await yieldToEventLoop()
    }
  }
}

function yieldToEventLoop(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}

async function handleRequest({ id, command }: Readonly<{ id: number; command: BgpSenderCommand }>): Promise<void> {
  const startMs = Date.now()
  await executeCommand(command)
  const response: BgpSenderResponse = { id, startMs, events: events.splice(0) }
  process.send?.(response)
}

process.on('message', (params: Readonly<{ id: number; command: BgpSenderCommand }>) => void handleRequest(params))
process.on('disconnect', () => process.exit(0))
process.send?.('ready')
