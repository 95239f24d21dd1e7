// SPDX-License-Identifier: Apache-2.0
import { parseDuration } from '../model/config/duration.ts'
import { DEFAULT_HOLD_TIME_MS, type Peer } from '../model/peer/peer.ts'
import { buildFact, type ExplainFact } from './explain-response.ts'
import { type BgpSessionStatusRow, UNKNOWN_SESSION_STATE } from './status-response.ts'

type Session = Pick<BgpSessionStatusRow, 'bfd' | 'isLocal' | 'holdTime' | 'gracefulRestartTime'>

/**
 * States how long a router without BFD may keep the routes of a dead node: for the hold time (RFC 4271 §6.5) and then
 * the restart time (RFC 4724 §4.2). Uses the timers that the peer's `sessions` have negotiated, or else the configured
 * timers. Returns no fact with BFD, or if the peer is a daemon on the node, because that daemon dies with the node.
 */
export function explainBgpFailoverTime(peer: Peer, sessions: readonly Session[]): readonly ExplainFact[] {
  if (sessions.some(({ isLocal }) => isLocal)) return []

  const durations = sessions.flatMap(({ bfd, holdTime = '', gracefulRestartTime = '' }) => {
    const holdMs = parseDuration(holdTime)
    const hasNegotiatedTimers = holdMs !== undefined
    if (!hasNegotiatedTimers || bfd === 'up' || bfd === UNKNOWN_SESSION_STATE) return []

    return formatTime(holdMs, parseDuration(gracefulRestartTime))
  })

  const isBfdConfigured = peer.bfdProfile !== null
  if (durations.length === 0 && !isBfdConfigured) {
    durations.push(formatTime(peer.holdMs ?? DEFAULT_HOLD_TIME_MS, peer.gracefulRestart?.restartMs))
  }

  return [...new Set(durations)].map((text) =>
    buildFact('note', `without BFD, peer ${peer.name} may keep sending traffic to a dead node ${text}`),
  )
}

function formatTime(holdMs: number, restartMs = 0): string {
  if (holdMs === 0) return 'indefinitely (the hold time is 0)'

  const restart = restartMs > 0 ? ` plus ${restartMs / 1000} s of graceful restart` : ''
  return `for up to ${(holdMs + restartMs) / 1000} s (the hold time${restart})`
}
