// SPDX-License-Identifier: Apache-2.0
/**
 * Selects the fallback interfaces of an address. `selectInterfaces` leaves them out, but the node cannot rule out that
 * the clients are there. fallback-responder.ts answers on them.
 */
import type { Link } from '../net/links.ts'
import { getNeighborProtocol, type NeighborProtocol } from '../net/neighbor-fast-path.ts'
import type { AddressClaim } from './claimed-address-table.ts'
import { isUsableWithCarrier } from './interface-filter.ts'
import { type InterfaceNetwork, selectInterfaces } from './interface-networks.ts'

/** The facts about a node from which `selectFallbackInterfaces` chooses. */
export type FallbackCandidates = Readonly<{
  networks: readonly InterfaceNetwork[]
  /** The names of the interfaces that have a carrier. */
  connected: ReadonlySet<string>
  /** Those of them that may be a fallback. */
  eligible: readonly string[]
  /** Those of `eligible` that have no address of the protocol's IP family. */
  addressless: Readonly<Record<NeighborProtocol, readonly string[]>>
}>

/**
 * Collects the candidates among the links that are not excluded. `reserved` has the interfaces that an L2Advertisement
 * names. They are never a fallback, so that a card in a DMZ does not answer for the pools of the LAN.
 */
export function listFallbackCandidates(
  links: Iterable<Link>,
  networks: readonly InterfaceNetwork[],
  reserved: ReadonlySet<string>,
): FallbackCandidates {
  const connected = [...links].filter(isUsableWithCarrier)
  const eligible = connected.filter(({ name }) => !reserved.has(name))
  const listAddressless = (protocol: NeighborProtocol) =>
    eligible.flatMap((link) => (hasAddress(link, protocol) ? [] : link.name))

  return {
    networks,
    connected: new Set(connected.map(({ name }) => name)),
    eligible: eligible.map(({ name }) => name),
    addressless: { arp: listAddressless('arp'), ndp: listAddressless('ndp') },
  }
}

/** Reports whether a link has an address in a protocol's family. 169.254.0.0/16 shows only that it has got no lease. */
export function hasAddress({ addresses }: Link, protocol: NeighborProtocol): boolean {
  return addresses.some(({ address }) => getNeighborProtocol(address) === protocol && !address.startsWith('169.254.'))
}

/**
 * Returns the fallback interfaces of a claim that names no interface:
 * - those without an address in its IP family, because their network is unknown
 * - those that a new speaker would select, which does not remember a lost network
 * - those in the next wider network, while the address's own network has no carrier
 */
export function selectFallbackInterfaces(claim: AddressClaim, candidates: FallbackCandidates): readonly string[] {
  const { networks, connected, eligible } = candidates
  const addressless = candidates.addressless[getNeighborProtocol(claim.ip)]
  const working = networks.filter(({ name, isLost }) => !isLost && connected.has(name))

  // Most nodes have no fallback interface, and may get thousands of addresses at once.
  if (claim.interfaces !== 'all' || (addressless.length === 0 && working.length === networks.length)) return []

  const selected = selectInterfaces(claim, networks)
  if (selected === 'all') return []

  const present = networks.filter(({ isLost }) => !isLost)
  const withoutMemory = selectInterfaces(claim, present)
  const withCarrier = selectInterfaces(claim, working)
  const fallbacks = new Set([
    ...addressless,
    ...(withoutMemory === 'all' ? eligible : withoutMemory),
    ...(withCarrier === 'all' ? [] : withCarrier),
  ])
  return eligible.filter((name) => fallbacks.has(name) && !selected.includes(name))
}
