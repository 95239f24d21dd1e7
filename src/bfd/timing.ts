// SPDX-License-Identifier: Apache-2.0
/** How fast a session sends, and how long it waits for the peer. All times are in microseconds. */
import type { BfdEcho } from '../lib/bfd-reflex.ts'
import type { BfdTimers, BfdVariables } from './state.ts'

/** §6.8.3: the shortest interval while not Up, so that an absent peer costs little. */
export const SLOW_US = 1_000_000

/**
 * The timers in our packets (§6.8.3). While not Up we send slowly. While our echoes run, the peer need not send faster
 * than that either, because the echoes detect its failure. We keep our own pace, because the peer may have only our
 * packets to detect our failure.
 */
export function announcedTimers(session: BfdVariables): BfdTimers {
  const { desiredMinTxUs, requiredMinRxUs, detectMult } = session.timers
  return {
    desiredMinTxUs: session.state === 'Up' ? desiredMinTxUs : Math.max(SLOW_US, desiredMinTxUs),
    requiredMinRxUs: echoOf(session) ? Math.max(SLOW_US, requiredMinRxUs) : requiredMinRxUs,
    detectMult,
  }
}

/** §6.1, §6.8.7: a passive side sends nothing until it has heard the peer. */
export function maySpeak({ role, remoteId }: BfdVariables): boolean {
  return !role.passive || remoteId !== 0
}

/** §6.8.7: the time between our packets, before jitter: the slower of what we want and the peer accepts. 0: none. */
export function intervalUs(session: BfdVariables): number {
  const { remote, earlier } = session
  if (remote?.requiredMinRxUs === 0 || isDemanded(session) || !maySpeak(session)) return 0
  const announced = announcedTimers(session).desiredMinTxUs
  // §6.8.3: we slow down only after the peer has agreed.
  const wanted = earlier ? Math.min(announced, earlier.desiredMinTxUs) : announced
  return Math.max(wanted, remote?.requiredMinRxUs ?? 1)
}

/** §6.8.7: a peer in demand mode wants no packets except answers to its polls, and our polls. */
function isDemanded({ state, remoteState, remote, polling }: BfdVariables): boolean {
  return remote?.demand === true && state === 'Up' && remoteState === 'Up' && !polling
}

/**
 * §6.8.4: how long the peer may be silent: its multiplier times the slower of its sending interval and the interval
 * that we accept. 0: there is no deadline.
 */
export function detectUs(session: BfdVariables): number {
  const { state, remote, earlier } = session
  if (!remote || state === 'AdminDown') return 0
  // §6.8.3: we expect more packets only after the peer has agreed.
  const required = Math.max(announcedTimers(session).requiredMinRxUs, earlier?.requiredMinRxUs ?? 0)
  return remote.detectMult * Math.max(required, remote.desiredMinTxUs)
}

/**
 * Our echoes (§6.8.9): only while Up, if the peer allows them, and no faster than it accepts. Our own multiplier says
 * how many may be lost (§6.8.5 leaves that to us). Null: none are sent.
 */
export function echoOf({ state, remote, role, timers, echoUseless }: BfdVariables): BfdEcho | null {
  const invited = remote?.requiredMinEchoRxUs ?? 0
  if (state !== 'Up' || role.echoUs === 0 || invited === 0 || echoUseless) return null
  const everyUs = Math.max(role.echoUs, invited)
  return { intervalUs: everyUs, detectUs: timers.detectMult * everyUs }
}
