// SPDX-License-Identifier: Apache-2.0
/**
 * The content of a BGPSessionState: one for each node and BGPPeer, with the fields and words of the kind of this name in
 * frr-k8s. `bgpPeer`, `message` and the timers are ours. Pure; session-states.ts writes them.
 */
import { createHash } from 'node:crypto'
import type { BfdView } from '../../../bfd/sessions.ts'
import { toCapabilityIds } from '../../../bgp/offer.ts'
import type { PeerView } from '../../../bgp/peer-setup.ts'
import { bgpPeerOf } from '../../../bgp/rib-keys.ts'
import { limitsText } from '../../../bgp/view.ts'
import { formatIp, type Ip } from '../../../lib/ip.ts'
import { listAt, textAt } from '../../../lib/unchecked.ts'
import type { Peer } from '../../../model/peer.ts'
import { type PeerReadings, perBgpPeer } from '../routers/peers-readings.ts'

/** Durations such as `90s`, or '' for what does not apply. fleet/withdrawal.ts checks them for strict GlobalServices. */
const NO_TIMERS = { holdTime: '', bfdDetectionTime: '', gracefulRestartTime: '' }
const TIMERS = ['holdTime', 'bfdDetectionTime', 'gracefulRestartTime'] as const
const FIELDS = ['node', 'peer', 'vrf', 'bgpStatus', 'bfdStatus', 'bgpPeer', 'message', ...TIMERS] as const

export type SessionState = Readonly<
  Record<(typeof FIELDS)[number], string> & { omittedCapabilities?: readonly string[] }
>

const LONGEST_NAME = 240

/** The states of all sessions of this node, by the names of their objects. */
export function sessionStates({
  node,
  peers,
  configured,
  bfd,
  conflicts,
}: PeerReadings): ReadonlyMap<string, SessionState> {
  const watched = new Map([...bfd()].flatMap((session) => session.names.map((name) => [name, session])))
  const states = new Map<string, SessionState>()
  for (const view of perBgpPeer(peers())) {
    const peer = configured(view.name)
    if (!peer) continue // its last connection is about to end
    const isUp = watched.get(view.name)?.state === 'Up'
    const omittedCapabilities = view.session.state === 'Established' ? toCapabilityIds(view.session.leftOut) : []
    const state = {
      node,
      peer: labelOf(peer),
      vrf: peer.vrf ?? '',
      bgpStatus: wordOf(view),
      bfdStatus: peer.bfdProfile === null ? 'N/A' : isUp ? 'up' : 'down',
      bgpPeer: bgpPeerOf(view.name),
      message: conflicts?.().get(view.name) ?? messageOf(view),
      ...readTimers(view, watched.get(view.name)),
      ...(omittedCapabilities.length > 0 && { omittedCapabilities }),
    }
    states.set(nameOf(state), state)
  }
  return states
}

/** Reads the status of an existing object; null if it has none. */
export function readSessionState(status: unknown): SessionState | null {
  const texts = FIELDS.map((field) => [field, textAt(status, field)] as const)
  const state = { node: '', peer: '', vrf: '', bgpStatus: '', bfdStatus: '', bgpPeer: '', message: '' }
  if (texts.every(([, text]) => text === '')) return null
  const omittedCapabilities = listAt(status, 'omittedCapabilities').filter((id) => typeof id === 'string')
  return {
    ...state,
    ...NO_TIMERS,
    ...Object.fromEntries(texts),
    ...(omittedCapabilities.length > 0 && { omittedCapabilities }),
  }
}

