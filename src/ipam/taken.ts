// SPDX-License-Identifier: Apache-2.0
/**
 * Addresses that belong to something else than a Service, although a pool may contain them.
 *
 *  the address is                                 a Service gets it                 a Service that has it
 *  of a Node, or a gateway of the nodes           only if it asks for it            keeps it, with an error
 *  the first or last of a network of the nodes    only if it asks for it            keeps it, with an error
 *  of a name server of the nodes                  only if it asks for it            the same, unless it has port 53
 *  of a BGPPeer                                   only if it asks for it            the same, unless it has the peer's port
 *  on an interface of a node, or answers a probe  last of the free ones of its pool keeps it
 *
 * Only Nodes and BGPPeers are authenticated. All else comes from one speaker, and any host on the link can forge an answer to
 * a probe. So it never decides which pool a Service gets, and never costs a retained address (`isUnauthenticated`). A Service
 * whose pool has only reported gateways and the like left waits: to allocate one could take the whole network down.
 */
import { formatIp, type Ip, parseIp, WIDTH } from '../lib/ip.ts'
import { parseCidr, rangeOf } from '../lib/prefix.ts'
import type { InterfaceAddress, KnownNetwork, Stranger } from '../model/network.ts'
import type { Node } from '../model/node.ts'
import type { Peer } from '../model/peer.ts'
import type { Service } from '../model/service.ts'
import { addressesOf } from './address-lists.ts'

/** `what` continues a sentence: "192.0.2.1 is". */
export type Taken = Readonly<{
  ip: Ip
  by: 'node' | 'gateway' | 'nameServer' | 'bgpPeer' | 'network' | 'hint'
  what: string
  /** A Service with this port may itself be the name server or the BGP peer, and then has the address rightly. */
  port?: number
  /** The hint comes from a host that answers for many addresses, as a router with proxy ARP does for unused ones. */
  isWeak?: boolean
  /** It comes from `status.networks` of a speaker. */
  isReported?: boolean
}>

/** The parts of a `Model` that name addresses of other machines. */
export type ConfiguredHosts = Readonly<{
  nodes: ReadonlyMap<string, Pick<Node, 'name' | 'addresses'>>
  peers: readonly Pick<Peer, 'name' | 'address' | 'port'>[]
}>

/** What speakers have observed: answers to their probes, and the addresses on the interfaces of each node, by its name. */
export type InUseHints = Readonly<{
  answers?: readonly Stranger[]
  interfaces?: Iterable<readonly [node: string, addresses: readonly InterfaceAddress[]]>
}>

/** A network of the nodes. `isSubnet`: it is known to be a whole subnet, although none of its hosts is listed. */
export type NodeNetwork = KnownNetwork & Readonly<{ isSubnet?: boolean }>

/** By the canonical text of the address. */
export type TakenAddresses = ReadonlyMap<string, Taken>

/** Code of the error of a Service with such an address. */
export const ADDRESS_TAKEN = 'addressTaken'

const DNS_PORT = 53
/** A MAC address that answers for this many free addresses may be a router with proxy ARP. */
const MIN_PROXY_ANSWERS = 4

/** If several have one address, a Node or a BGPPeer counts, and then the row that is first in the table. */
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

/** Whether only a speaker, or a host that answered its probe, says that the address is taken. */
export function isUnauthenticated({ by, isReported = false }: Taken): boolean {
  return by === 'hint' || isReported
}

/** A link between two machines uses both of its addresses (RFC 3021, RFC 6164). */
function endsOf(prefix: string): readonly Ip[] {
  const network = parseCidr(prefix)
  if (!network || WIDTH[network.family] - network.prefixBits < 2) return []
  const { family, first, last } = rangeOf(network)
  return [first, last].map((bits) => ({ family, bits }))
}

/** Whether the Service is itself the name server of the nodes, as a Pi-hole often is, or the BGP peer. */
export function isServedBy(taken: Taken, { ports }: Pick<Service, 'ports'>): boolean {
  return ports.some(({ port }) => port === taken.port)
}

/** The first address that the Service has and should give up. A hint is no proof of that. */
export function wronglyHeld(service: Service, taken: TakenAddresses): Taken | undefined {
  return addressesOf(service)
    .map((address) => taken.get(address))
    .find((one) => one && one.by !== 'hint' && !isServedBy(one, service))
}

/** The addresses that no pool should contain: not those with only a hint, and not those that a Service has rightly. */
export function unfitForPools(taken: TakenAddresses, services: Iterable<Service>): readonly Taken[] {
  const served = new Set<Taken>()
  for (const service of services) {
    for (const one of addressesOf(service).map((address) => taken.get(address)))
      if (one && isServedBy(one, service)) served.add(one)
  }
  return [...taken.values()].filter((one) => one.by !== 'hint' && !served.has(one))
}

/** `192.0.2.1 is a gateway of the nodes`. */
export function sentenceAbout({ ip, what }: Pick<Taken, 'ip' | 'what'>): string {
  return `${formatIp(ip)} is ${what}`
}
