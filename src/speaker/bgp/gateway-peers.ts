// SPDX-License-Identifier: Apache-2.0
/**
 * Resolves a BGPPeer with `dynamicAddress` to one session for each default gateway of this node. The peer of such a
 * session has the gateway as its `address`, so it is handled like any other. Performs no I/O.
 */
import type { BgpPeerStatus } from '../../bgp/peer-config.ts'
import { getBgpPeerNameOfSession } from '../../bgp/peer-rename-tracker.ts'
import { getPeerFamily, type Peer } from '../../model/peer/peer.ts'
import { formatIp, type Ip, isSameIp, parseIp } from '../../net/ip.ts'
import { type DefaultNextHop, selectMainNextHops } from '../../net/links.ts'
import { isLinkLocal } from '../../net/prefix.ts'
import { isEstablished } from './peer-stats.ts'
import type { DiscoveredSession } from './unnumbered-peers.ts'

/** The sessions of a BGPPeer are named `NAME`, `NAME%2` and so on. Gateways beyond the fourth get no session. */
const SESSION_SUFFIXES = ['', '%2', '%3', '%4']

type GatewayContext = Readonly<{
  /** Null if the routes cannot be read. */
  routes: readonly DefaultNextHop[] | null
  /** All BGPPeers of this node, and their current sessions. */
  peers: readonly Peer[]
  sessions: readonly BgpPeerStatus[]
}>

/** Returns the sessions of a BGPPeer with `dynamicAddress`. Without a usable gateway, there is one that says why. */
export function listGatewaySessions(peer: Peer, { routes, peers, sessions }: GatewayContext): DiscoveredSession[] {
  const family = getPeerFamily(peer)
  const version = family === 'ipv4' ? 'IPv4' : 'IPv6'
  const findProblem = (gateway: Ip | null) =>
    gateway?.family === family ? checkGateway(gateway, peer, peers) : `the default route has no ${version} gateway`

  const own = sessions.filter(({ name }) => getBgpPeerNameOfSession(name) === peer.name)
  const established = own.filter(isEstablished).map(({ to }) => parseIp(to?.address ?? '') ?? null)
  const selectUsable = (candidates: readonly (Ip | null)[]) =>
    new Map(candidates.flatMap((ip) => (ip && !findProblem(ip) ? [[formatIp(ip), ip]] : [])))

  // The default route is gone for a moment while DHCP or a network manager restarts, which must not end a session.
  const found = selectMainNextHops(routes ?? [], family).map(({ gateway }) => gateway)
  const usable = selectUsable(found)
  const gateways = usable.size > 0 ? usable : selectUsable(established)

  if (gateways.size === 0) {
    const noRoute = routes ? `the node has no ${version} default route` : "the node's routes cannot be read"
    return [{ peer, neighbor: null, noGatewayReason: [...new Set(found.map(findProblem))].join('; ') || noRoute }]
  }

  // A gateway that remains keeps the name of its session, because another name would reset it.
  const keptByName = new Map<string, Ip>()
  for (const { name, to } of own) {
    const gateway = gateways.get(to?.address ?? '')
    if (!gateway) continue

    keptByName.set(name, gateway)
    gateways.delete(formatIp(gateway))
  }

  const newGateways = gateways.values()
  return SESSION_SUFFIXES.flatMap((suffix) => {
    const name = peer.name + suffix
    const address = keptByName.get(name) ?? newGateways.next().value
    return address ? { peer: { ...peer, name, address }, neighbor: null } : []
  })
}

/** Returns why `peer` must have no session with a gateway, or null if it may have one. */
function checkGateway(gateway: Ip, { port }: Peer, peers: readonly Peer[]): string | null {
  const subject = `the default gateway ${formatIp(gateway)}`
  if (gateway.family === 'ipv6' && isLinkLocal(gateway)) return `${subject} is link-local; use interface`

  const owner = peers.find(
    (other) => other.address && isSameIp(other.address, gateway) && other.port === port && other.vrf === null,
  )
  return owner ? `${subject} is the peerAddress of BGPPeer ${owner.name}` : null
}
