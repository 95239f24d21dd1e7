// SPDX-License-Identifier: Apache-2.0
/** Defines the timers of a BGP session: their names, durations, backoff and jitter. */
import { computeBackoffMs } from '../lib/backoff.ts'

export const BGP_TIMER_NAMES = [
  'connectRetry',
  'hold',
  'keepalive',
  'sendHold',
  'idleHold',
  /** Hold timer of the colliding connection while two connections are being opened. */
  'collisionHold',
  /** Expires when the session has been up long enough to reset its flap count. */
  'stable',
  /** Limits how long the routes of a restarting peer are retained as stale (RFC 4724 §4.2). */
  'stale',
] as const
export type BgpTimerName = (typeof BGP_TIMER_NAMES)[number]

const INITIAL_OPEN_TIMEOUT_MS = 10_000
/** RFC 4271 §8.2.2 suggests 4 minutes, but a peer that sends nothing for one minute will not respond at all. */
export const MAX_OPEN_TIMEOUT_MS = 60_000
/** Time after which an unanswered BGP connection attempt is repeated. */
export const DIAL_RETRY_MS = 10_000
/**
 * Timeout of one TCP connection attempt to a BGP peer. The timeout is shorter than DIAL_RETRY_MS, even after jitter.
 * The attempt can therefore report why it failed, such as a wrong password, before the next attempt replaces it.
 */
export const DIAL_TIMEOUT_MS = 7000
/**
 * Extra time for reading buffered data after the BGP hold time expires. It covers several event loop iterations, even
 * on a CPU-starved node.
 */
export const HOLD_TIMER_GRACE_MS = 100
/** Minimum uptime after which the end of a BGP session is not counted as a flap. */
export const STABLE_SESSION_MS = 600_000
/**
 * Time allowed for a restarted peer to re-advertise all its routes. RFC 4724 §4.2 leaves the value to the
 * implementation.
 */
export const STALE_ROUTES_TIMEOUT_MS = 360_000
/**
 * Time allowed for BFD to come Up after a restarted peer has re-established BGP. The BFD handshake takes about a second
 * in each direction.
 */
export const BFD_RECOVERY_TIMEOUT_MS = 10_000

/** Maximum backoff in Idle after a BGP session or an attempt to open one has failed. */
export const MAX_IDLE_HOLD_MS = 120_000
/**
 * Maximum backoff between BGP connection attempts. It is short because an attempt costs one packet and a recovered
 * router should be noticed quickly.
 */
export const MAX_CONNECT_RETRY_MS = 10_000

const INITIAL_BACKOFF_MS = 1000

/** Timers to which jitter is applied. RFC 4271 §10 requires it for connectRetry and keepalive. */
const JITTERED_TIMERS: ReadonlySet<BgpTimerName> = new Set(['connectRetry', 'keepalive', 'idleHold'])
const MIN_KEEPALIVE_MS = 1000
const MIN_SEND_HOLD_MS = 480_000

/**
 * Returns the negotiated hold time in milliseconds: the smaller of the two OPEN values, which are in seconds (RFC 4271
 * §4.2). The result is 0, which disables the timer, if either side proposes 0.
 */
export function negotiateHoldTimeMs(localSeconds: number, peerSeconds: number): number {
  return Math.min(localSeconds, peerSeconds) * 1000
}

/**
 * Returns the KEEPALIVE interval in milliseconds: a third of the hold time, or the configured interval if shorter, but
 * at least one second (RFC 4271 §4.4). Returns 0 if no KEEPALIVEs are sent.
 */
export function computeKeepaliveMs(holdMs: number, configuredMs: number | null): number {
  if (holdMs === 0) return 0

  const preferredMs = configuredMs === null || configuredMs === 0 ? holdMs : configuredMs
  const cappedMs = Math.min(preferredMs, holdMs / 3)
  return Math.max(cappedMs, MIN_KEEPALIVE_MS)
}

/**
 * Returns the send hold time in milliseconds, for which a peer may stop reading before the session is closed (RFC 9687
 * §6).
 */
export function computeSendHoldMs(holdMs: number): number {
  return Math.max(MIN_SEND_HOLD_MS, 2 * holdMs)
}

/**
 * Returns the duration of a BGP timer, reduced by up to 25 % if the timer uses jitter, so that many timers do not
 * expire together. `random` is in [0, 1).
 */
export function applyTimerJitter(timer: BgpTimerName, ms: number, random: number): number {
  return JITTERED_TIMERS.has(timer) ? ms * (1 - random / 4) : ms
}

/**
 * Returns the idle hold time in milliseconds after the given number of consecutive failures: 0, then 1, 2, 4 and more
 * seconds (RFC 4271 §8.1.1, DampPeerOscillations).
 */
export function computeIdleHoldMs(failures: number): number {
  return failures <= 1 ? 0 : computeBackoffMs(failures - 2, { initialMs: INITIAL_BACKOFF_MS, maxMs: MAX_IDLE_HOLD_MS })
}

/**
 * Returns the delay in milliseconds after the given number of consecutive failed attempts to connect to a BGP peer:
 * exponential backoff from 1 s, or always `connectMs` if set.
 */
export function computeConnectRetryMs(failures: number, connectMs: number | null = null): number {
  return connectMs ?? computeBackoffMs(failures - 1, { initialMs: INITIAL_BACKOFF_MS, maxMs: MAX_CONNECT_RETRY_MS })
}

/**
 * Returns the time in milliseconds to wait for the peer's OPEN, after the given number of such timeouts. The first wait
 * is short, because a router that is reloading may never serve a connection that it has accepted. The wait then doubles
 * with each timeout, so that a slow router can still answer.
 */
export function computeOpenTimeoutMs(timeouts: number): number {
  return computeBackoffMs(timeouts, { initialMs: INITIAL_OPEN_TIMEOUT_MS, maxMs: MAX_OPEN_TIMEOUT_MS })
}
