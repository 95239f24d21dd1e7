// SPDX-License-Identifier: Apache-2.0
/** Implements the vtysh command `show bfd peers`, which lists the BFD sessions with BGP peers. */

import { formatPluralizedCount } from '../../lib/plural.ts'
import type { BfdEntry, PeersResponse } from '../../server/peers-schema.ts'
import { formatUptimeSince } from '../peers/format-duration.ts'
import { formatTable } from '../table.ts'

/** Renders `show bfd peers` as a human-readable table. */
export function renderBfdPeers(response: PeersResponse, nowMs: number): string {
  const sessions = response.bfd
  if (sessions.length === 0) {
    return 'no BFD sessions: no BGPPeer of this node has a bfdProfile, or no peer address is known yet\n'
  }

  const table = formatTable(sessions, {
    Peer: (session) => session.address,
    Local: (session) => session.local,
    Interface: (session) => session.link ?? '',
    Status: formatStatus,
    'Up/Down': (session) => formatUptimeSince(session.since, nowMs),
    Transmit: (session) => `${session.intervalMs} ms`,
    Detection: (session) => `${session.detectMs} ms`,
    Diagnostic: (session) => formatDiagnostic(session.diag),
    Remote: (session) => formatDiagnostic(session.remoteDiag),
    For: (session) => session.peers.join(', '),
  })
  return `${table}\n${formatPluralizedCount(sessions.length, 'session')}\n`
}

/**
 * Builds the output of `show bfd peers json` with FRR's field names. The intervals are those configured at each end, in
 * milliseconds.
 */
export function buildBfdPeersJson(response: PeersResponse, nowMs: number): unknown {
  return response.bfd.map((session) => {
    const status = formatStatus(session)
    const durationField = status === 'up' ? 'uptime' : 'downtime'
    const durationSeconds = Math.floor((nowMs - Date.parse(session.since)) / 1000)

    return {
      ...buildSessionKeyFields(session),
      id: session.localDiscriminator,
      'remote-id': session.remoteDiscriminator,
      'passive-mode': session.timers.passive,
      status,
      [durationField]: durationSeconds,
      diagnostic: formatDiagnostic(session.diag),
      'remote-diagnostic': formatDiagnostic(session.remoteDiag),
      'receive-interval': session.timers.receiveMs,
      'transmit-interval': session.timers.transmitMs,
      // Multihop sessions do not use the Echo function (RFC 5883 §3).
      'echo-receive-interval': session.link ? (session.timers.echoMs ?? 0) : 0,
      'echo-transmit-interval': session.echo?.intervalMs ?? 0,
      'detect-multiplier': session.timers.detectMult,
      'remote-receive-interval': session.remoteTimers?.receiveMs ?? 0,
      'remote-transmit-interval': session.remoteTimers?.transmitMs ?? 0,
      'remote-echo-receive-interval': session.remoteTimers?.echoMs ?? 0,
      'remote-detect-multiplier': session.remoteTimers?.detectMult ?? 0,
    }
  })
}

/** BFD session counters: the key in FRR's JSON, the column header, and the getter. */
const COUNTERS = [
  ['control-packet-input', 'ControlRcvd', (session: BfdEntry) => session.counters.controlIn],
  ['control-packet-output', 'ControlSent', (session: BfdEntry) => session.counters.controlOut],
  ['echo-packet-input', 'EchoRcvd', (session: BfdEntry) => session.counters.echoIn],
  ['echo-packet-output', 'EchoSent', (session: BfdEntry) => session.counters.echoOut],
  ['session-up', 'Up', (session: BfdEntry) => session.upEvents],
  ['session-down', 'Down', (session: BfdEntry) => session.downEvents],
] as const

/** Builds the output of `show bfd peers counters json` with FRR's field names. */
export function buildBfdCountersJson(response: PeersResponse): unknown {
  return response.bfd.map((session) => {
    const counts = COUNTERS.map(([name, , getCount]) => [name, getCount(session) ?? 0])
    return { ...buildSessionKeyFields(session), ...Object.fromEntries(counts) }
  })
}

/** Renders `show bfd peers counters` as a human-readable table. */
export function renderBfdCounters(response: PeersResponse): string {
  const counts = COUNTERS.map(
    ([, header, getCount]) => [header, (session: BfdEntry) => String(getCount(session) ?? '')] as const,
  )
  return formatTable(response.bfd, {
    Peer: (session) => session.address,
    ...Object.fromEntries(counts),
  })
}

/** Returns the FRR JSON fields that identify a BFD session. Undefined fields are omitted during serialization. */
function buildSessionKeyFields(session: BfdEntry): object {
  return {
    multihop: !session.link,
    peer: session.address,
    local: session.local || undefined,
    vrf: session.device || 'default',
    interface: session.link || undefined,
  }
}

function formatStatus({ state }: BfdEntry): string {
  return state === 'AdminDown' ? 'shutdown' : state.toLowerCase()
}

/** Display texts for the BFD diagnostic codes (RFC 5880 §4.1) whose text cannot be derived from the code's name. */
const DIAGNOSTIC_TEXTS: ReadonlyMap<string, string> = new Map([
  ['none', 'ok'],
  ['timeExpired', 'detection time expired'],
  ['adminDown', 'administratively down'],
])

function formatDiagnostic(code: string): string {
  return DIAGNOSTIC_TEXTS.get(code) ?? code.replaceAll(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`)
}
