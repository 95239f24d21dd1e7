// SPDX-License-Identifier: Apache-2.0
/**
 * State machine for the link that carries the memberlist. A node without carrier receives nothing from its peers, which
 * is no evidence that they have failed. It therefore suspends failure detection, and announces on that link again only
 * after it has rejoined.
 *
 *   connected ── carrier lost ──► noCarrier ── carrier back ──► rejoining ── a peer replies ──► connected
 *                                                                   └── timeout ──► isolated ── a peer is alive ──►
 *                                                                   connected
 *
 * Every phase leads to `noCarrier` when the carrier is lost. memberlist-link-monitor.ts supplies the events and runs the effects.
 */
import type { CarrierLossRestrictions } from '../../plan/planner-input.ts'

/**
 * How long a node tries to rejoin the memberlist after a link outage before it concludes that it is the last survivor.
 */
export const REJOIN_TIMEOUT_MS = 10_000

type Outage = Readonly<{
  startMs: number
  peers: CarrierLossRestrictions['peers']
  /** Whether peers were alive, or may have been, when the carrier was lost. */
  hadPeers: boolean
  /** The other interfaces that have kept their carrier throughout. A VLAN on the same NIC has not. */
  intactLinks: readonly string[]
  /** The other interfaces whose carrier has returned while the memberlist's link had none. */
  restoredLinks: readonly string[]
  /** Whether routes wait for the rejoin. A BGP session that survives keeps them, since a withdrawal would rehash ECMP. */
  withholdsRoutes: boolean
}>

export type LinkState =
  | Readonly<{ phase: 'connected' }>
  | Readonly<{ phase: 'isolated' }>
  | (Readonly<{ phase: 'noCarrier' | 'rejoining' }> & Outage)

/**
 * The state of the node's connectivity after a change of its interfaces or the memberlist. `otherLinks` lists the
 * interfaces other than the memberlist's that have a carrier.
 */
export type LinkObservation = Readonly<{
  type: 'observed'
  nowMs: number
  hasCarrier: boolean
  otherLinks: readonly string[]
  /** Whether the speaker's first join is over. Until then it does not know its peers. */
  hasJoined: boolean
  hasLivePeer: boolean
  /** Whether the node has BGP peers but no established session with any of them. */
  lacksBgpSession: boolean
}>

/**
 * An input of the state machine that handles outages of the memberlist's network link. `takeover` means that a peer
 * speaker announces an address that this node also announces.
 */
export type LinkEvent = LinkObservation | Readonly<{ type: 'takeover' | 'rejoined' | 'rejoinTimedOut' }>

export const CONNECTED_LINK_STATE: LinkState = { phase: 'connected' }

/**
 * Returns the state of the memberlist's link after an event. An event that does not apply to the current phase returns
 * `state` itself.
 */
export function advanceMemberlistLinkState(state: LinkState, event: LinkEvent): LinkState {
  switch (state.phase) {
    case 'connected':
      if (event.type !== 'observed' || event.hasCarrier) return state
      return beginOutage(event, event.hasJoined ? 'listed' : 'announcing')
    case 'isolated':
      if (event.type !== 'observed') return state
      if (!event.hasCarrier) return beginOutage(event, 'unreachable')
      return event.hasLivePeer ? CONNECTED_LINK_STATE : state
    case 'noCarrier':
    case 'rejoining':
      if (event.type === 'observed') return observeOutage(state, event)
      if (event.type === 'takeover') return { ...state, peers: 'announcing', hadPeers: true }
      if (state.phase === 'noCarrier') return state
      if (event.type === 'rejoinTimedOut') return state.hadPeers ? { phase: 'isolated' } : CONNECTED_LINK_STATE
      return event.type === 'rejoined' ? CONNECTED_LINK_STATE : state
  }
}

/**
 * Returns whether the detection of failed speakers is suspended in the given state of the memberlist's link. It is
 * suspended when the local link may be the reason why peers are unresponsive.
 */
export function isFailureDetectionSuspended({ phase }: LinkState): boolean {
  return phase === 'noCarrier' || phase === 'rejoining'
}

function beginOutage(observation: LinkObservation, peers: CarrierLossRestrictions['peers']): LinkState {
  return {
    phase: 'noCarrier',
    startMs: observation.nowMs,
    peers,
    hadPeers: observation.hasLivePeer || peers !== 'listed',
    intactLinks: observation.otherLinks,
    restoredLinks: [],
    withholdsRoutes: observation.lacksBgpSession,
  }
}

function observeOutage(outage: Outage, { hasCarrier, otherLinks, lacksBgpSession }: LinkObservation): LinkState {
  return {
    ...outage,
    phase: hasCarrier ? 'rejoining' : 'noCarrier',
    intactLinks: outage.intactLinks.filter((name) => otherLinks.includes(name)),
    restoredLinks: otherLinks.filter((name) =>
      hasCarrier ? outage.restoredLinks.includes(name) : !outage.intactLinks.includes(name),
    ),
    // A session that comes up without this carrier runs over another link. One that comes up with it has to wait.
    withholdsRoutes: lacksBgpSession || (hasCarrier && outage.withholdsRoutes),
  }
}
