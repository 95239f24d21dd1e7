// SPDX-License-Identifier: Apache-2.0
/**
 * Computes the content of the BGPSessionState objects. A node has one for each BGPPeer, or with `dynamicAddress` one for
 * each gateway. Fields and values match frr-k8s's kind of the same name; `bgpPeer`, `peerLocation`, `addressFamilies`,
 * `message` and the timers are extensions. Performs no I/O; bgp-session-state-reconciler.ts writes the objects.
 */

import { createHash } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import { toCapabilityIds } from '../../bgp/capability-fallback.ts'
import type { BgpPeerStatus } from '../../bgp/peer-config.ts'
import { getBgpPeerNameOfSession } from '../../bgp/peer-rename-tracker.ts'
import { formatPeerTarget } from '../../model/peer/peer.ts'
import type { BGPSessionStateStatus } from '../../model/resources.generated.ts'
import { formatIp, type Ip } from '../../net/ip.ts'
import {
  type BgpPeerDisplayConfig,
  type BgpPeerStats,
  describeSessionLimits,
  selectRepresentativeSessions,
} from '../bgp/peer-stats.ts'

/** Empty timer fields. Timers are durations such as `90s`, or '' if not applicable. */
const NO_TIMERS = { holdTime: '', gracefulRestartTime: '' }
const FIELDS = [
  'node',
  'peer',
  'vrf',
  'bgpStatus',
  'bfdStatus',
  'bgpPeer',
  'peerLocation',
  'addressFamilies',
  'message',
  'holdTime',
  'gracefulRestartTime',
] as const

/** The status of a BGPSessionState object. */
export type BgpSessionStatus = Readonly<
  Record<(typeof FIELDS)[number], string> & { omittedCapabilities?: readonly string[] }
>

const MAX_NAME_PREFIX_LENGTH = 240

/** Builds the BGPSessionState status of each of this node's sessions, keyed by object name. */
export function buildSessionStates(stats: BgpPeerStats): ReadonlyMap<string, BgpSessionStatus> {
  const { node, configured, isLocal, bfd, conflicts } = stats
  // Several BGP sessions may share one BFD session, which lists all their names.
  const bfdSessions = new Map([...bfd()].flatMap((session) => session.names.map((name) => [name, session])))

  const states = new Map<string, BgpSessionStatus>()
  for (const peerStatus of selectRepresentativeSessions(stats)) {
    const { name, session } = peerStatus
    const peer = configured(name)
    if (!peer) continue // The BGPPeer was deleted and its connection is closing.

    const usesBfd = peer.bfdProfile !== null
    const bfdStatus = bfdSessions.get(name)?.state === 'Up' ? 'up' : 'down'
    const isEstablished = session.state === 'Established'
    const omittedCapabilities = isEstablished ? toCapabilityIds(session.omittedCapabilities) : []

    const state = {
      node,
      peer: formatPeerLabel(peer),
      vrf: peer.vrf ?? '',
      bgpStatus: getBgpStatus(peerStatus),
      bfdStatus: usesBfd ? bfdStatus : 'N/A',
      bgpPeer: getBgpPeerNameOfSession(name),
      peerLocation: isLocal?.(name) ? 'Local' : '',
      addressFamilies: isEstablished ? session.families.join() : '',
      message: conflicts?.().get(name) ?? getStatusMessage(peerStatus, stats),
      ...readTimers(peerStatus),
      ...(omittedCapabilities.length > 0 && { omittedCapabilities }),
    }
    states.set(buildObjectName(state), state)
  }

  return states
}

/** Parses the status of an existing BGPSessionState. Returns null if it has none. */
export function parseBgpSessionStateStatus(status: BGPSessionStateStatus): BgpSessionStatus | null {
  if (FIELDS.every((field) => (status[field] ?? '') === '')) return null

  const { omittedCapabilities = [] } = status
  return {
    node: status.node ?? '',
    peer: status.peer ?? '',
    vrf: status.vrf ?? '',
    bgpStatus: status.bgpStatus ?? '',
    bfdStatus: status.bfdStatus ?? '',
    bgpPeer: status.bgpPeer ?? '',
    peerLocation: status.peerLocation ?? '',
    addressFamilies: status.addressFamilies ?? '',
    message: status.message ?? '',
    holdTime: status.holdTime ?? '',
    gracefulRestartTime: status.gracefulRestartTime ?? '',
    ...(omittedCapabilities.length > 0 && { omittedCapabilities }),
  }
}

/**
 * Returns the negotiated timers that determine how long the router keeps this node's routes after the speaker stops
 * responding.
 */
function readTimers({ session }: BgpPeerStatus): typeof NO_TIMERS {
  if (session.state !== 'Established' || session.holdMs === null) return NO_TIMERS

  const localCapability = session.sent?.capabilities.find((capability) => capability.type === 'gracefulRestart')
  const isRouterCapable = session.received?.capabilities.some(({ type }) => type === 'gracefulRestart')

  // RFC 4724 §4.2: a router with the capability retains the routes of the families listed in the local capability.
  const areRoutesRetained = isRouterCapable && localCapability && localCapability.families.length > 0
  const restartSeconds = areRoutesRetained ? localCapability.restartSeconds : 0

  return {
    holdTime: `${session.holdMs / 1000}s`,
    gracefulRestartTime: restartSeconds > 0 ? `${restartSeconds}s` : '',
  }
}

