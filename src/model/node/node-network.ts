// SPDX-License-Identifier: Apache-2.0
/** Defines the network information that a speaker reports about its node in the status of its ConfigurationState. */

import { createHash } from 'node:crypto'
import * as v from 'valibot'
import { getNestedField } from '../../lib/unstructured.ts'
import { formatIp, parseIp } from '../../net/ip.ts'
import { type Cidr, formatCidr, formatRange, isIpInCidrPrefix, parseCidr } from '../../net/prefix.ts'
import type { StatusField } from '../configuration-state.ts'
import type { Pool } from '../pool/pool.ts'
import { Address, boundedList, type EntriesOf, orElse, parsedBy, RawList, RawText } from '../schema.ts'

/**
 * A network to which a speaker's node is attached: an entry of `status.networks`. All addresses are in canonical form
 * and inside `prefix`, and empty lists are omitted.
 */
export type ReportedNetwork = Readonly<{
  prefix: string
  /** Addresses of the speaker's node, which the Node object might not list. */
  nodeAddresses?: readonly string[]
  gateways?: readonly string[]
  nameServers?: readonly string[]
}>

/**
 * A host that replied to a probe for a free pool address, as listed in `status.externalHosts`. `node` names the Node
 * that has the MAC address, if the speaker knows one.
 */
export type HostUsingPoolAddress = Readonly<Omit<v.InferOutput<typeof Host>, 'node'> & { node?: string }>

/**
 * An address on an interface of the speaker's node that the Node object does not list: an entry of
 * `status.interfaceAddresses`.
 */
export type InterfaceAddress = Readonly<v.InferOutput<typeof AddressOnInterface>>

/** Everything that one speaker reports about the networks and hosts to which its node is connected. */
export type NodeNetworkInfo = Readonly<{
  networks: readonly ReportedNetwork[]
  externalHosts: readonly HostUsingPoolAddress[]
  interfaceAddresses: readonly InterfaceAddress[]
  /** Prefixes of the networks in which this speaker probes the first free addresses of each new Layer 2 pool. */
  probedNetworks: readonly string[]
  /**
   * IDs (see `formatPoolNameWithRangeHash`) of the IPAddressPools whose first free addresses this speaker has probed
   * with ARP or NDP, most recent first.
   */
  probedPools: readonly string[]
}>

export const EMPTY_NODE_NETWORK_INFO: NodeNetworkInfo = {
  networks: [],
  externalHosts: [],
  interfaceAddresses: [],
  probedNetworks: [],
  probedPools: [],
}

/**
 * Limits on the number of networks and hosts that are read from one speaker's ConfigurationState status, because its
 * node may be compromised.
 */
export const MAX_REPORTED_NETWORKS = 16
const MAX_ADDRESSES_PER_ROLE = 8
export const MAX_REPORTED_EXTERNAL_HOSTS = 256
export const MAX_REPORTED_INTERFACES = 16
export const MAX_REPORTED_INTERFACE_ADDRESSES = 64
export const MAX_REPORTED_PROBED_POOLS = 64
/**
 * Maximum length of a pool name that a speaker reports in its ConfigurationState status: the longest object name plus
 * the hash that `formatPoolNameWithRangeHash` appends.
 */
const MAX_NAME_LENGTH = 270

const ROLES = ['nodeAddresses', 'gateways', 'nameServers'] as const satisfies (keyof ReportedNetwork)[]
const INTERFACE_NAME = /^[\w.@:+-]{1,15}$/
const MAC = /^[\da-f]{2}(:[\da-f]{2}){5}$/

/**
 * Builds an entry of a ConfigurationState's `status.networks` from a network prefix and the gateway, name server and
 * node addresses. Invalid addresses and addresses outside the prefix are dropped.
 */