/** Returns the negotiated timers that decide how long the router keeps our routes after this speaker falls silent. */
function readTimers({ session }: PeerView, bfd: BfdView | undefined): typeof NO_TIMERS {
  if (session.state !== 'Established' || session.holdMs === null) return NO_TIMERS
  const [ours, theirs] = [session.sent, session.received].map((open) =>
    open?.capabilities.find((capability) => capability.type === 'gracefulRestart'),
  )
  // RFC 5880 §6.8.4: the router waits for our multiplier times the interval at which we have agreed to send.
  const detectionMs = bfd?.state === 'Up' ? Math.ceil(bfd.timers.detectMult * bfd.intervalMs) : 0
  // RFC 4724 §4.2: a router with the capability keeps the routes of the families that our capability lists.
  const restartSeconds = theirs && ours && ours.families.length > 0 ? ours.restartSeconds : 0
  return {
    holdTime: `${session.holdMs / 1000}s`,
    bfdDetectionTime: detectionMs > 0 ? `${detectionMs}ms` : '',
    gracefulRestartTime: restartSeconds > 0 ? `${restartSeconds}s` : '',
  }
}

/** Sessions that wait for their next attempt count as Active too: a session that fails does not change all the time. */
function wordOf({ session, withheld }: PeerView): string {
  if (session.state === 'Established') return 'Established'
  return withheld ? 'Idle' : 'Active'
}

function messageOf({ session, withheld }: PeerView): string {
  if (session.state === 'Established') return limitsText(session)
  return withheld?.message ?? session.lastError?.why ?? ''
}

/** The router of a BGPPeer, as the label metallb.io/peer and the field `peer` name it. */
export function labelOf({ address, interface: link }: Pick<Peer, 'address' | 'interface'>): string {
  return address ? dashed(address) : (link ?? '')
}

/** A label may not contain colons, nor end with one. */
function dashed(ip: Ip): string {
  if (ip.family === 'ipv4') return formatIp(ip)
  return (ip.bits.toString(16).padStart(32, '0').match(/.{4}/g) ?? []).join('-')
}

/** Unique for the node, the BGPPeer and the labels, which therefore never have to be changed. */
function nameOf({ node, peer, vrf, bgpPeer }: SessionState): string {
  const hash = createHash('sha256').update([node, bgpPeer, peer, vrf].join('\n')).digest('hex')
  const words = `${node}-${bgpPeer}`.slice(0, LONGEST_NAME).replace(/[^a-z0-9]+$/, '')
  return `${words}-${hash.slice(0, 8)}`
}

/** What was written of a session, and what is to be written. Times are in milliseconds of the monotonic clock. */
export type Writing = Readonly<{
  wanted: SessionState | null
  /** Null: there is no object. */
  told: SessionState | null
  /** Since when the two differ. */
  sinceMs: number
  /** When the object was written, the last time at the end. */
  writtenMs: readonly number[]
}>

/** A session that is down for less than this is not reported: most come up at once. */
const SETTLE_MS = 3000
/** Another reason of a session that stays down is reported when it lasts, since two reasons may alternate. */
const REASON_MS = 60_000
const MINUTE_MS = 60_000
/**
 * A session that goes up and down is written this often in a minute, in its latest state. That it is up again does not
 * wait for this: Services would count as not announced meanwhile.
 */
export const WRITES_PER_MINUTE = 4

/** When the object has to be written or deleted; never, if it is right. */
export function writeAtMs({ wanted, told, sinceMs, writtenMs }: Writing): number {
  if (isSame(wanted, told)) return Number.POSITIVE_INFINITY
  const isBack = wanted?.bgpStatus === 'Established' && told !== null && told.bgpStatus !== 'Established'
  if (isBack) return sinceMs
  const limitMs = (writtenMs.at(-WRITES_PER_MINUTE) ?? Number.NEGATIVE_INFINITY) + MINUTE_MS
  return Math.max(sinceMs + patienceMs(wanted, told), limitMs)
}

function patienceMs(wanted: SessionState | null, told: SessionState | null): number {
  if (wanted === null || wanted.bgpStatus === 'Established') return 0
  const isOnlyReason = told !== null && told.message !== '' && isSame({ ...wanted, message: told.message }, told)
  return isOnlyReason ? REASON_MS : SETTLE_MS
}

export function isSame(a: SessionState | null, b: SessionState | null): boolean {
  if (a === null || b === null) return a === b
  return (
    FIELDS.every((field) => a[field] === b[field]) && a.omittedCapabilities?.join() === b.omittedCapabilities?.join()
  )
}
