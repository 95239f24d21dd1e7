// SPDX-License-Identifier: Apache-2.0
/**
 * Computes the transmit interval and detection time of a BFD session (RFC 5880 §6.8). All times are in microseconds.
 */
import type { BfdEchoConfig } from '../net/bfd-fast-path.ts'
import type { BfdStateVariables, BfdTimers } from './state-variables.ts'

/**
 * Minimum BFD transmit interval while a session is not Up, so that an absent peer causes little traffic (RFC 5880
 * §6.8.3).
 */
export const SLOW_TX_INTERVAL_US = 1_000_000

/**
 * Returns the timers to advertise in BFD control packets (RFC 5880 §6.8.3). The transmit interval is at least one
 * second while the session is not Up. The required receive interval is at least one second while the echo function is
 * active, because echo packets then detect the peer's failure. Echo does not change our transmit rate, because the peer
 * may depend on control packets to detect our failure.
 */
export function getAdvertisedTimers(session: BfdStateVariables): BfdTimers {
  const { desiredMinTxUs, requiredMinRxUs, detectMult } = session.timers
  return {
    desiredMinTxUs: session.state === 'Up' ? desiredMinTxUs : Math.max(SLOW_TX_INTERVAL_US, desiredMinTxUs),
    requiredMinRxUs: computeEchoTimers(session) ? Math.max(SLOW_TX_INTERVAL_US, requiredMinRxUs) : requiredMinRxUs,
    detectMult,
  }
}

/**
 * Returns whether the BFD session may send packets. A passive system sends nothing until it has received a packet from
 * the peer (RFC 5880 §6.1, §6.8.7).
 */
export function mayTransmit({ role, remoteId }: BfdStateVariables): boolean {
  return !role.passive || remoteId !== 0
}

/**
 * Returns the BFD transmit interval in microseconds before jitter: the larger of the local desired interval and the
 * peer's required interval (RFC 5880 §6.8.7). Returns 0 if no periodic packets are sent.
 */
export function computeTxIntervalUs(session: BfdStateVariables): number {
  const { remote, previousTimers } = session
  const doesPeerRefusePackets = remote?.requiredMinRxUs === 0
  if (doesPeerRefusePackets || isRemoteDemandActive(session) || !mayTransmit(session)) return 0

  const advertised = getAdvertisedTimers(session).desiredMinTxUs
  // RFC 5880 §6.8.3: slow down only after the peer has acknowledged the change.
  const desired = previousTimers ? Math.min(advertised, previousTimers.desiredMinTxUs) : advertised
  const remoteMinRxUs = remote?.requiredMinRxUs ?? 1 // RFC 5880 §6.8.1: the initial value is 1.
  return Math.max(desired, remoteMinRxUs)
}

/**
 * Returns whether the peer's Demand mode suppresses periodic packets, so that only Polls and responses to Polls are
 * sent (RFC 5880 §6.8.7).
 */
function isRemoteDemandActive({ state, remoteState, remote, polling }: BfdStateVariables): boolean {
  const areBothUp = state === 'Up' && remoteState === 'Up'
  return remote?.demand === true && areBothUp && !polling
}

/**
 * Returns the BFD detection time in microseconds: the peer's multiplier times the larger of its transmit interval and
 * the local required receive interval (RFC 5880 §6.8.4). Returns 0 if there is no deadline.
 */
export function computeDetectionTimeUs(session: BfdStateVariables): number {
  const { state, remote, previousTimers } = session
  if (!remote || state === 'AdminDown') return 0

  // RFC 5880 §6.8.3: expect a higher packet rate only after the peer has acknowledged the change.
  const required = Math.max(getAdvertisedTimers(session).requiredMinRxUs, previousTimers?.requiredMinRxUs ?? 0)
  return remote.detectMult * Math.max(required, remote.desiredMinTxUs)
}

/**
 * Returns the interval and detection time of the BFD echo function, or null if it is inactive. Echo runs only while the
 * session is Up and the peer accepts it, and no faster than the peer allows (RFC 5880 §6.8.9). The local multiplier
 * sets the tolerated loss, which §6.8.5 leaves to the implementation.
 */
export function computeEchoTimers({
  state,
  remote,
  role,
  timers,
  echoUnsupported,
}: BfdStateVariables): BfdEchoConfig | null {
  const remoteMinEchoRxUs = remote?.requiredMinEchoRxUs ?? 0

  const isEchoConfigured = role.echoUs !== 0
  const doesPeerSupportEcho = remoteMinEchoRxUs !== 0 && !echoUnsupported
  if (state !== 'Up' || !isEchoConfigured || !doesPeerSupportEcho) return null

  const echoIntervalUs = Math.max(role.echoUs, remoteMinEchoRxUs)
  return { intervalUs: echoIntervalUs, detectUs: timers.detectMult * echoIntervalUs }
}