export function buildReportedNetwork(
  network: Cidr,
  getAddresses: (role: (typeof ROLES)[number]) => readonly unknown[],
): ReportedNetwork {
  const addressesByRole: Partial<Record<(typeof ROLES)[number], readonly string[]>> = {}
  for (const role of ROLES) {
    const texts = getAddresses(role).filter((text) => typeof text === 'string')
    const ips = texts.flatMap((text) => parseIp(text) ?? [])
    const ipsInNetwork = ips.filter((ip) => isIpInCidrPrefix(network, ip))

    const addresses = [...new Set(ipsInNetwork.map(formatIp))]
    if (addresses.length > 0) addressesByRole[role] = addresses.slice(0, MAX_ADDRESSES_PER_ROLE)
  }

  return { prefix: formatCidr(network), ...addressesByRole }
}

const ReportedName = v.pipe(v.string(), v.nonEmpty(), v.maxLength(MAX_NAME_LENGTH))

const Network = v.object({
  prefix: parsedBy((value) => (typeof value === 'string' ? parseCidr(value) : undefined)),
  nodeAddresses: RawList,
  gateways: RawList,
  nameServers: RawList,
} satisfies EntriesOf<StatusField<'networks'>>)

const Host = v.object({
  address: Address,
  mac: v.pipe(v.string(), v.regex(MAC)),
  node: orElse(ReportedName, null),
} satisfies EntriesOf<StatusField<'externalHosts'>>)

const AddressOnInterface = v.object({
  address: Address,
  interface: v.pipe(RawText, v.transform(sanitizeInterfaceName)),
} satisfies EntriesOf<StatusField<'interfaceAddresses'>>)

function parseList<T>(
  status: unknown,
  field: keyof NodeNetworkInfo,
  item: v.GenericSchema<unknown, T>,
  maxItems: number,
): readonly T[] {
  return v.parse(boundedList(item, maxItems), getNestedField(status, field))
}

/** Parses `status.networks` of a ConfigurationState. Malformed entries are skipped. */
export function parseReportedNetworks(status: unknown): readonly ReportedNetwork[] {
  return parseList(status, 'networks', Network, MAX_REPORTED_NETWORKS).map((entry) =>
    buildReportedNetwork(entry.prefix, (role) => entry[role].slice(0, MAX_ADDRESSES_PER_ROLE)),
  )
}

/** Parses `status.externalHosts` of a ConfigurationState. Malformed entries are skipped. */
export function parseExternalHosts(status: unknown): readonly HostUsingPoolAddress[] {
  return parseList(status, 'externalHosts', Host, MAX_REPORTED_EXTERNAL_HOSTS).map(({ node, ...host }) =>
    node === null ? host : { ...host, node },
  )
}

/**
 * Parses `status.interfaceAddresses` of a ConfigurationState. An interface name with unusual characters is replaced
 * with `(unknown)`.
 */
export function parseInterfaceAddresses(status: unknown): readonly InterfaceAddress[] {
  return parseList(status, 'interfaceAddresses', AddressOnInterface, MAX_REPORTED_INTERFACE_ADDRESSES)
}

/** Returns an interface name that a speaker has reported, or `(unknown)` if it has unusual characters. */
export function sanitizeInterfaceName(name: string): string {
  return INTERFACE_NAME.test(name) ? name : '(unknown)'
}

/** Parses `status.probedNetworks` and `status.probedPools` of a ConfigurationState. Malformed entries are skipped. */
export function parseNewPoolProbeProgress(status: unknown): Pick<NodeNetworkInfo, 'probedNetworks' | 'probedPools'> {
  return {
    probedNetworks: parseList(status, 'probedNetworks', ReportedName, MAX_REPORTED_NETWORKS),
    probedPools: parseList(status, 'probedPools', ReportedName, MAX_REPORTED_PROBED_POOLS),
  }
}

/**
 * Returns the pool's name with a hash of its ranges, such as `lan/5d41402a`, so that a speaker probes the pool's free
 * addresses again when its ranges change.
 */
export function formatPoolNameWithRangeHash({ name, blocks }: Pick<Pool, 'name' | 'blocks'>): string {
  const ranges = blocks.map(({ range }) => formatRange(range)).join()
  return `${name}/${createHash('sha256').update(ranges).digest('hex').slice(0, 8)}`
}
