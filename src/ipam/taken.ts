// SPDX-License-Identifier: Apache-2.0
/**
 * Addresses that belong to something else than a Service, although a pool may contain them.
 *
 *  the address is                                 a Service gets it                 a Service that has it
 *  of a Node, or a gateway of the nodes           only if it asks for it            keeps it, with an error
 *  the first or last of a network of the nodes    only if it asks for it            keeps it, with an error
 *  of a name server of the nodes                  only if it asks for it            the same, unless it has port 53
 *  of a stranger, who answered a question         if no other address is free       keeps it
 */
import { formatIp, type Ip, parseIp, WIDTH } from '../lib/ip.ts'
import { parseCidr, rangeOf } from '../lib/prefix.ts'
import type { KnownNetwork, Stranger } from '../model/network.ts'
import type { Node } from '../model/node.ts'
import type { Service } from '../model/service.ts'
import { addressesOf } from './address-lists.ts'

/** `what` continues a sentence: "192.0.2.1 is". */
export type Taken = Readonly<{ ip: Ip; by: 'node' | 'gateway' | 'nameServer' | 'network' | 'stranger'; what: string }>

/** By the canonical text of the address. */
export type TakenAddresses = ReadonlyMap<string, Taken>

/** Code of the error of a Service with such an address. */
export const ADDRESS_TAKEN = 'addressTaken'

const DNS_PORT = 53

/** If several have one address, the row that is first in the table counts. */
export function takenAddresses(
  nodes: Iterable<Pick<Node, 'name' | 'addresses'>>,
  networks: readonly KnownNetwork[] = [],
  strangers: readonly Stranger[] = [],
): TakenAddresses {
  const taken = new Map<string, Taken>()
  const add = (ip: Ip | undefined, by: Taken['by'], what: string) => {
    if (ip && !taken.has(formatIp(ip))) taken.set(formatIp(ip), { ip, by, what })
  }
  for (const { name, addresses } of nodes) for (const ip of addresses) add(ip, 'node', `the address of Node ${name}`)
  for (const { prefix, nodeAddresses = [], gateways = [], nameServers = [] } of networks) {
    for (const text of nodeAddresses) add(parseIp(text), 'node', 'the address of a node')
    for (const text of gateways) add(parseIp(text), 'gateway', 'a gateway of the nodes')
    const [first, last] = endsOf(prefix)
    add(first, 'network', `the first address of the network ${prefix}`)
    add(last, 'network', `the last address of the network ${prefix}`)
    for (const text of nameServers) add(parseIp(text), 'nameServer', 'a name server of the nodes')
  }
  for (const { address, mac } of strangers) add(parseIp(address), 'stranger', `in use by the machine ${mac}`)
  return taken
}

/** A link between two machines uses both of its addresses (RFC 3021, RFC 6164). */
function endsOf(prefix: string): readonly Ip[] {
  const network = parseCidr(prefix)
  if (!network || WIDTH[network.family] - network.prefixBits < 2) return []
  const { family, first, last } = rangeOf(network)
  return [first, last].map((bits) => ({ family, bits }))
}

/** Whether the Service is the name server of the nodes itself, as a Pi-hole often is. */
export function isServedBy({ by }: Taken, { ports }: Pick<Service, 'ports'>): boolean {
  return by === 'nameServer' && ports.some(({ port }) => port === DNS_PORT)
}

/** The first address that the Service has and should give up. A stranger's answer is no proof of that. */
export function wronglyHeld(service: Service, taken: TakenAddresses): Taken | undefined {
  return addressesOf(service)
    .map((address) => taken.get(address))
    .find((one) => one && one.by !== 'stranger' && !isServedBy(one, service))
}

/** The addresses that no pool should contain: not those of strangers, and not those that a Service has rightly. */
export function unfitForPools(taken: TakenAddresses, services: Iterable<Service>): readonly Taken[] {
  const served = new Set<Taken>()
  for (const service of services) {
    for (const one of addressesOf(service).map((address) => taken.get(address)))
      if (one && isServedBy(one, service)) served.add(one)
  }
  return [...taken.values()].filter((one) => one.by !== 'stranger' && !served.has(one))
}

/** `192.0.2.1 is a gateway of the nodes`. */
export function sentenceAbout({ ip, what }: Pick<Taken, 'ip' | 'what'>): string {
  return `${formatIp(ip)} is ${what}`
}
