// SPDX-License-Identifier: Apache-2.0
/** The timers of a session: their names, their durations, and which ones have jitter. */
import { computeBackoffMs } from '../lib/backoff.ts'

export const TIMERS = [
  'connectRetry',
  'hold',
  'keepalive',
  'sendHold',
  'idleHold',
  /** The hold timer of the second connection while two are being opened. */
  'rivalHold',
  /** The session has lasted long enough to forget earlier failures. */
  'settled',
  /** How long routes of a restarting peer count as stale (RFC 4724 §4.2). */
  'stale',
] as const
export type TimerName = (typeof TIMERS)[number]

/** The time for the peer's OPEN. §8.2.2 suggests 4 minutes, but a peer that is silent for one minute never answers. */
export const OPEN_HOLD_MS = 60_000
/** An unanswered dial is repeated after this time. */
export const DIAL_MS = 10_000
/** A dial gives up before DIAL_MS is over, despite jitter: only then can it say why, as with a wrong password. */
export const DIAL_LIMIT_MS = 7000
/** Extra time after the hold time to read waiting data: some turns of the event loop, also on a starved node. */
export const LAST_LOOK_MS = 100
/** A session that lasts this long does not count as a flap. */
export const SETTLED_MS = 600_000
/** The time for a restarted peer to send all its routes (RFC 4724 §4.2 leaves it to us). */
export const STALE_ROUTES_MS = 360_000
/** The time for BFD to come back after the peer's BGP has. BFD takes a second to ask, and one to agree. */
export const BFD_RETURN_MS = 10_000

/** The longest pause after a session, or an attempt to open one, has ended. */
export const MOST_IDLE_MS = 120_000
/** The longest pause between dials. A dial costs one packet, and a router that has come back should be noticed soon. */
export const MOST_RETRY_MS = 10_000

const FIRST_PAUSE_MS = 1000

/** RFC 4271 §10, which requires it for connectRetry and keepalive. */
const JITTERED: ReadonlySet<TimerName> = new Set(['connectRetry', 'keepalive', 'idleHold'])
const LEAST_KEEPALIVE_MS = 1000
const LEAST_SEND_HOLD_MS = 480_000

/** RFC 4271 §4.2: the shorter hold time, so 0 (no limit) if either side wants that. Takes seconds, as in the OPEN. */
export function negotiatedHoldMs(ownSeconds: number, peerSeconds: number): number {
  return Math.min(ownSeconds, peerSeconds) * 1000
}

/**
 * §4.4: the time between KEEPALIVEs: a third of the hold time, or the configured interval if that is shorter, but at
 * least one second. 0: none are sent.
 */
export function keepaliveMs(holdMs: number, wantedMs: number | null): number {
  if (holdMs === 0) return 0
  return Math.max(Math.min(wantedMs === null || wantedMs === 0 ? holdMs : wantedMs, holdMs / 3), LEAST_KEEPALIVE_MS)
}

/** RFC 9687 §6: how long a peer may read nothing. */
export function sendHoldMs(holdMs: number): number {
  return Math.max(LEAST_SEND_HOLD_MS, 2 * holdMs)
}

/** The duration with jitter: up to a quarter less, by `chance` of [0, 1), so that many do not expire together. */
export function jitteredMs(timer: TimerName, ms: number, chance: number): number {
  return JITTERED.has(timer) ? ms * (1 - chance / 4) : ms
}

/** The pause after the `failures`-th end in a row: 0, then 1, 2, 4 … seconds (§8.1.1, DampPeerOscillations). */
export function idleHoldMs(failures: number): number {
  return failures <= 1 ? 0 : computeBackoffMs(failures - 2, { initialMs: FIRST_PAUSE_MS, maxMs: MOST_IDLE_MS })
}

/** The pause after the `failures`-th unanswered dial in a row: 1, 2, 4 … seconds, or always `connectMs` if set. */
export function connectRetryMs(failures: number, connectMs: number | null): number {
  return connectMs ?? computeBackoffMs(failures - 1, { initialMs: FIRST_PAUSE_MS, maxMs: MOST_RETRY_MS })
}
