// SPDX-License-Identifier: Apache-2.0
/**
 * Collects the addresses that belong to hosts other than Services, although a pool may contain them.
 *
 *   the address is                                a Service gets it                    a Service that has it
 *   the VIP of the API server                     never                                loses it once the VIP is served
 *   that of a Node or of the nodes' gateway       only on request                      keeps it, with an error
 *   the first or last of a node network           only on request                      keeps it, with an error
 *   that of the nodes' name server                only on request                      likewise, unless it has port 53
 *   that of a BGPPeer                             only on request                      likewise, unless it has the peer's port
 *   on a node interface, or replied to a probe    after all free addresses of the pool keeps it
 *
 * An address that a Service gets only on request, or never, is withheld. It counts as used, so the search for an
 * address goes on in the next pool.
 *
 * A pool whose addresses of one IP family are all withheld is dedicated: it was made for these addresses, so they are
 * assigned like the addresses in the last row. That does not apply to the VIP, a gateway, a BGPPeer, an address for
 * which a host outside the cluster replies, or the address of a node if the pool's advertisements select other nodes.
 *
 * A Service may have a node's address without an error if no other node may announce the address, and either the
 * Service requests it or its pool is dedicated. No other node ever announces an InternalIP (plan/node-addresses.ts).
 *
 * Any host on the link can forge a probe reply. The last row therefore never decides which pool a Service gets, and
 * never causes a retained address to be reassigned.
 */

import type { ConfigModel } from '../model/config/config-model.ts'
import type { Node } from '../model/node/node.ts'
import type { HostUsingPoolAddress, InterfaceAddress, ReportedNetwork } from '../model/node/node-network.ts'
import type { Peer } from '../model/peer/peer.ts'
import type { PoolIndex } from '../model/pool/pool-index.ts'
import { resolveForeignRequest } from '../model/service/compatibility.ts'
import type { Service } from '../model/service/service.ts'
import { getAnnotation } from '../model/service/service-annotations.ts'
import { ADDRESS_BITS, formatIp, type Ip, parseIp } from '../net/ip.ts'
import { convertCidrToRange, parseCidr } from '../net/prefix.ts'
import { getPoolCapacity, isBuggyIp } from './free-ranges.ts'
import { getStatusAddresses } from './service-address-index.ts'

/** An address that a node, gateway or other host uses. `description` completes the phrase "192.0.2.1 is". */
export type ExcludedAddress = Readonly<{
  ip: Ip
  kind: 'controlPlane' | 'node' | 'gateway' | 'nameServer' | 'bgpPeer' | 'network' | 'hint'
  description: string
  /**
   * Port of the name server or BGP peer. A Service with this port may itself be that server, and then uses the address
   * legitimately.
   */
  port?: number
  /**
   * True if the hint comes from a host that replies for many addresses, as a router with proxy ARP does for unused
   * addresses.
   */
  isWeak?: boolean
  /** True if the address comes from `status.networks` of a speaker's ConfigurationState. */
  isReported?: boolean
  /** True for the address of a node if its pool's advertisements select no other node. */
  isShareable?: boolean
  /** True if the address is in a dedicated pool; see `isWithheld`. */
  isDedicated?: boolean
  /** See `ControlPlaneAddress`. */
  isServing?: boolean
}>

/**
 * A VIP of the API server, in canonical form. `isServing` is true while one of the VIP's control-plane speakers is
 * ready. Until then, a Service that has the address keeps it, because the VIP may be a typo that the speakers refuse to
 * take.
 */
export type ControlPlaneAddress = Readonly<{ address: string; isServing: boolean }>

/** The parts of a `ConfigModel` that contain addresses of other hosts: Nodes and BGPPeers. */
export type NodesAndBgpPeers = Readonly<{
  nodes: ReadonlyMap<string, Pick<Node, 'name' | 'addresses'>>
  peers: readonly Pick<Peer, 'name' | 'address' | 'port'>[]
}> &
  Partial<Pick<ConfigModel, 'poolIndex' | 'pendingPools' | 'l2ByPool' | 'bgpByPool'>>

/**
 * Unauthenticated observations of speakers: replies to their ARP/NDP probes, and the interface addresses of each node
 * by node name.
 */
export type AddressInUseHints = Readonly<{
  replies?: readonly HostUsingPoolAddress[]
  interfaces?: Iterable<readonly [node: string, addresses: readonly InterfaceAddress[]]>
}>

