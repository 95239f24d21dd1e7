// SPDX-License-Identifier: Apache-2.0
/** Puts incidents into words. The web UI uses this file, and so does not bundle the schema's library. */
import { formatPluralizedCount, pluralize } from '../lib/plural.ts'
import { formatPreciseDuration, formatTime } from '../lib/time-format.ts'
import type { AffectedService, Incident, IncidentHistory } from './incident-history.ts'

/** The cause of an incident in which no speaker was running on any node. */
export const BLACKOUT = 'allSpeakersDown'

export const MARK_DEAD_NODE_PODS_ADVICE =
  "controller.markDeadNodePods was off when a node stopped responding. Set this Helm value to true to take a dead node's Pods out of their Services within seconds. Until they leave, requests to them fail, also behind an ingress controller."

/** The effects on Services, the most harmful first. */
const EFFECTS = ['unannounced', 'moved', 'rerouted'] as const

/** Returns the cause, duration and impact of an incident: `a stopped responding (lasted 46.00 s); shop/web moved…`. */
export function describeIncident(incident: Incident, nowMs: number): string {
  const { message, start, end } = incident
  const duration = `${end === undefined ? '' : 'lasted '}${describeDuration(incident, nowMs)}`
  const cause = end === start ? message : `${message} (${duration})`
  return `${cause}; ${describeImpact(incident, nowMs)}`
}

/** Says how long the cause of an incident lasted: `46.00 s`, `about 46.00 s`, `ongoing for 46.00 s`, `instant` and so on. */
export function describeDuration({ start, end, startEstimate, isEndEstimated }: Incident, nowMs: number): string {
  if (end === undefined) return `ongoing for ${formatPreciseDuration(nowMs - Date.parse(start))}`
  if (end === start) return 'instant'

  const duration = formatPreciseDuration(Date.parse(end) - Date.parse(start))
  if (startEstimate) return `${startEstimate === 'late' ? 'at least' : 'about'} ${duration}`
  return isEndEstimated ? `at most ${duration}` : duration
}

/** Says what an incident did to its Services, and how long the Pods of a dead node stayed in theirs. */
export function describeImpact(incident: Incident, nowMs: number): string {
  const { services, omittedServices, count = 1, podsStayedMilliseconds, podsStayedThroughout } = incident
  const byEffect = Map.groupBy(services, ({ effect }) => effect)
  const clauses =
    incident.cause === BLACKOUT && services.length > 0
      ? [describeBlackoutImpact(incident, nowMs)]
      : EFFECTS.flatMap((effect) => describeGroup(byEffect.get(effect) ?? [], nowMs))

  if (omittedServices) clauses.push(`${formatPluralizedCount(omittedServices, 'affected Service')} not listed`)
  if (clauses.length === 0) clauses.push('no announcement changed')
  if (count > 1) clauses.push(`the sum of ${count} outages`)

  if (podsStayedThroughout) {
    clauses.push("the node's Pods stayed in their Services throughout")
  } else if (podsStayedMilliseconds !== undefined) {
    clauses.push(`the node's Pods stayed in their Services for ${formatPreciseDuration(podsStayedMilliseconds)}`)
  }
  return clauses.join('; ')
}

function describeBlackoutImpact(incident: Incident, nowMs: number): string {
  const { services } = incident
  const subject = services.length === 1 ? services[0]?.name : `${services.length} Services`
  return `${subject} unannounced for ${describeDuration(incident, nowMs)}, or until the Pods were back`
}

/** Says what happened to a Service, without its name: `moved to b, gap 4.78 s`, or `unannounced for 46.00 s`. */
export function describeEffect(service: AffectedService, nowMs: number): string {
  const { effect, to = 'another node', isDown } = service
  if (effect === 'rerouted') return 'rerouted to its other nodes'

  const gapMs = measureGapMs(service, nowMs)
  const gap = gapMs === undefined ? undefined : formatPreciseDuration(gapMs)
  if (effect === 'moved') return `moved to ${to}, ${gapMs === 0 ? 'no gap' : `gap ${gap ?? 'not known'}`}`

  const time = gap ?? 'a time that is not known'
  return isDown ? `still unannounced, for ${time} so far` : `unannounced for ${time}`
}

/** Summarizes Services with the same effect, and names the one with the longest gap. Returns no clause for none. */
function describeGroup(services: readonly AffectedService[], nowMs: number): string | readonly [] {
  const [worst] = services.toSorted((a, b) => (measureGapMs(b, nowMs) ?? -1) - (measureGapMs(a, nowMs) ?? -1))
  if (!worst) return []
  if (services.length === 1) return `${worst.name} ${describeEffect(worst, nowMs)}`

  const parts = [`${services.length} Services ${worst.effect}`]
  if (worst.effect === 'rerouted') return parts.join('')

  const downCount = services.filter(({ isDown }) => isDown).length
  const unknownCount = services.filter((service) => measureGapMs(service, nowMs) === undefined).length
  const longestMs = measureGapMs(worst, nowMs)
  if (downCount > 0) parts.push(`${downCount} still down`)
  if (longestMs) parts.push(`longest gap ${formatPreciseDuration(longestMs)} (${worst.name})`)
  if (unknownCount > 0) parts.push(`${formatPluralizedCount(unknownCount, 'gap')} not known`)
  if (unknownCount === 0 && longestMs === 0) parts.push('no gap')
  return parts.join(', ')
}

/** Returns for how long no node announced a Service, up to now if it is still down. Undefined if that is not known. */
export function measureGapMs({ gapMilliseconds, isDown, since }: AffectedService, nowMs: number): number | undefined {
  if (!isDown || since === undefined) return gapMilliseconds
  return (gapMilliseconds ?? 0) + Math.max(0, nowMs - Date.parse(since))
}

/** Reports whether an incident is about this node. One that no speaker survived is about every node. */
export function concernsNode({ node, cause }: Incident, name: string): boolean {
  return node === name || cause === BLACKOUT
}

/** Reports whether the cause of an incident, or an outage that it caused, lasted until `fromMs` or longer. */
export function lastsUntil({ end, services }: Incident, fromMs: number): boolean {
  if (end === undefined || Date.parse(end) >= fromMs) return true
  return services.some(
    ({ isDown, since = end, gapMilliseconds = 0 }) => isDown ?? Date.parse(since) + gapMilliseconds >= fromMs,
  )
}

/** Says in a sentence what the history lacks of the time since `fromMs`. Returns null if it lacks nothing. */
export function describeDropped({ dropped }: Pick<IncidentHistory, 'dropped'>, fromMs = 0): string | null {
  const { failure, planned, workload, unread, until } = dropped
  if (until === null || Date.parse(until) < fromMs) return null

  const losses = [
    [failure, 'failure', 'dropped for lack of space'],
    [planned, 'planned incident', 'dropped for lack of space'],
    [workload, 'workload incident', 'dropped for lack of space'],
    [unread, 'report', 'lost or damaged'],
  ] as const
  const clauses = losses.flatMap(([count, noun, fate]) =>
    count ? `${formatPluralizedCount(count, noun)} ${fate}` : [],
  )
  return `The history is incomplete until ${formatTime(until)}: ${clauses.join(', ')}.`
}

/** Says in a clause how much of the stored history could not be parsed. Returns null if all of it could. */
export function describeDamage({ damagedLines }: Readonly<{ damagedLines: number }>): string | null {
  if (damagedLines === 0) return null
  const verb = pluralize(damagedLines, 'is', 'are')
  return `${formatPluralizedCount(damagedLines, 'line')} of the stored history ${verb} damaged and left out`
}
