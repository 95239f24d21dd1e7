// SPDX-License-Identifier: Apache-2.0
/** Implements the vtysh command `show bfd peers`, which lists the BFD sessions with BGP peers. */
import { fieldAt, listAt, textAt } from '../../../lib/unchecked.ts'
import { columns } from '../../daemon/text-table.ts'
import { countAt, wordAt, wordsAt } from '../peers/document.ts'
import { elapsedSince } from '../peers/elapsed.ts'

/** Renders `show bfd peers` as a human-readable table. */
export function bfdText(document: unknown, nowMs: number): string {
  const sessions = listAt(document, 'bfd')
  if (sessions.length === 0)
    return 'no BFD sessions: no BGPPeer of this node has a bfdProfile, or none is known to be anywhere\n'
  const table = columns(sessions, {
    Peer: (session) => textAt(session, 'address'),
    Local: (session) => textAt(session, 'local'),
    Interface: (session) => textAt(session, 'link'),
    Status: statusOf,
    'Up/Down': (session) => elapsedSince(textAt(session, 'since'), nowMs),
    Transmit: (session) => `${countAt(session, 'intervalMs')} ms`,
    Detection: (session) => `${countAt(session, 'detectMs')} ms`,
    Diagnostic: (session) => diagnostic(textAt(session, 'diag')),
    Remote: (session) => diagnostic(textAt(session, 'remoteDiag')),
    For: (session) => wordsAt(session, 'peers'),
  })
  return `${table}\n${sessions.length} sessions\n`
}

/**
 * Builds the output of `show bfd peers json` with FRR's field names. The intervals are those configured at each end, in
 * milliseconds.
 */
export function bfdJson(document: unknown, nowMs: number): unknown {
  return listAt(document, 'bfd').map((session) => {
    const seconds = Math.floor((nowMs - Date.parse(textAt(session, 'since'))) / 1000)
    return {
      ...placeFields(session),
      id: countAt(session, 'localDiscriminator'),
      'remote-id': countAt(session, 'remoteDiscriminator'),
      'passive-mode': fieldAt(session, 'timers', 'passive') === true,
      status: statusOf(session),
      [statusOf(session) === 'up' ? 'uptime' : 'downtime']: seconds,
      diagnostic: diagnostic(textAt(session, 'diag')),
      'remote-diagnostic': diagnostic(textAt(session, 'remoteDiag')),
      'receive-interval': countAt(session, 'timers', 'receiveMs'),
      'transmit-interval': countAt(session, 'timers', 'transmitMs'),
      // Multihop sessions do not use the Echo function (RFC 5883 §3).
      'echo-receive-interval': textAt(session, 'link') === '' ? 0 : countAt(session, 'timers', 'echoMs'),
      'echo-transmit-interval': countAt(session, 'echo', 'intervalMs'),
      'detect-multiplier': countAt(session, 'timers', 'detectMult'),
      'remote-receive-interval': countAt(session, 'remoteTimers', 'receiveMs'),
      'remote-transmit-interval': countAt(session, 'remoteTimers', 'transmitMs'),
      'remote-echo-receive-interval': countAt(session, 'remoteTimers', 'echoMs'),
      'remote-detect-multiplier': countAt(session, 'remoteTimers', 'detectMult'),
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
export function countersJson(document: unknown): unknown {
  return listAt(document, 'bfd').map((session) => {
    const counts = COUNTERS.map(([name, , path]) => [name, countAt(session, ...path)])
    return { ...placeFields(session), ...Object.fromEntries(counts) }
  })
}

/** Renders `show bfd peers counters` as a human-readable table. */
export function countersText(document: unknown): string {
  const counts = COUNTERS.map(([, head, path]) => [head, (session: unknown) => wordAt(session, ...path)] as const)
  return columns(listAt(document, 'bfd'), {
    Peer: (session) => textAt(session, 'address'),
    ...Object.fromEntries(counts),
  })
}

/** Returns the FRR JSON fields that identify a BFD session. Undefined fields are omitted during serialization. */
function placeFields(session: unknown): object {
  return {
    multihop: textAt(session, 'link') === '',
    peer: textAt(session, 'address'),
    local: textAt(session, 'local') || undefined,
    vrf: textAt(session, 'device') || 'default',
    interface: textAt(session, 'link') || undefined,
  }
}

function statusOf(session: unknown): string {
  const state = textAt(session, 'state')
  return state === 'AdminDown' ? 'shutdown' : state.toLowerCase()
}

/** Display texts for the BFD diagnostic codes (RFC 5880 §4.1) whose text cannot be derived from the code's name. */
const DIAGNOSTICS: ReadonlyMap<string, string> = new Map([
  ['none', 'ok'],
  ['timeExpired', 'detection time expired'],
  ['adminDown', 'administratively down'],
])

function diagnostic(code: string): string {
  return DIAGNOSTICS.get(code) ?? code.replaceAll(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`)
}
