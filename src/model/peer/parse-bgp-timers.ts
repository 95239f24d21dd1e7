// SPDX-License-Identifier: Apache-2.0
import { parseDuration } from '../config/duration.ts'
import type { ProblemReporter } from '../config/problem-collector.ts'
import { quoteUserString, truncateName } from '../message-format.ts'
import type { BGPPeerSpec } from '../resources.generated.ts'
import type { Peer } from './peer.ts'

type Timers = Pick<Peer, 'holdMs' | 'keepaliveMs' | 'connectMs'>

/** Minimum BGP hold time in milliseconds, other than zero (RFC 4271 §4.2). */
const MIN_HOLD_TIME_MS = 3000
/** Maximum BGP hold time in milliseconds. The field has two octets of seconds (RFC 4271 §4.2). */
const MAX_HOLD_TIME_MS = 65_535_000
/** Maximum graceful restart time in milliseconds. The field has 12 bits of seconds (RFC 4724 §3). */
const MAX_RESTART_TIME_MS = 4_095_000
const MAX_CONNECT_TIME_MS = 65_535_000
const DEFAULT_RESTART = '120s'

/**
 * Parses holdTime, keepaliveTime and connectTime of a BGPPeer into milliseconds. If only one of the first two is set,
 * the other is derived from it at a ratio of 3:1; if neither is set, both stay unset. The hold time is truncated to
 * whole seconds, as it is sent.
 */
export function parseBgpTimers(spec: Partial<BGPPeerSpec>, reporter: ProblemReporter): Timers {
  // Each of these is null if the field is unset or invalid.
  const givenHoldMs = readDuration(spec.holdTime, 'spec.holdTime', reporter)
  const givenKeepaliveMs = readDuration(spec.keepaliveTime, 'spec.keepaliveTime', reporter)
  const connectMs = parseConnectTime(spec.connectTime, reporter)

  const derivedHoldMs = givenKeepaliveMs === null ? null : givenKeepaliveMs * 3
  const derivedKeepaliveMs = givenHoldMs === null ? null : givenHoldMs / 3
  const exactHoldMs = givenHoldMs ?? derivedHoldMs
  const keepaliveMs = givenKeepaliveMs ?? derivedKeepaliveMs
  if (exactHoldMs === null || keepaliveMs === null) return { holdMs: null, keepaliveMs: null, connectMs }

  const holdMs = Math.trunc(exactHoldMs / 1000) * 1000
  const isHoldTooShort = exactHoldMs < 0 || (holdMs !== 0 && holdMs < MIN_HOLD_TIME_MS)
  if (isHoldTooShort || holdMs > MAX_HOLD_TIME_MS) {
    // The error names the field that the user has set.
    const isHoldDerived = givenHoldMs === null
    const field = isHoldDerived ? 'keepaliveTime' : 'holdTime'
    const given = formatDurationText(spec[field])
    const origin = isHoldDerived ? `(three times keepaliveTime ${given})` : given
    const message = `The hold time ${origin} is out of range. Change spec.${field} so that the hold time is 0s, or from 3s to 65535s.`
    reporter.error('invalidHoldTime', `spec.${field}`, message)
  } else if (keepaliveMs > exactHoldMs || keepaliveMs < 0) {
    const message = `keepaliveTime ${formatDurationText(spec.keepaliveTime)} is not between 0s and holdTime ${formatDurationText(spec.holdTime)}. Set keepaliveTime to a value in that range, usually a third of holdTime.`
    reporter.error('invalidKeepaliveTime', 'spec.keepaliveTime', message)
  }

  // No KEEPALIVE is sent if the hold time is zero (RFC 4271 §4.4).
  return { holdMs, keepaliveMs: holdMs === 0 ? 0 : keepaliveMs, connectMs }
}

/**
 * Returns how long the peer should keep this speaker's routes during a restart (RFC 4724), or null if graceful restart
 * is disabled.
 */
export function parseGracefulRestart(spec: Partial<BGPPeerSpec>, reporter: ProblemReporter): Peer['gracefulRestart'] {
  const { enableGracefulRestart: legacyFlag, gracefulRestart: section } = spec
  if (legacyFlag !== undefined && section !== undefined && legacyFlag !== section.enabled) {
    const message = `enableGracefulRestart is ${legacyFlag} but gracefulRestart.enabled is ${section.enabled}. Remove one of the two.`
    reporter.error('conflictingGracefulRestart', 'spec.gracefulRestart.enabled', message)
  }

  const field = 'spec.gracefulRestart.restartTime'
  const restartMs = readDuration(section?.restartTime ?? DEFAULT_RESTART, field, reporter)
  if (restartMs !== null && (restartMs < 1000 || restartMs > MAX_RESTART_TIME_MS)) {
    reporter.error(
      'invalidRestartTime',
      field,
      `restartTime ${formatDurationText(section?.restartTime)} is out of range. Use a value from 1s to 4095s.`,
    )
  }

  const isEnabled = section?.enabled ?? legacyFlag
  return isEnabled && restartMs !== null ? { restartMs } : null
}

function parseConnectTime(text: string | undefined, reporter: ProblemReporter): number | null {
  const connectMs = readDuration(text, 'spec.connectTime', reporter)

  if (connectMs === null) return null

  // The CRD's validation rule uses whole milliseconds and ignores the remainder.
  const countedMs = Math.trunc(connectMs)
  if (countedMs < 1000 || countedMs > MAX_CONNECT_TIME_MS || countedMs % 1000 !== 0) {
    const message = `connectTime ${formatDurationText(text)} is not valid. Use a whole number of seconds from 1s to 65535s.`
    reporter.error('invalidConnectTime', 'spec.connectTime', message)
  }

  return connectMs
}

/**
 * Parses a duration field into milliseconds. Returns null if it is unset, or reports an error and returns null if it is
 * invalid.
 */
function readDuration(text: string | undefined, field: string, reporter: ProblemReporter): number | null {
  if (text === undefined) return null
  const ms = parseDuration(text)
  if (ms === undefined) {
    reporter.error(
      'invalidDuration',
      field,
      `${quoteUserString(text)} is not a duration. Write a number with its unit, such as 90s or 1m30s.`,
    )
  }
  return ms ?? null
}

/** Returns a duration as the user wrote it, shortened for a message because it may have any number of terms. */
function formatDurationText(text: string | undefined): string {
  return truncateName(text ?? 'unset')
}
