// SPDX-License-Identifier: Apache-2.0
/**
 * Determines what became of a drained node's announcements, from its speaker's report and the other nodes' statuses.
 */

import * as v from 'valibot'
import { formatPluralizedCount } from '../../lib/plural.ts'
import { parseConfigurationState, type StatusField } from '../../model/configuration-state.ts'
import { formatList, formatNamedList, truncateName } from '../../model/message-format.ts'
import { type EntriesOf, Flag, parseOrNull, RawText, Strings } from '../../model/schema.ts'

export const PROTOCOLS = ['layer2', 'bgp'] as const
type Protocol = (typeof PROTOCOLS)[number]

/** One Service (`namespace/name`) and one protocol. A Service that uses both protocols has two announcements. */
export type Announcement = Readonly<{ service: string; protocol: Protocol }>
export type NodeAnnouncement = Announcement & Readonly<{ node: string }>

/** The `status.drain` of a speaker's ConfigurationState. */
export type DrainReport = Readonly<{
  /** Value of the drain annotation that the report answers. */
  id: string
  /** Number of announcements that the node still makes. */
  remaining: number
  /** The first of these announcements. The speaker lists at most 100 for each protocol. */
  listed: readonly Announcement[]
  /** The BGPPeers that still get routes from the node. */
  bgpPeers: readonly string[]
  memberlistDisabled: boolean
}>

/**
 * What became of one announcement. `unreported` means that the speaker does not list it as remaining, but no other
 * node has written a status object for it yet.
 */
export type DrainOutcome = Announcement &
  Readonly<
    | { outcome: 'moved'; nodes: readonly string[] }
    | { outcome: 'stays'; reason: keyof typeof STAY_REASONS }
    | { outcome: 'unreported' }
  >

export type DrainOutcomeInput = Readonly<{
  report: DrainReport
  /** The announcements of the node before the drain. */
  before: readonly Announcement[]
  /** The current announcements of the other nodes. */
  others: readonly NodeAnnouncement[]
  /** Limits the result to one Service. `before` then lists only that Service's announcements. */
  service?: string | undefined
}>

const STAY_REASONS = {
  noOtherNode: 'no other node can announce it',
  lastRoute: 'no other node can announce it to every peer',
  memberlistDisabled: 'Layer 2 cannot be drained while memberlist is disabled',
}

const DrainStatus = v.object({
  id: RawText,
  remaining: v.number(),
  layer2Services: Strings,
  bgpServices: Strings,
  bgpPeers: Strings,
  memberlistDisabled: Flag,
} satisfies EntriesOf<StatusField<'drain'>>)

/** Parses `status.drain` of a ConfigurationState. Returns null if it is absent or has no valid count. */
export function parseDrainReport(state: Readonly<{ status?: unknown }> | null): DrainReport | null {
  const drain = parseOrNull(DrainStatus, parseConfigurationState(state ?? {}).status.drain)
  if (!drain) return null

  const listed = PROTOCOLS.flatMap((protocol) =>
    drain[`${protocol}Services`].map((service) => ({ service: truncateName(service), protocol })),
  )
  const { id, remaining, memberlistDisabled } = drain
  return { id, remaining, listed, bgpPeers: drain.bgpPeers.map((peer) => truncateName(peer)), memberlistDisabled }
}

/**
 * Returns the outcome of each announcement, sorted by Service and protocol. Only the speaker's report says what stays,
 * because the drained node's own status objects are deleted with a delay.
 */
export function evaluateDrainOutcomes({ report, before, others, service }: DrainOutcomeInput): DrainOutcome[] {
  const listed = report.listed.filter((announcement) => service === undefined || announcement.service === service)

  // These collections are keyed by the formatted announcement, such as `default/web (layer2)`.
  const staying = new Set(listed.map(formatAnnouncement))
  const successors = Map.groupBy(others, formatAnnouncement)
  const announcements = new Map(
    [...before, ...listed].map((announcement) => [formatAnnouncement(announcement), announcement]),
  )

  // The speaker's report counts all announcements that stay on the node, but lists only the first ones. The unlisted
  // ones can sometimes be inferred. Suppose that the list leaves out 20, and that exactly 20 announcements are neither
  // listed nor taken over by another node. These 20 must then be the ones that stay.
  //
  // The count covers the whole node, so this inference is not made for a single Service.
  const unexplained = [...announcements.keys()].filter((key) => !staying.has(key) && !successors.has(key))
  const unlistedCount = report.remaining - listed.length
  if (service === undefined && unexplained.length === unlistedCount) {
    for (const key of unexplained) staying.add(key)
  }

  const sorted = [...announcements].toSorted(([a], [b]) => (a < b ? -1 : 1))
  return sorted.map(([key, { service: name, protocol }]): DrainOutcome => {
    const announcement = { service: name, protocol }
    if (staying.has(key)) return { ...announcement, outcome: 'stays', reason: getStayReason(protocol, report) }

    const nodes = [...new Set(successors.get(key)?.map(({ node }) => node))].toSorted()
    if (nodes.length === 0) return { ...announcement, outcome: 'unreported' }
    return { ...announcement, outcome: 'moved', nodes }
  })
}

function getStayReason(protocol: Protocol, { bgpPeers, memberlistDisabled }: DrainReport): keyof typeof STAY_REASONS {
  if (protocol === 'bgp') return bgpPeers.length > 0 ? 'lastRoute' : 'noOtherNode'
  return memberlistDisabled ? 'memberlistDisabled' : 'noOtherNode'
}

/** Formats an announcement as `default/web (layer2)`. */
export function formatAnnouncement({ service, protocol }: Announcement): string {
  return `${service} (${protocol})`
}

/** Formats the outcome of one announcement as a line of output. */
export function formatDrainOutcome(drainOutcome: DrainOutcome): string {
  const subject = formatAnnouncement(drainOutcome)
  if (drainOutcome.outcome === 'moved') return `${subject}: moved, now announced by ${formatList(drainOutcome.nodes)}`
  if (drainOutcome.outcome === 'stays') return `${subject}: stays, because ${STAY_REASONS[drainOutcome.reason]}`
  return `${subject}: no other node has reported it yet`
}

/** Summarizes a drain in one line. It counts Services, whereas `report.remaining` counts announcements. */
export function formatDrainSummary(node: string, report: DrainReport, drainOutcomes: readonly DrainOutcome[]): string {
  if (report.remaining === 0) return `node ${node} is drained and announces nothing`

  const staying = drainOutcomes.filter(({ outcome }) => outcome === 'stays')
  const serviceCount = new Set(staying.map(({ service }) => service)).size
  const qualifier = staying.length < report.remaining ? 'at least ' : ''
  const summary = `node ${node} is drained, but still announces ${qualifier}${formatPluralizedCount(serviceCount, 'Service')}`
  if (report.bgpPeers.length === 0) return summary

  return `${summary}, and keeps the last routes at ${formatNamedList('BGPPeer', report.bgpPeers)}`
}