/**
 * A network to which nodes are attached. `isSubnet` is true if it is known to be a whole subnet although none of its
 * hosts is listed.
 */
export type NodeNetwork = ReportedNetwork & Readonly<{ isSubnet?: boolean }>

/** Addresses that hosts other than Services use, keyed by the canonical form of the address. */
export type ExcludedAddresses = ReadonlyMap<string, ExcludedAddress>

/** Problem code for a Service whose address belongs to a node, gateway or other infrastructure host. */
export const INFRASTRUCTURE_ADDRESS_PROBLEM_CODE = 'addressUsedByInfrastructure'

const DNS_PORT = 53
const NEVER_DEDICATED_KINDS = new Set<ExcludedAddress['kind']>(['controlPlane', 'gateway', 'bgpPeer'])
/**
 * Minimum number of free addresses for which one MAC address must reply to be treated as a possible proxy ARP router.
 */
const MIN_PROXY_ARP_REPLIES = 4

/**
 * Collects the addresses of Nodes, BGPPeers, node networks and in-use hints. If several sources have the same address,
 * a VIP, Node or BGPPeer takes precedence, and then the earlier row of the table in the file header.
 */
export function buildExcludedAddresses(
  configured: NodesAndBgpPeers | null,
  networks: readonly NodeNetwork[] = [],
  hints: AddressInUseHints = {},
  vips: readonly ControlPlaneAddress[] = [],
): ExcludedAddresses {
  const uses: readonly AddressUse[] = [
    ...listVipUses(vips),
    ...(configured ? listConfiguredUses(configured) : []),
    ...listNetworkUses(networks, configured),
    ...listHintedUses(hints, configured),
  ]

  // The uses are in order of precedence, so the first use of an address describes it.
  const excluded = new Map<string, ExcludedAddress>()
  const neverDedicated = new Set<string>()
  for (const { ip, isOutsideCluster, ...use } of uses) {
    if (!ip) continue
    const address = formatIp(ip)
    if (!excluded.has(address)) excluded.set(address, { ip, ...use })
    if (isOutsideCluster || NEVER_DEDICATED_KINDS.has(use.kind)) neverDedicated.add(address)
  }

  // A pool that consists only of withheld addresses was made for them (it is dedicated), so Services may get these
  // addresses after all. The exceptions are the VIP and the addresses of hosts that are certainly not part of the
  // cluster.
  for (const item of listAddressesOfDedicatedPools(excluded, configured?.poolIndex)) {
    if (!neverDedicated.has(formatIp(item.ip))) excluded.set(formatIp(item.ip), { ...item, isDedicated: true })
  }

  return excluded
}

/** What one source says about an address. `ip` is undefined if the source has no valid one. */
type AddressUse = Omit<ExcludedAddress, 'ip'> & Readonly<{ ip: Ip | undefined; isOutsideCluster?: boolean }>

function* listVipUses(vips: readonly ControlPlaneAddress[]): Generator<AddressUse> {
  for (const { address, isServing } of vips) {
    yield { ip: parseIp(address), kind: 'controlPlane', description: 'the VIP of the API server', isServing }
  }
}

function* listConfiguredUses(configured: NodesAndBgpPeers): Generator<AddressUse> {
  for (const { name, addresses } of configured.nodes.values()) {
    for (const ip of addresses) {
      yield { ip, kind: 'node', description: `the address of Node ${name}`, ...markShareable(ip, name, configured) }
    }
  }

  for (const { name, address, port } of configured.peers) {
    yield { ip: address ?? undefined, kind: 'bgpPeer', description: `the address of BGPPeer ${name}`, port }
  }

  // In a valid configuration, no pool contains a gateway address. While a configuration error blocks pool changes,
  // however, an active pool may contain the gateway of a pool that is not in effect yet.
  for (const { name, gateways } of configured.pendingPools ?? []) {
    for (const ip of Object.values(gateways)) {
      yield { ip, kind: 'gateway', description: `the gateway of IPAddressPool ${name}` }
    }
  }
}

