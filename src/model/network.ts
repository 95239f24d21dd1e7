// SPDX-License-Identifier: Apache-2.0
/** What one speaker knows of a network in which its node is: an entry of `status.networks` in its ConfigurationState. */
import { formatIp, parseIp } from '../lib/ip.ts'
import { type Cidr, contains, formatCidr, parseCidr } from '../lib/prefix.ts'
import { listAt, textAt } from '../lib/unchecked.ts'

/** All in canonical text. The addresses are inside `prefix`, and an empty list is left out. */
export type KnownNetwork = Readonly<{
  prefix: string
  /** Of the speaker's own node: its Node may not list them. */
  nodeAddresses?: readonly string[]
  gateways?: readonly string[]
  nameServers?: readonly string[]
}>

/** A free address of a pool for which another machine answers: an entry of `status.strangers`. */
export type Stranger = Readonly<{ address: string; mac: string }>

/** All that one speaker tells of what is around its node. */
export type Surrounding = Readonly<{ networks: readonly KnownNetwork[]; strangers: readonly Stranger[] }>

/** What is read of one speaker: its node may be in wrong hands. */
export const MOST_NETWORKS = 16
const MOST_OF_A_ROLE = 8
export const MOST_STRANGERS = 64

const ROLES = ['nodeAddresses', 'gateways', 'nameServers'] as const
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
  return listAt(status, 'strangers')
    .slice(0, MOST_STRANGERS)
    .flatMap((entry) => {
      const [ip, mac] = [parseIp(textAt(entry, 'address')), textAt(entry, 'mac')]
      return ip && MAC.test(mac) ? { address: formatIp(ip), mac } : []
    })
}
