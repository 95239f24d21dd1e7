// SPDX-License-Identifier: Apache-2.0
/**
 * Detects where `br_netfilter` keeps the policy Cluster from the Pods of other nodes. With that module, kube-proxy
 * translates a packet while it is still in the bridge. If the route to the Pod leaves through the same bridge, the
 * kernel bridges the packet, and a bridge sends nothing back through the port on which it has arrived.
 */

import { createFinding, type Finding } from '../../findings/finding.ts'
import { selectInterfaces } from '../../l2/interface-networks.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import { getPeerFamily } from '../../model/peer/peer.ts'
import { hasEbpfDataPlane } from '../../net/data-plane.ts'
import { formatIp, type IpFamily, parseIp } from '../../net/ip.ts'
import { type Link, selectMainNextHops } from '../../net/links.ts'
import { isBridgeFiltered, listLearnedMacs } from '../../os/bridges.ts'
import { readDefaultRouteInterface, readSpecificGateways } from '../../os/procfs.ts'
import type { AnnounceDecision, AnnounceProtocol } from '../announce-decision-log.ts'
import type { SpeakerComponents } from '../feature.ts'
import { SERVICE_PROXY_INTERFACES } from './interface-addresses.ts'

const KERNEL = { isBridgeFiltered, listLearnedMacs, readSpecificGateways, readDefaultRouteInterface }

type Components = Readonly<{
  node: string
  speaker: Readonly<{
    view: Readonly<{
      configuration: Readonly<{ model: ConfigModel | null }>
      decisions(protocol: AnnounceProtocol): Iterable<readonly [string, Pick<AnnounceDecision, 'ips'>]>
    }>
    services: Pick<SpeakerComponents['speaker']['services'], 'get'>
  }>
  responder: Pick<SpeakerComponents['responder'], 'listClaims' | 'networks'>
  links: Pick<SpeakerComponents['links'], 'list' | 'lookUpRoute' | 'listDefaultRoutes'>
  macResolver: Pick<SpeakerComponents['macResolver'], 'findNode'>
}>

/** Returns a finding if a Service that this node announces on a bridge has Pods that it cannot reach. */
export function checkBridgeNetfilter(parts: Components, kernel = KERNEL): readonly Finding[] {
  const links = parts.links.list()
  // eBPF programs translate a packet before it enters the bridge, and IPVS after it has left.
  if (hasEbpfDataPlane(links) || links.some(({ name }) => SERVICE_PROXY_INTERFACES.has(name))) return []

  // A VLAN on a bridge is `isBridged` too, but has no ports. By default, its tagged frames are not filtered.
  const bridges = links.filter(({ isBridged, index }) => isBridged && links.some(({ master }) => master === index))

  for (const bridge of bridges) {
    for (const family of ['ipv4', 'ipv6'] as const) {
      if (!kernel.isBridgeFiltered(bridge.name, family)) continue

      const scope = { bridge, family, kernel }
      const nodes = listNodesBehindClientPort(parts, scope)
      const isAffected = nodes.size > 0 && hasAffectedService(parts, nodes, scope)
      if (isAffected) return [createFinding('bridgeNetfilter', describeProblem(bridge.name))]
    }
  }
  return []
}

type Scope = Readonly<{ bridge: Link; family: IpFamily; kernel: typeof KERNEL }>

/**
 * Returns the nodes to whose Pods the bridge leads through a port on which clients arrive. Without an overlay, the route
 * to a node's Pods has that node as its gateway.
 */
function listNodesBehindClientPort(
  { speaker, links, macResolver }: Components,
  { bridge, family, kernel }: Scope,
): ReadonlySet<string> {
  const gateways = new Set(kernel.readSpecificGateways(bridge.name, family))
  const nodes = [...(speaker.view.configuration.model?.nodes.values() ?? [])]
  const routed = nodes.filter(({ addresses }) => addresses.some((ip) => gateways.has(formatIp(ip))))
  const names = new Set(routed.map(({ name }) => name))

  const ports = links.list().filter(({ master }) => master === bridge.index)
  if (names.size === 0 || ports.length === 1) return names

  // A node that is a guest of this one, or has a cable of its own, shares its port with no client.
  const nodesByPort = kernel.listLearnedMacs(bridge.name).map((macs) => macs.map((mac) => macResolver.findNode(mac)))
  return names.intersection(new Set(nodesByPort.filter((ofPort) => ofPort.includes(null)).flat()))
}

/** Reports whether a Service with the policy Cluster arrives on the bridge, and has a Pod on one of `nodes`. */
function hasAffectedService(parts: Components, nodes: ReadonlySet<string>, scope: Scope): boolean {
  const { view, services } = parts.speaker
  const isAffected = (key: string) => {
    const { service, endpoints = [] } = services.get(key) ?? {}
    const hasPodThere = endpoints.some(({ canServe, nodeName }) => canServe && nodes.has(nodeName ?? ''))
    return service?.externalTrafficPolicy === 'Cluster' && hasPodThere
  }

  const layer2 = listLayer2Addresses(parts, scope)
  const announced = [
    ...[...view.decisions('layer2')].filter(([, { ips }]) => ips.some((ip) => layer2.has(ip))),
    ...(arePeersOnBridge(parts, scope) ? view.decisions('bgp') : []),
  ]
  return announced.some(([key, { ips }]) => ips.some((ip) => parseIp(ip)?.family === scope.family) && isAffected(key))
}

/** Returns the addresses that this node announces on the bridge. The clients of a routed pool follow the default route. */
function listLayer2Addresses({ responder }: Components, { bridge, kernel }: Scope): ReadonlySet<string> {
  const hasDefaultRoute = kernel.readDefaultRouteInterface() === bridge.name
  const claims = [...responder.listClaims()].filter((claim) => {
    const interfaces = selectInterfaces(claim, responder.networks)
    return interfaces === 'all' ? hasDefaultRoute : interfaces.includes(bridge.name)
  })
  return new Set(claims.map(({ ip }) => ip))
}

/** Reports whether this node reaches all of its BGP peers through the bridge. */
function arePeersOnBridge({ node, speaker, links }: Components, { bridge }: Scope): boolean {
  const peers = speaker.view.configuration.model?.peers.filter(({ nodes }) => nodes.has(node)) ?? []
  return peers.every((peer) => {
    if (peer.dynamicAddress) {
      const nextHops = selectMainNextHops(links.listDefaultRoutes() ?? [], getPeerFamily(peer))
      return nextHops.every(({ link }) => link === bridge.name)
    }

    const { address: to, sourceAddress: from, vrf: device, interface: name } = peer
    const link = to ? links.lookUpRoute({ to, from, device })?.link : name
    return link === bridge.name
  })
}

function describeProblem(bridge: string): string {
  return (
    `br_netfilter keeps connections that arrive on the bridge ${bridge} from the Pods of other nodes. ` +
    'This affects Services with externalTrafficPolicy Cluster. ' +
    'Use the policy Local, or let the network plugin use an overlay such as VXLAN.'
  )
}
