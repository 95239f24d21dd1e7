// SPDX-License-Identifier: Apache-2.0
/** What one speaker knows of a network in which its node is: an entry of `status.networks` in its ConfigurationState. */
import { createHash } from 'node:crypto'
import { formatIp, parseIp } from '../lib/ip.ts'
import { type Cidr, contains, formatCidr, formatRange, parseCidr } from '../lib/prefix.ts'
import { listAt, textAt } from '../lib/unchecked.ts'
import type { Pool } from './pool.ts'

/** All in canonical text. The addresses are inside `prefix`, and an empty list is left out. */
export type KnownNetwork = Readonly<{
  prefix: string
  /** Of the speaker's own node: its Node may not list them. */
  nodeAddresses?: readonly string[]
  gateways?: readonly string[]
  nameServers?: readonly string[]
}>

/**
 * A free address of a pool that answered a probe: an entry of `status.externalHosts`. `node` names the Node that has the MAC
 * address, if the speaker knows one.
 */
export type Stranger = Readonly<{ address: string; mac: string; node?: string }>

/** An address on an interface of the speaker's node that its Node does not list: an entry of `status.interfaceAddresses`. */
export type InterfaceAddress = Readonly<{ address: string; interface: string }>

/** All that one speaker tells of what is around its node. */
export type Surrounding = Readonly<{
  networks: readonly KnownNetwork[]
  strangers: readonly Stranger[]
  interfaceAddresses: readonly InterfaceAddress[]
  /** The prefixes of the networks in which this speaker probes the first free addresses of each new Layer 2 pool. */
  probedNetworks: readonly string[]
  /** The pools for which it has done so, as `identifyPool` names them. The latest comes first. */
  probedPools: readonly string[]
}>

export const EMPTY_SURROUNDING: Surrounding = {
  networks: [],
  strangers: [],
  interfaceAddresses: [],
  probedNetworks: [],
  probedPools: [],
}

/** What is read of one speaker: its node may be in wrong hands. */
export const MOST_NETWORKS = 16
const MOST_OF_A_ROLE = 8
export const MOST_STRANGERS = 256
export const MAX_INTERFACE_ADDRESSES = 64
export const MAX_PROBED_POOLS = 64
/** The longest name of an object, plus the length of the hash that `identifyPool` appends. */
const MAX_NAME_LENGTH = 270

const ROLES = ['nodeAddresses', 'gateways', 'nameServers'] as const
const INTERFACE_NAME = /^[\w.@:+-]{1,15}$/
const MAC = /^[\da-f]{2}(:[\da-f]{2}){5}$/

/** The network with those of these addresses that are inside it. */
export function knownNetwork(
  network: Cidr,
  addressesOf: (role: (typeof ROLES)[number]) => readonly unknown[],
): KnownNetwork {
  const lists = ROLES.flatMap((role) => {
    const ips = addressesOf(role).flatMap((text) => (typeof text === 'string' && parseIp(text)) || [])
    const inside = [...new Set(ips.filter((ip) => contains(network, ip)).map(formatIp))]
    return inside.length === 0 ? [] : [[role, inside.slice(0, MOST_OF_A_ROLE)] as const]
  })
  return { prefix: formatCidr(network), ...Object.fromEntries(lists) }
}

/** Reads the status of a ConfigurationState. What has another form is left out. */
export function networksIn(status: unknown): readonly KnownNetwork[] {
  return listAt(status, 'networks')
    .slice(0, MOST_NETWORKS)
    .flatMap((entry) => {
      const network = parseCidr(textAt(entry, 'prefix'))
      return network ? knownNetwork(network, (role) => listAt(entry, role).slice(0, MOST_OF_A_ROLE)) : []
    })
}

/** Reads the status of a ConfigurationState. What has another form is left out. */
export function strangersIn(status: unknown): readonly Stranger[] {
  return listAt(status, 'externalHosts')
    .slice(0, MOST_STRANGERS)
    .flatMap((entry) => {
      const [ip, mac, node] = [parseIp(textAt(entry, 'address')), textAt(entry, 'mac'), textAt(entry, 'node')]
      return ip && MAC.test(mac) ? { address: formatIp(ip), mac, ...(isName(node) && { node }) } : []
    })
}

/** Reads `status.interfaceAddresses` of a ConfigurationState. An interface name with unusual characters is replaced. */
export function parseInterfaceAddresses(status: unknown): readonly InterfaceAddress[] {
  return listAt(status, 'interfaceAddresses')
    .slice(0, MAX_INTERFACE_ADDRESSES)
    .flatMap((entry) => {
      const [ip, name] = [parseIp(textAt(entry, 'address')), textAt(entry, 'interface')]
      return ip ? { address: formatIp(ip), interface: INTERFACE_NAME.test(name) ? name : '(unknown)' } : []
    })
}

/** Reads `status.probedNetworks` and `status.probedPools` of a ConfigurationState. Malformed entries are left out. */
export function parseProbeProgress(status: unknown): Pick<Surrounding, 'probedNetworks' | 'probedPools'> {
  return {
    probedNetworks: listAt(status, 'probedNetworks').slice(0, MOST_NETWORKS).filter(isName),
    probedPools: listAt(status, 'probedPools').slice(0, MAX_PROBED_POOLS).filter(isName),
  }
}

/** The name of the pool with a hash of its ranges, such as `lan/5d41402a`. A pool whose ranges change is probed again. */
export function identifyPool({ name, blocks }: Pick<Pool, 'name' | 'blocks'>): string {
  const ranges = blocks.map(({ range }) => formatRange(range)).join()
  return `${name}/${createHash('sha256').update(ranges).digest('hex').slice(0, 8)}`
}

function isName(value: unknown): value is string {
  return typeof value === 'string' && value !== '' && value.length <= MAX_NAME_LENGTH
}