function* listNetworkUses(
  networks: readonly NodeNetwork[],
  configured: NodesAndBgpPeers | null,
): Generator<AddressUse> {
  // A reported address does not name its node, so the owner is known only in a cluster of one node.
  const [onlyNode = ''] = configured?.nodes.size === 1 ? configured.nodes.keys() : []
  const isReported = true

  for (const { prefix, nodeAddresses = [], gateways = [], nameServers = [], isSubnet } of networks) {
    for (const ip of nodeAddresses.flatMap((text) => parseIp(text) ?? [])) {
      yield {
        ip,
        kind: 'node',
        description: 'the address of a node',
        isReported,
        ...markShareable(ip, onlyNode, configured),
      }
    }

    for (const text of gateways) {
      yield { ip: parseIp(text), kind: 'gateway', description: 'a gateway of the nodes', isReported }
    }

    // Only a whole subnet has a network and a broadcast address. Any other prefix is just an on-link route, such as a
    // route for the pool itself, and all of its addresses are usable.
    const isWholeSubnet = isSubnet || nodeAddresses.length > 0 || gateways.length > 0
    if (isWholeSubnet) {
      const [first, last] = getNetworkAndBroadcast(prefix)
      yield { ip: first, kind: 'network', description: `the first address of the network ${prefix}`, isReported }
      yield { ip: last, kind: 'network', description: `the last address of the network ${prefix}`, isReported }
    }

    for (const text of nameServers) {
      yield {
        ip: parseIp(text),
        kind: 'nameServer',
        description: 'a name server of the nodes',
        port: DNS_PORT,
        isReported,
      }
    }
  }
}

/** Yields the addresses that speakers have seen on node interfaces, or for which a host has replied to a probe. */
function* listHintedUses(
  { replies = [], interfaces = [] }: AddressInUseHints,
  configured: NodesAndBgpPeers | null,
): Generator<AddressUse> {
  for (const [node, addresses] of interfaces) {
    for (const { address, interface: name } of addresses) {
      yield { ip: parseIp(address), kind: 'hint', description: `in use on interface ${name} of Node ${node}` }
    }
  }

  for (const [mac, hostReplies] of Map.groupBy(replies, (reply) => reply.mac)) {
    // A host that replies for many addresses may be a router with proxy ARP, so its replies are only weak hints.
    const isWeak = new Set(hostReplies.map(({ address }) => address)).size >= MIN_PROXY_ARP_REPLIES
    for (const { address, node } of hostReplies) {
      const isNode = node && configured?.nodes.has(node)
      const host = isNode ? `Node ${node} (${mac})` : `host ${mac}`
      const description = isWeak
        ? `one of many addresses for which ${host} answers, perhaps by proxy ARP`
        : `in use by ${host}`
      yield { ip: parseIp(address), kind: 'hint', description, isWeak, isOutsideCluster: !isNode }
    }
  }
}

/**
 * Returns the addresses of dedicated pools. A pool is dedicated in an IP family if all addresses that it can assign in
 * that family are withheld, such as a pool whose only address is that of a node.
 */
function listAddressesOfDedicatedPools(excluded: ExcludedAddresses, pools?: PoolIndex): readonly ExcludedAddress[] {
  const withheldByPool = Map.groupBy(excluded.values().filter(isWithheld), ({ ip }) => pools?.find(ip))
  return [...withheldByPool].flatMap(([pool, withheld]) => {
    if (!pool) return []

    const assignable = withheld.filter(({ ip }) => !(pool.avoidBuggyIps && isBuggyIp(ip)))
    return (['ipv4', 'ipv6'] as const).flatMap((family) => {
      const ofFamily = assignable.filter(({ ip }) => ip.family === family)
      const isWholeFamilyWithheld = getPoolCapacity(pool, family) === BigInt(ofFamily.length)
      return isWholeFamilyWithheld ? ofFamily : []
    })
  })
}

/** Returns `isShareable` if the address is in a pool whose advertisements select no node other than `owner`. */
function markShareable(ip: Ip, owner: string, model: NodesAndBgpPeers | null): Pick<ExcludedAddress, 'isShareable'> {
  const pool = model?.poolIndex?.find(ip)
  if (!model || !pool) return {}

  const ads = [...(model.l2ByPool?.get(pool.name) ?? []), ...(model.bgpByPool?.get(pool.name) ?? [])]
  const selectsNoOtherNode = ads.every(({ nodes }) => nodes.size === 0 || (nodes.size === 1 && nodes.has(owner)))
  return selectsNoOtherNode ? { isShareable: true } : {}
}

/** Returns whether the address is never assigned automatically. */
export function isWithheld({ kind, isDedicated, isShareable }: ExcludedAddress): boolean {
  return kind !== 'hint' && (!isDedicated || (kind === 'node' && !isShareable))
}

