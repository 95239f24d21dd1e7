// SPDX-License-Identifier: Apache-2.0
/** Decides whether what was observed during a round of the lifecycle test is allowed. All times are on one clock. */
import type { TimeSpan } from '../netns/arp-claim-log.ts'
import { type EventKind, isHarmless } from './schedule.ts'

export type EventRecord = TimeSpan & Readonly<{ kind: EventKind }>
/** A request to a Service's address that got no response. `atMs` is when it was sent. */
export type FailedRequest = Readonly<{ ip: string; atMs: number; reason: string }>
/** One version of a Service. A restored Service has its former name and a new UID. */
export type ServiceSample = Readonly<{ name: string; uid: string; ips: readonly string[]; atMs: number }>

/** The span is that of the round. `events` are those of the round, while the observations may begin earlier. */
export type RoundRecord = TimeSpan &
  Readonly<{
    events: readonly EventRecord[]
    failures: readonly FailedRequest[]
    samples: readonly ServiceSample[]
    /** Reports whether an address is still in a pool. */
    isValid: (ip: string) => boolean
  }>

/** The client sends a request to each address at this interval. */
export const REQUEST_INTERVAL_MS = 100
/** Time in which Services must answer after an event that is not harmless, and a new one must get its address. */
export const RECOVERY_MS = 30_000
const MAX_INTERRUPTION_MS = 2000
/**
 * Failures at most this far apart are one interruption, even if other requests succeed in between. They do while one of
 * several next hops or endpoints drops its share.
 */
const MAX_FAILURE_GAP_MS = 1100

/** Returns a message for each violation. */
export function findViolations(round: RoundRecord): string[] {
  return [...findLostAddresses(round), ...findLateAllocations(round), ...findForbiddenInterruptions(round)]
}

/** Returns a line for each address with failed requests, allowed or not. They show how close a round came to its bounds. */
export function summarizeFailures({ failures, fromMs }: RoundRecord): string[] {
  const recent = failures.filter(({ atMs }) => atMs >= fromMs)
  return [...Map.groupBy(recent, ({ ip }) => ip)].map(([ip, requests]) => {
    const interruptions = groupIntoInterruptions(requests).map(
      (failed) =>
        `${failed.length} from ${formatTime(failed[0]?.atMs ?? 0)} to ${formatTime(failed.at(-1)?.atMs ?? 0)}`,
    )
    return `failed requests to ${ip}: ${interruptions.join(', ')}`
  })
}

function findLostAddresses({ samples, isValid }: RoundRecord): string[] {
  const previous = new Map<string, ServiceSample>()
  return samples.flatMap((sample) => {
    const { name, uid, ips, atMs } = sample
    const before = previous.get(name)
    // A restored Service has no address until its status is restored too.
    if (ips.length === 0 && uid !== before?.uid) return []
    previous.set(name, sample)
    const lost = before?.ips.filter((ip) => isValid(ip) && !ips.includes(ip)) ?? []
    return lost.map((ip) => `${name} lost ${ip} at ${formatTime(atMs)}, and has ${ips.join(' and ') || 'no address'}`)
  })
}

function findLateAllocations({ samples, events, fromMs, toMs }: RoundRecord): string[] {
  return [...Map.groupBy(samples, ({ uid }) => uid).values()].flatMap((versions) => {
    const [created] = versions
    if (!created || created.atMs < fromMs) return []
    const pendingUntilMs = versions.find(({ ips }) => ips.length > 0)?.atMs ?? toMs
    if (pendingUntilMs <= computeAllocationDeadlineMs(created.atMs, events)) return []
    return [`${created.name} had no address from ${formatTime(created.atMs)} to ${formatTime(pendingUntilMs)}`]
  })
}

function findForbiddenInterruptions(round: RoundRecord): string[] {
  const failures = round.failures.filter(({ atMs }) => atMs >= round.fromMs)
  return [...Map.groupBy(failures, ({ ip }) => ip)].flatMap(([ip, requests]) => {
    const sample = round.samples.find(({ ips }) => ips.includes(ip))
    const causes: TimeSpan[] = round.events.filter(({ kind }) => !isHarmless(kind))
    // A new address gets the same time to answer as one that was interrupted.
    if (sample && sample.atMs >= round.fromMs) causes.push({ fromMs: sample.atMs, toMs: sample.atMs })
    // A tolerable interruption may directly precede the event, and would merge with the one that the event causes.
    const isExcused = ({ atMs }: FailedRequest) =>
      causes.some(({ fromMs, toMs }) => atMs >= fromMs - MAX_INTERRUPTION_MS && atMs <= toMs + RECOVERY_MS)
    return groupIntoInterruptions(requests).flatMap((failed) => {
      const [fromMs, toMs] = [failed[0]?.atMs ?? 0, (failed.at(-1)?.atMs ?? 0) + REQUEST_INTERVAL_MS]
      if (toMs - fromMs <= MAX_INTERRUPTION_MS || failed.every(isExcused)) return []
      const span = `from ${formatTime(fromMs)} to ${formatTime(toMs)}`
      return [`${failed.length} requests to ${sample?.name} at ${ip} failed ${span}: ${failed.at(-1)?.reason}`]
    })
  })
}

function groupIntoInterruptions(requests: readonly FailedRequest[]): FailedRequest[][] {
  const interruptions: FailedRequest[][] = []
  let lastMs = Number.NEGATIVE_INFINITY
  for (const request of requests.toSorted((a, b) => a.atMs - b.atMs)) {
    if (request.atMs - lastMs > MAX_FAILURE_GAP_MS) interruptions.push([])
    interruptions.at(-1)?.push(request)
    lastMs = request.atMs
  }
  return interruptions
}

/** Returns when a Service created at `startMs` is overdue. Its time begins again after an outage of the API server. */
function computeAllocationDeadlineMs(startMs: number, events: readonly EventRecord[]): number {
  const outages = events.filter(({ kind, fromMs }) => kind === 'stop-api-server' && fromMs < startMs + RECOVERY_MS)
  return Math.max(startMs, ...outages.map(({ toMs }) => toMs)) + RECOVERY_MS
}

export function formatTime(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`
}
