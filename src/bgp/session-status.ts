// SPDX-License-Identifier: Apache-2.0
/** Builds the status of a BGP session, as shown by the admin API, the CLI and metrics. */
import type { SocketAddress } from '../net/socket-interfaces.ts'
import type { CapabilityName } from './capability-fallback.ts'
import { buildLocalOpen, listMissingCapabilityNames, listOmittedCapabilityNames } from './capability-negotiation.ts'
import type { AddressFamily, BgpMessage, OpenMessage } from './codec/message-types.ts'
import type { BgpFsmState, BgpState } from './fsm.ts'
import type { BgpTimerName } from './timers.ts'

export type BgpMessageCounts = Record<BgpMessage['type'], number>

/** Counters of a BGP session since its creation. They are never reset. */
export type BgpSessionCounts = Readonly<{
  sent: BgpMessageCounts
  received: BgpMessageCounts
  /** Number of times the session became Established. */
  ups: number
  /** Number of times an Established session ended. */
  downs: number
  /** Number of failed connection attempts. */
  failures: number
  /** Number of messages that could not be decoded. */
  malformed: number
  /** Number of UPDATEs with an error that does not reset the session (RFC 7606). */
  updateErrors: number
}>

/**
 * An error message and its time in milliseconds since the Unix epoch. `source` is the local address, if known.
 * `afterNotification` is set on a failed attempt if an earlier OPEN was rejected, or if the peer ended the last
 * established session with a NOTIFICATION. It holds the reason for that NOTIFICATION.
 */
export type TimestampedError = Readonly<{ reason: string; atMs: number; source?: string; afterNotification?: string }>

export type BgpSessionStatus = Readonly<{
  state: BgpState
  /** Time at which the current state was entered, in milliseconds since the Unix epoch. */
  sinceMs: number
  /** False if the session has not been started or has been stopped. */
  enabled: boolean
  /** Local socket address, or null if there is no connection or the address is unknown. */
  local: SocketAddress | null
  remote: SocketAddress | null
  /** True if the peer initiated the connection. */
  isAccepted: boolean
  /** The local OPEN as it was or will be sent. */
  sent: OpenMessage
  /** The peer's OPEN, or null until it arrives. */
  received: OpenMessage | null
  /** Capabilities omitted from `sent` because the peer did not accept an earlier OPEN. */
  omittedCapabilities: readonly CapabilityName[]
  /** Whether a closed connection led to the omission. Unlike a NOTIFICATION, it does not prove a rejection. */
  isOmittedAfterClose?: boolean
  /** Capabilities that the configuration requests but the session did not negotiate. */
  missingCapabilities: readonly CapabilityName[]
  peerAsn: number | null
  families: readonly AddressFamily[]
  /** Negotiated hold time and keepalive interval in milliseconds. 0 disables the respective timer. */
  holdMs: number | null
  keepaliveMs: number | null
  /** Remaining time in milliseconds of each running timer. */
  timersMs: Partial<Record<BgpTimerName, number>>
  /** Number of queued bytes that the peer has not accepted yet. */
  waitingBytes: number
  counters: BgpSessionCounts
  lastError: TimestampedError | null
  /** Reason why the last Established session ended. Later failed attempts do not overwrite it. */
  lastDown: TimestampedError | null
  /** Number of consecutive failed attempts. */
  attempts: number
  /** Number of consecutive short-lived sessions. */
  flaps: number
  /** Address families whose routes a restarting peer has not re-advertised yet (RFC 4724). */
  stale: readonly AddressFamily[]
}>

/** Fields of the BGP session status that do not come from the state machine. */
type RuntimeStatusFields = Pick<
  BgpSessionStatus,
  'sinceMs' | 'local' | 'remote' | 'timersMs' | 'waitingBytes' | 'counters' | 'lastError' | 'lastDown'
>

/** Returns a status snapshot of a BGP session. */
export function buildBgpSessionStatus(session: BgpFsmState, runtime: RuntimeStatusFields): BgpSessionStatus {
  const { config, state, enabled, primary, negotiated, attempts, flaps, stale } = session
  const sent = negotiated?.sent ?? buildLocalOpen(config, session)

  return {
    state,
    enabled,
    isAccepted: primary?.initiator === 'peer',
    sent,
    omittedCapabilities: listOmittedCapabilityNames(config, sent),
    isOmittedAfterClose: session.fallback.secondTry !== null,
    missingCapabilities: negotiated ? listMissingCapabilityNames(config, negotiated) : [],
    received: negotiated?.received ?? null,
    peerAsn: negotiated?.peerAsn ?? null,
    families: [...(negotiated?.codecOptions.families ?? [])],
    holdMs: negotiated?.holdMs ?? null,
    keepaliveMs: negotiated?.keepaliveMs ?? null,
    attempts,
    flaps,
    stale,
    ...runtime,
    counters: structuredClone(runtime.counters),
  }
}

/**
 * Returns a message that lists the capabilities omitted from the OPEN and those missing from the session, or an empty
 * string if there are none.
 */
export function describeMissingCapabilities({
  omittedCapabilities,
  isOmittedAfterClose,
  missingCapabilities,
}: Pick<BgpSessionStatus, 'omittedCapabilities' | 'isOmittedAfterClose' | 'missingCapabilities'>): string {
  const problems: string[] = []
  if (omittedCapabilities.length > 0) {
    const cause = isOmittedAfterClose ? 'closed an earlier connection' : 'rejected the OPEN message'
    problems.push(`the peer ${cause}, so the speaker no longer offers ${omittedCapabilities.join(', ')}`)
  }
  if (missingCapabilities.length > 0) {
    const remediation = 'enable the missing capabilities on the router, or change the BGPPeer'
    problems.push(`the session lacks ${missingCapabilities.join(', ')}, which the BGPPeer requests: ${remediation}`)
  }
  return problems.join('; ')
}

/**
 * Returns the `warning` log field for a BGP session that came up without a requested capability, and an empty object
 * otherwise.
 */
export function buildCapabilityWarning(session: BgpSessionStatus): Readonly<{ warning?: string }> {
  return session.missingCapabilities.length === 0 ? {} : { warning: describeMissingCapabilities(session) }
}