/**
 * Returns the first and last address of a prefix. Returns nothing for a point-to-point link, which uses both of its
 * addresses (RFC 3021, RFC 6164).
 */
function getNetworkAndBroadcast(prefix: string): readonly Ip[] {
  const network = parseCidr(prefix)
  if (!network || ADDRESS_BITS[network.family] - network.prefixBits < 2) return []

  const { family, first, last } = convertCidrToRange(network)
  return [first, last].map((bits) => ({ family, bits }))
}

/**
 * Returns whether the Service is itself the BGP peer or the nodes' name server at this address, as a Pi-hole often is.
 */
export function isServiceThePeerOrNameServer(excluded: ExcludedAddress, { ports }: Pick<Service, 'ports'>): boolean {
  return ports.some(({ port }) => port === excluded.port)
}

/**
 * Returns whether the Service uses the address of an infrastructure host on purpose and without harm. There are two
 * such cases.
 *
 * In the first case, the Service is itself that host. In the second case, the address belongs to a node, and no other
 * node may announce it, as on a rented server with one public address. The Service must then request the address or get
 * it from a dedicated pool.
 */
export function isIntendedUse(excluded: ExcludedAddress, service: Service): boolean {
  // `isShareable` marks the second case: the address of a node that no other node may announce.
  if (!excluded.isShareable) return isServiceThePeerOrNameServer(excluded, service)
  if (excluded.isDedicated) return true

  // Check whether the Service requests the address, in an annotation of Cilium or kube-vip or else in MetalLB's way.
  const isThisAddress = (ip: Ip) => formatIp(ip) === formatIp(excluded.ip)
  const foreign = resolveForeignRequest(service)
  if (foreign?.type === 'honored') return foreign.ips.some(isThisAddress)

  const requestedList = getAnnotation(service, 'loadBalancerIPs') ?? service.loadBalancerIp
  const requestedIps = requestedList.split(',').flatMap((text) => parseIp(text.trim()) ?? [])
  return requestedIps.some(isThisAddress)
}

/**
 * Returns the first address of the Service that belongs to an infrastructure host, such as a node or gateway, and
 * should be given up. Mere hints that another host uses an address are ignored, because they are not proof.
 */
export function findAssignedInfrastructureAddress(
  service: Service,
  excluded: ExcludedAddresses,
): ExcludedAddress | undefined {
  return getStatusAddresses(service)
    .flatMap((address) => excluded.get(address) ?? [])
    .find((item) => item.kind !== 'hint' && !mayKeep(item, service))
}

/**
 * Like `isIntendedUse`, but for an address that the Service already has. An InternalIP is announced only by its own
 * Node, whichever nodes the advertisements select.
 */
function mayKeep(item: ExcludedAddress, service: Service): boolean {
  const isInternalIp = item.kind === 'node' && !item.isReported
  return isIntendedUse(isInternalIp ? { ...item, isShareable: true } : item, service)
}

/**
 * Returns the addresses of infrastructure hosts, such as nodes and gateways, that no pool should contain. Omits
 * addresses for which there is only an unverified hint that they are in use, and addresses that a Service uses
 * legitimately. A pool may contain the VIP of the API server, because no Service can get it.
 */
export function listInfrastructureAddresses(
  excluded: ExcludedAddresses,
  services: Iterable<Service>,
): readonly ExcludedAddress[] {
  const served = new Set<ExcludedAddress>()
  for (const service of services) {
    for (const item of getStatusAddresses(service).map((address) => excluded.get(address))) {
      if (item && mayKeep(item, service)) served.add(item)
    }
  }

  return [...excluded.values()].filter(
    (item) => item.kind !== 'hint' && item.kind !== 'controlPlane' && !served.has(item),
  )
}

/** Reports whether the VIP of the API server is denied to a Service. `hasIt` is true if the Service already has it. */
export function isDeniedAsVip(
  { kind, isServing = false }: Pick<ExcludedAddress, 'kind' | 'isServing'>,
  hasIt: boolean,
): boolean {
  return kind === 'controlPlane' && (!hasIt || isServing)
}

/** Describes who uses an excluded address, for example `192.0.2.1 is a gateway of the nodes`. */
export function describeExcludedAddress({ ip, description }: Pick<ExcludedAddress, 'ip' | 'description'>): string {
  return `${formatIp(ip)} is ${description}`
}
