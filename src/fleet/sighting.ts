// SPDX-License-Identifier: Apache-2.0
/** What one cluster sees of one member, from its probes. */
import type { HealthCheck } from './global-service.ts'

/** `unknown`: too few probes so far, or nobody can tell. */
export type MemberHealth = 'up' | 'down' | 'unknown'

export type Sighting = Readonly<{
  health: MemberHealth
  /** When `health` last changed, on the wall clock of the cluster that sees it. */
  sinceMs: number
  /** Why the last probe failed; '': it did not. */
  why: string
  /** Nothing at all came back from the last probe, or the last bad one while it is down, so its network may be cut, and the member fine. */
  isSilent: boolean
  /** How many probes in a row had the last result; negative for bad ones. */
  inRow: number
  /** When the member went down, in the last FLAPPING_MS. */
  fallsMs: readonly number[]
}>

/** Each further fall in this time doubles the good probes that the member needs to be up again. */
const FLAPPING_MS = 10 * 60_000
/** At most 32 times as many: a member that answers again is not kept out for longer than it was unstable. */
const MOST_DOUBLINGS = 5

/** A member that was not probed yet. */
export function unseen(nowMs: number): Sighting {
  return { health: 'unknown', sinceMs: nowMs, why: '', isSilent: false, inRow: 0, fallsMs: [] }
}

/** What a probe brought. `why` is '' if it succeeded. */
export type ProbeOutcome = Pick<Sighting, 'why' | 'isSilent'>

/** The sighting after a probe. */
export function afterProbe(
  before: Sighting,
  { why, isSilent }: ProbeOutcome,
  { passes, fails, nowMs }: Pick<HealthCheck, 'passes' | 'fails'> & Readonly<{ nowMs: number }>,
): Sighting {
  const { health } = before
  const fallsMs = before.fallsMs.filter((fallMs) => nowMs - fallMs < FLAPPING_MS)
  const inRow = why === '' ? Math.max(before.inRow, 0) + 1 : Math.min(before.inRow, 0) - 1
  const needed = passes * 2 ** Math.min(Math.max(fallsMs.length - 1, 0), MOST_DOUBLINGS)
  if (health !== 'up' && inRow >= needed) return { health: 'up', sinceMs: nowMs, why, isSilent, inRow, fallsMs }
  if (health !== 'down' && inRow <= -fails) {
    const falls = health === 'up' ? [...fallsMs, nowMs] : fallsMs
    return { health: 'down', sinceMs: nowMs, why, isSilent, inRow, fallsMs: falls }
  }
  // A member that was silent and answers again has not failed: nobody knows until it has passed.
  const isReturning = health === 'down' && before.isSilent && why === ''
  return { ...before, why, isSilent: isSilent || isReturning, inRow, fallsMs }
}

export type Seen = Pick<Sighting, 'health' | 'sinceMs' | 'why'>

export type Sight = Readonly<{
  /** It is the member of our own cluster. */
  isOwn: boolean
  /** From the probes; undefined: nobody probes it. */
  probed: Sighting | undefined
  /** What its cluster says; undefined: that cannot be read. */
  report: Readonly<{ endpoints: number }> | undefined
  /** What was seen before. */
  before: Seen | undefined
  /** On the wall clock. */
  nowMs: number
}>

/**
 * What our cluster sees of a member now, from probes or from what the member's cluster says. Before the first probes have an
 * answer, the last one counts, also that of an earlier process, unless our own member fails one of them. If nothing comes back from
 * another cluster, nobody knows: at once if the cluster cannot be read either, else after as many probes as it takes to be down.
 */
export function seenNow({ isOwn, probed, report, before, nowMs }: Sight): Seen {
  const isRefuted = isOwn && before?.health === 'up' && probed?.why !== ''
  if (probed?.health === 'unknown' && before && !isRefuted) return before
  const { health: found, why } = probed ?? fromReport(report)
  const isConfirmed = found === 'up' && report !== undefined
  const health = probed?.isSilent && !isOwn && !isConfirmed ? 'unknown' : found
  const sinceMs = before?.health === health ? before.sinceMs : nowMs
  return { health, sinceMs, why }
}

function fromReport(report: Sight['report']): Pick<Seen, 'health' | 'why'> {
  if (!report) return { health: 'unknown', why: '' }
  return report.endpoints > 0 ? { health: 'up', why: '' } : { health: 'down', why: 'it has no endpoints' }
}
