// SPDX-License-Identifier: Apache-2.0
/**
 * Collects the addresses that belong to hosts other than Services, although a pool may contain them.
 *
 *   the address is                                a Service gets it                    a Service that has it
 *   that of a Node or of the nodes' gateway       only on request                      keeps it, with an error
 *   the first or last of a node network           only on request                      keeps it, with an error
 *   that of the nodes' name server                only on request                      likewise, unless it has port 53
 *   that of a BGPPeer                             only on request                      likewise, unless it has the peer's port
 *   on a node interface, or replied to a probe    after all free addresses of the pool keeps it
 *
 * Only Nodes and BGPPeers are authenticated. Everything else comes from a single speaker, and any host on the link can
 * forge a probe reply. Such data therefore never decides which pool a Service gets, and never causes a retained address
 * to be reassigned (`isUnauthenticated`). A Service whose pool has only reported infrastructure addresses left stays
 * pending, because allocating a gateway's address could take down the whole network.
 */
import { formatIp, type Ip, parseIp, WIDTH } from '../lib/ip.ts'
import { parseCidr, rangeOf } from '../lib/prefix.ts'
import type { InterfaceAddress, KnownNetwork, Stranger } from '../model/network.ts'
import type { Node } from '../model/node.ts'
import type { Peer } from '../model/peer.ts'
import type { Service } from '../model/service.ts'
import { addressesOf } from './address-lists.ts'

/** An address that a node, gateway or other host uses. `description` completes the phrase "192.0.2.1 is". */
export type Taken = Readonly<{
  ip: Ip
  by: 'node' | 'gateway' | 'nameServer' | 'bgpPeer' | 'network' | 'hint'
  what: string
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
}>

/** The parts of a `Model` that contain addresses of other hosts: Nodes and BGPPeers. */
export type ConfiguredHosts = Readonly<{
  nodes: ReadonlyMap<string, Pick<Node, 'name' | 'addresses'>>
  peers: readonly Pick<Peer, 'name' | 'address' | 'port'>[]
}>

/**
 * Unauthenticated observations of speakers: replies to their ARP/NDP probes, and the interface addresses of each node
 * by node name.
 */
export type InUseHints = Readonly<{
  answers?: readonly Stranger[]
  interfaces?: Iterable<readonly [node: string, addresses: readonly InterfaceAddress[]]>
}>

/**
 * A network to which nodes are attached. `isSubnet` is true if it is known to be a whole subnet although none of its
 * hosts is listed.
 */
export type NodeNetwork = KnownNetwork & Readonly<{ isSubnet?: boolean }>

/** Addresses that hosts other than Services use, keyed by the canonical form of the address. */
export type TakenAddresses = ReadonlyMap<string, Taken>

/** Problem code for a Service whose address belongs to a node, gateway or other infrastructure host. */
export const ADDRESS_TAKEN = 'addressTaken'

const DNS_PORT = 53
/**
 * Minimum number of free addresses for which one MAC address must reply to be treated as a possible proxy ARP router.
 */
const MIN_PROXY_ANSWERS = 4

/**
 * Collects the addresses of Nodes, BGPPeers, node networks and in-use hints. If several sources have the same address,
 * a Node or BGPPeer takes precedence, and then the earlier row of the table in the file header.
 */