/**
 * Returns the `bgpStatus` value. A session in retry backoff is reported as Active, so that a failing session does not
 * change its status constantly.
 */
function getBgpStatus({ session, dialBlocker }: BgpPeerStatus): string {
  if (session.state === 'Established') return 'Established'
  return dialBlocker ? 'Idle' : 'Active'
}

function getStatusMessage(view: BgpPeerStatus, stats: BgpPeerStats): string {
  const { session, dialBlocker } = view
  if (session.state === 'Established') return describeSessionLimits(view, stats)

  if (dialBlocker) return dialBlocker.message

  const { reason = '', afterNotification } = session.lastError ?? {}
  return afterNotification ? `${reason}; before that, ${afterNotification}` : reason
}

/** Formats a BGPPeer's address or interface for the label metallb.io/peer and the field `peer`. */
export function formatPeerLabel(peer: BgpPeerDisplayConfig): string {
  return peer.address ? formatLabelAddress(peer.address) : formatPeerTarget(peer)
}

/**
 * Formats an IP address as a label value. IPv6 is written in full with dashes, because a label value cannot contain
 * colons or end with a separator.
 */
function formatLabelAddress(ip: Ip): string {
  if (ip.family === 'ipv4') return formatIp(ip)

  const hexDigits = ip.bits.toString(16).padStart(32, '0')
  const groups = hexDigits.match(/.{4}/g) ?? []
  return groups.join('-')
}

/**
 * Builds an object name that is unique for the node, the BGPPeer and the labels, so that the labels never need to
 * change.
 */
function buildObjectName({ node, peer, vrf, bgpPeer }: BgpSessionStatus): string {
  const hash = createHash('sha256').update([node, bgpPeer, peer, vrf].join('\n')).digest('hex')
  const prefix = `${node}-${bgpPeer}`.slice(0, MAX_NAME_PREFIX_LENGTH).replace(/[^a-z0-9]+$/, '')
  return `${prefix}-${hash.slice(0, 8)}`
}

/** The desired and the last written state of one BGPSessionState. Times are monotonic milliseconds. */
export type SessionStateWriteInput = Readonly<{
  desired: BgpSessionStatus | null
  /** The last written status; null if the object does not exist. */
  written: BgpSessionStatus | null
  /** The time since which the desired and written states differ. */
  sinceMs: number
  /** The times of the recent writes, oldest first. */
  writtenMs: readonly number[]
}>

/** Debounce delay for reporting a session as down, because most sessions come up immediately. */
const DOWN_DEBOUNCE_MS = 3000
/**
 * Debounce delay for reporting a new failure reason of a session that stays down, because two reasons may alternate.
 */
const REASON_DEBOUNCE_MS = 60_000
const MINUTE_MS = 60_000
/**
 * Maximum number of BGPSessionState writes per minute for a flapping BGP session. Each write carries the latest state.
 * A write that ends a problem is exempt, because the object would keep showing the problem while the write waits.
 */
export const MAX_SESSION_STATE_WRITES_PER_MINUTE = 4

/**
 * Returns the monotonic time at which a BGPSessionState must be written or deleted, or infinity if it is up to date.
 */
export function getNextSessionStateWriteMs({ desired, written, sinceMs, writtenMs }: SessionStateWriteInput): number {
  if (isSameSessionState(desired, written)) return Number.POSITIVE_INFINITY
  if (written && endsProblem(desired, written)) return sinceMs

  // The rate limit allows the next write a minute after the oldest of the writes that count against it.
  const oldestCountedWriteMs = writtenMs.at(-MAX_SESSION_STATE_WRITES_PER_MINUTE) ?? Number.NEGATIVE_INFINITY
  return Math.max(sinceMs + getDebounceMs(desired, written), oldestCountedWriteMs + MINUTE_MS)
}

function endsProblem(desired: BgpSessionStatus | null, written: BgpSessionStatus): boolean {
  if (desired === null) return true
  if (desired.bgpStatus !== 'Established') return false

  const hasBgpRecovered = written.bgpStatus !== 'Established'
  const hasBfdRecovered = written.bfdStatus === 'down' && desired.bfdStatus !== 'down'
  const isMessageCleared = written.message !== '' && desired.message === ''
  return hasBgpRecovered || hasBfdRecovered || isMessageCleared
}

function getDebounceMs(desired: BgpSessionStatus | null, written: BgpSessionStatus | null): number {
  if (desired === null || desired.bgpStatus === 'Established') return 0

  const isOnlyReason =
    written !== null && written.message !== '' && isSameSessionState({ ...desired, message: written.message }, written)
  return isOnlyReason ? REASON_DEBOUNCE_MS : DOWN_DEBOUNCE_MS
}

export function isSameSessionState(a: BgpSessionStatus | null, b: BgpSessionStatus | null): boolean {
  if (a === null || b === null) return a === b

  const hasSameFields = FIELDS.every((field) => a[field] === b[field])
  return hasSameFields && isDeepStrictEqual(a.omittedCapabilities, b.omittedCapabilities)
}
