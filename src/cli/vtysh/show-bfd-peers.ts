// SPDX-License-Identifier: Apache-2.0
/** Implements the vtysh command `show bfd peers`, which lists the BFD sessions with BGP peers. */

import { formatPluralizedCount } from '../../lib/plural.ts'
import { getNestedField, getNestedList, getNestedString } from '../../lib/unstructured.ts'
import { getNumberOrZero, getScalarText, joinListField } from '../peers/daemon-response.ts'
import { formatUptimeSince } from '../peers/format-duration.ts'
import { formatTable } from '../table.ts'

/** Renders `show bfd peers` as a human-readable table. */
export function renderBfdPeers(response: unknown, nowMs: number): string {
  const sessions = getNestedList(response, 'bfd')
  if (sessions.length === 0)
    return 'no BFD sessions: no BGPPeer of this node has a bfdProfile, or no peer address is known yet\n'
  const table = formatTable(sessions, {
    Peer: (session) => getNestedString(session, 'address'),
    Local: (session) => getNestedString(session, 'local'),
    Interface: (session) => getNestedString(session, 'link'),
    Status: formatStatus,
    'Up/Down': (session) => formatUptimeSince(getNestedString(session, 'since'), nowMs),
    Transmit: (session) => `${getNumberOrZero(session, 'intervalMs')} ms`,
    Detection: (session) => `${getNumberOrZero(session, 'detectMs')} ms`,
    Diagnostic: (session) => formatDiagnostic(getNestedString(session, 'diag')),
    Remote: (session) => formatDiagnostic(getNestedString(session, 'remoteDiag')),
    For: (session) => joinListField(session, 'peers'),
  })
  return `${table}\n${formatPluralizedCount(sessions.length, 'session')}\n`
}

/**
 * Builds the output of `show bfd peers json` with FRR's field names. The intervals are those configured at each end, in
 * milliseconds.
 */
export function buildBfdPeersJson(response: unknown, nowMs: number): unknown {
  return getNestedList(response, 'bfd').map((session) => {
    const seconds = Math.floor((nowMs - Date.parse(getNestedString(session, 'since'))) / 1000)
    return {
      ...buildSessionKeyFields(session),
      id: getNumberOrZero(session, 'localDiscriminator'),
      'remote-id': getNumberOrZero(session, 'remoteDiscriminator'),
      'passive-mode': getNestedField(session, 'timers', 'passive') === true,
      status: formatStatus(session),
      [formatStatus(session) === 'up' ? 'uptime' : 'downtime']: seconds,
      diagnostic: formatDiagnostic(getNestedString(session, 'diag')),
      'remote-diagnostic': formatDiagnostic(getNestedString(session, 'remoteDiag')),
      'receive-interval': getNumberOrZero(session, 'timers', 'receiveMs'),
      'transmit-interval': getNumberOrZero(session, 'timers', 'transmitMs'),
      // Multihop sessions do not use the Echo function (RFC 5883 §3).
      'echo-receive-interval':
        getNestedString(session, 'link') === '' ? 0 : getNumberOrZero(session, 'timers', 'echoMs'),
      'echo-transmit-interval': getNumberOrZero(session, 'echo', 'intervalMs'),
      'detect-multiplier': getNumberOrZero(session, 'timers', 'detectMult'),
      'remote-receive-interval': getNumberOrZero(session, 'remoteTimers', 'receiveMs'),
      'remote-transmit-interval': getNumberOrZero(session, 'remoteTimers', 'transmitMs'),
      'remote-echo-receive-interval': getNumberOrZero(session, 'remoteTimers', 'echoMs'),
      'remote-detect-multiplier': getNumberOrZero(session, 'remoteTimers', 'detectMult'),
    }
  })
}

/** BFD session counters: the key in FRR's JSON, the column header, and the path in the `peers` response. */
const COUNTERS = [
  ['control-packet-input', 'ControlRcvd', ['counters', 'controlIn']],
  ['control-packet-output', 'ControlSent', ['counters', 'controlOut']],
  ['echo-packet-input', 'EchoRcvd', ['counters', 'echoIn']],
  ['echo-packet-output', 'EchoSent', ['counters', 'echoOut']],
  ['session-up', 'Up', ['upEvents']],
  ['session-down', 'Down', ['downEvents']],
] as const

/** Builds the output of `show bfd peers counters json` with FRR's field names. */
export function buildBfdCountersJson(response: unknown): unknown {
  return getNestedList(response, 'bfd').map((session) => {
    const counts = COUNTERS.map(([name, , path]) => [name, getNumberOrZero(session, ...path)])
    return { ...buildSessionKeyFields(session), ...Object.fromEntries(counts) }
  })
}

/** Renders `show bfd peers counters` as a human-readable table. */
export function renderBfdCounters(response: unknown): string {
  const counts = COUNTERS.map(
    ([, header, path]) => [header, (session: unknown) => getScalarText(session, ...path)] as const,
  )
  return formatTable(getNestedList(response, 'bfd'), {
    Peer: (session) => getNestedString(session, 'address'),
    ...Object.fromEntries(counts),
  })
}

/** Returns the FRR JSON fields that identify a BFD session. Undefined fields are omitted during serialization. */
function buildSessionKeyFields(session: unknown): object {
  return {
    multihop: getNestedString(session, 'link') === '',
    peer: getNestedString(session, 'address'),
    local: getNestedString(session, 'local') || undefined,
    vrf: getNestedString(session, 'device') || 'default',
    interface: getNestedString(session, 'link') || undefined,
  }
}

function formatStatus(session: unknown): string {
  const state = getNestedString(session, 'state')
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