export function takenAddresses(
  configured: ConfiguredHosts | null,
  networks: readonly NodeNetwork[] = [],
  { answers = [], interfaces = [] }: InUseHints = {},
): TakenAddresses {
  const taken = new Map<string, Taken>()
  const add = (ip: Ip | null | undefined, user: Omit<Taken, 'ip'>) => {
    if (ip && !taken.has(formatIp(ip))) taken.set(formatIp(ip), { ip, ...user })
  }
  for (const { name, addresses } of configured?.nodes.values() ?? [])
    for (const ip of addresses) add(ip, { by: 'node', what: `the address of Node ${name}` })
  for (const { name, address, port } of configured?.peers ?? [])
    add(address, { by: 'bgpPeer', what: `the address of BGPPeer ${name}`, port })
  const report: typeof add = (ip, user) => add(ip, { ...user, isReported: true })
  for (const { prefix, nodeAddresses = [], gateways = [], nameServers = [], isSubnet } of networks) {
    for (const text of nodeAddresses) report(parseIp(text), { by: 'node', what: 'the address of a node' })
    for (const text of gateways) report(parseIp(text), { by: 'gateway', what: 'a gateway of the nodes' })
    // Any other prefix is only an on-link route, such as one for the pool itself, and all of its addresses are usable.
    const [first, last] = isSubnet || nodeAddresses.length + gateways.length > 0 ? endsOf(prefix) : []
    report(first, { by: 'network', what: `the first address of the network ${prefix}` })
    report(last, { by: 'network', what: `the last address of the network ${prefix}` })
    for (const text of nameServers)
      report(parseIp(text), { by: 'nameServer', what: 'a name server of the nodes', port: DNS_PORT })
  }
  for (const [node, addresses] of interfaces)
    for (const one of addresses)
      add(parseIp(one.address), { by: 'hint', what: `in use on interface ${one.interface} of Node ${node}` })
  for (const [mac, answered] of Map.groupBy(answers, (answer) => answer.mac)) {
    const isWeak = new Set(answered.map(({ address }) => address)).size >= MIN_PROXY_ANSWERS
    for (const { address, node } of answered) {
      const host = node && configured?.nodes.has(node) ? `Node ${node} (${mac})` : `the machine ${mac}`
      const what = isWeak
        ? `one of many addresses for which ${host} answers, perhaps by proxy ARP`
        : `in use by ${host}`
      add(parseIp(address), { by: 'hint', what, isWeak })
    }
  }
  return taken
}

/** Returns whether the only evidence that the address is in use is a speaker's report or a probe reply. */
export function isUnauthenticated({ by, isReported = false }: Taken): boolean {
  return by === 'hint' || isReported
}

/**
 * Returns the first and last address of a prefix. Returns nothing for a point-to-point link, which uses both of its
 * addresses (RFC 3021, RFC 6164).
 */
function endsOf(prefix: string): readonly Ip[] {
  const network = parseCidr(prefix)
  if (!network || WIDTH[network.family] - network.prefixBits < 2) return []
  const { family, first, last } = rangeOf(network)
  return [first, last].map((bits) => ({ family, bits }))
}

/**
 * Returns whether the Service is itself the BGP peer or the nodes' name server at this address, as a Pi-hole often is.
 */
export function isServedBy(taken: Taken, { ports }: Pick<Service, 'ports'>): boolean {
  return ports.some(({ port }) => port === taken.port)
}

/**
 * Returns the first address of the Service that belongs to an infrastructure host and should be given up. In-use hints
 * are ignored, because they are not proof.
 */
export function wronglyHeld(service: Service, taken: TakenAddresses): Taken | undefined {
  return addressesOf(service)
    .map((address) => taken.get(address))
    .find((one) => one && one.by !== 'hint' && !isServedBy(one, service))
}

/**
 * Returns the excluded addresses that no pool should contain. Omits addresses with only an in-use hint, and addresses
 * that a Service uses legitimately.
 */
export function unfitForPools(taken: TakenAddresses, services: Iterable<Service>): readonly Taken[] {
  const served = new Set<Taken>()
  for (const service of services) {
    for (const one of addressesOf(service).map((address) => taken.get(address)))
      if (one && isServedBy(one, service)) served.add(one)
  }
  return [...taken.values()].filter((one) => one.by !== 'hint' && !served.has(one))
}

/** Describes who uses an excluded address, for example `192.0.2.1 is a gateway of the nodes`. */
export function sentenceAbout({ ip, what }: Pick<Taken, 'ip' | 'what'>): string {
  return `${formatIp(ip)} is ${what}`
}
