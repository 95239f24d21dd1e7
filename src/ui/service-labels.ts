// SPDX-License-Identifier: Apache-2.0
/** Defines the labels of Service states and error codes in the web UI, and the Service search filter. */

import type { ServiceState, ServiceStatusRow } from '../diagnostics/status-response.ts'
import { capitalize } from '../lib/sentences.ts'

export type StatusColorTone = 'bad' | 'warn' | 'quiet' | 'fine'

/** Label, symbol and color tone of each Service state. The symbols differ in shape as well as color. */
export const SERVICE_STATE_LABELS: Readonly<
  Record<ServiceState, Readonly<{ label: string; mark: string; tone: StatusColorTone }>>
> = {
  Pending: { label: 'no address', mark: '✕', tone: 'bad' },
  AddressInUse: { label: 'address in use elsewhere', mark: '✕', tone: 'bad' },
  NotAnnounced: { label: 'not announced', mark: '✕', tone: 'bad' },
  Conflict: { label: 'address conflict', mark: '✕', tone: 'bad' },
  Unreachable: { label: 'does not connect', mark: '✕', tone: 'bad' },
  Standby: { label: 'served by other clusters', mark: '○', tone: 'quiet' },
  ScaledToZero: { label: 'scaled to 0', mark: '○', tone: 'quiet' },
  AdvertisedExternally: { label: 'advertised by another program', mark: '○', tone: 'quiet' },
  RequestRejected: { label: 'requested change rejected', mark: '!', tone: 'warn' },
  Assigned: { label: 'not confirmed yet', mark: '○', tone: 'quiet' },
  Announced: { label: 'announced', mark: '●', tone: 'fine' },
}

/** Returns the label, symbol and color tone of a Service's state. */
export function getServiceStateLabel({
  state,
  isPartlyReachable,
}: ServiceStatusRow): (typeof SERVICE_STATE_LABELS)[ServiceState] {
  const label = SERVICE_STATE_LABELS[state]
  return isPartlyReachable ? { ...label, label: 'some probes fail' } : label
}

/** The titles of the codes whose own words would say too little. */
const CODE_TITLES = new Map(
  Object.entries({
    noSession: 'No BGP session',
    noPeer: 'No BGP peer',
    noEndpoints: 'No ready endpoints',
    noLeader: 'No leading controller',
  }),
)

/** Formats an error code as a headline: `poolExhausted` becomes `Pool exhausted`, and `bfdDown` becomes `BFD down`. */
export function formatCodeTitle(code: string): string {
  // The first pattern finds the boundaries between the words in camel case. The second restores acronyms, including
  // forms such as IPs and IPv4.
  const words = code.replaceAll(/(?<=[a-z\d])(?=[A-Z])|(?<=IP)(?=[A-Z])/g, ' ').toLowerCase()
  const title = words.replaceAll(/\b(?:arp|asn|bfd|bgp|crd|dns|ebgp|ip|l2|mtu)(?=(?:s|v[46])?\b)/g, (word) =>
    word.toUpperCase(),
  )
  return CODE_TITLES.get(code) ?? capitalize(title)
}

/** Returns the nodes that receive a Service's traffic: those that announce it, and those to which it is balanced. */
export function listServiceNodes({ announcers, balancingTargets = [] }: ServiceStatusRow): readonly string[] {
  const announcingNodes = announcers?.map(({ node }) => node) ?? []
  return [...new Set([...announcingNodes, ...balancingTargets])].toSorted()
}

/**
 * Returns the Services that match every whitespace-separated search term. Those with that exact name or address come
 * first.
 */
export function filterServices(services: readonly ServiceStatusRow[], search: string): readonly ServiceStatusRow[] {
  const terms = search.toLowerCase().split(/\s+/).filter(Boolean)
  if (terms.length === 0) return services

  // The term "announced" is also a part of its opposite, so it is not searched for as text.
  const asksAnnounced = terms.includes('announced')
  const textTerms = asksAnnounced ? terms.filter((term) => term !== 'announced' && term !== 'not') : terms

  const matches = services.filter((row) => {
    const { service, addresses, pool, awaitedPools = [], code, state, announcers } = row
    const isAnnounced = state !== 'NotAnnounced' && Boolean(announcers?.length)
    if (asksAnnounced && isAnnounced === terms.includes('not')) return false

    const labels = [state, code, formatCodeTitle(code ?? ''), getServiceStateLabel(row).label]
    const text = [service, ...addresses, pool, ...awaitedPools, ...labels, ...listServiceNodes(row)]
      .join(' ')
      .toLowerCase()
    return textTerms.every((term) => text.includes(term))
  })

  const isExact = ({ service, addresses }: ServiceStatusRow) =>
    terms.some((term) => term === service || service.endsWith(`/${term}`) || addresses.includes(term))
  return [...matches.filter(isExact), ...matches.filter((row) => !isExact(row))]
}

/** Formats a number with a singular or plural noun, such as `1 Service` or `2,000 Services`. */
export function formatCount(number: number, noun: string): string {
  return `${number.toLocaleString('en')} ${noun}${number === 1 ? '' : 's'}`
}
