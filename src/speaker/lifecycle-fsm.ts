// SPDX-License-Identifier: Apache-2.0
/**
 * The speaker's lifecycle as a pure state machine. reconciler.ts supplies the events and runs the effects.
 *
 *   phase:     syncing ── synced ──► joining ── joined ──► running        (stop leads from each to stopping)
 *
 *   recovery:  none ── paused ──► resyncing ── resynced ──► replanning ── planned ──► none
 *
 * The process can be paused (SIGSTOP, a frozen VM) in any phase, so recovery advances independently of the phase.
 * While running, each protocol starts announcing once, after the first complete plan with a valid configuration.
 */
import type { AnnounceProtocol } from './announce-decision-log.ts'

export type LifecycleState = Readonly<{
  /** `syncing` waits for the initial list of objects, and `joining` for the memberlist. */
  phase: 'syncing' | 'joining' | 'running' | 'stopping'
  /** Progress after a pause, during which other nodes may have taken over this node's addresses. */
  recovery: 'none' | 'resyncing' | 'replanning'
  /** Counts the pauses, so that a resync that began before the latest pause can be ignored. */
  pauseCount: number
  /** The protocols that have not started announcing yet. */
  pendingProtocols: readonly AnnounceProtocol[]
}>

/** Reports that every Service is planned and that the readiness gate is open. */
type PlannedEvent = Readonly<{
  type: 'planned'
  /** The pending protocols that have a valid configuration. */
  configuredProtocols: readonly AnnounceProtocol[]
  /** Whether the ARP/NDP responder is suspended because the speaker process was paused. */
  isResponderSuspended: boolean
}>

export type LifecycleEvent =
  | Readonly<{ type: 'synced' | 'joined' | 'paused' | 'stop' }>
  /** Objects and members are current again. `pauseCount` is the state's value from when the resync began. */
  | Readonly<{ type: 'resynced'; pauseCount: number }>
  | PlannedEvent

export type LifecycleEffect = 'replanAll' | 'resumeResponder' | 'startBgp' | 'startLayer2'

/** The next state of the speaker's lifecycle state machine, and the effects that the caller must run in order. */
export type LifecycleTransition = Readonly<{ state: LifecycleState; effects: readonly LifecycleEffect[] }>

export const INITIAL_LIFECYCLE: LifecycleState = {
  phase: 'syncing',
  recovery: 'none',
  pauseCount: 0,
  pendingProtocols: ['bgp', 'layer2'],
}

const START_EFFECTS = { bgp: 'startBgp', layer2: 'startLayer2' } as const

/**
 * Applies an event to the speaker's lifecycle state machine. An event that does not apply leaves the state unchanged.
 */
export function advanceLifecycle(state: LifecycleState, event: LifecycleEvent): LifecycleTransition {
  const unchanged = { state, effects: [] }
  if (state.phase === 'stopping') return unchanged

  switch (event.type) {
    case 'synced':
      return state.phase === 'syncing' ? { state: { ...state, phase: 'joining' }, effects: [] } : unchanged
    case 'joined':
      return state.phase === 'joining' ? { state: { ...state, phase: 'running' }, effects: [] } : unchanged
    case 'stop':
      return { state: { ...state, phase: 'stopping' }, effects: [] }
    case 'paused':
      return { state: { ...state, recovery: 'resyncing', pauseCount: state.pauseCount + 1 }, effects: [] }
    case 'resynced':
      if (state.recovery !== 'resyncing' || event.pauseCount !== state.pauseCount) return unchanged
      return { state: { ...state, recovery: 'replanning' }, effects: ['replanAll'] }
    case 'planned':
      return completePlan(state, event)
  }
}

/**
 * Handles the end of a complete plan. Ends a recovery that was waiting for this plan, and starts the pending protocols
 * that are ready.
 *
 * A protocol without a valid configuration must not start. Peer speakers may still run an earlier, valid configuration.
 * They would hand addresses to this node, which cannot announce them.
 */
function completePlan(state: LifecycleState, event: PlannedEvent): LifecycleTransition {
  const isResuming = state.recovery === 'replanning'
  const canReply = isResuming || !event.isResponderSuspended
  const canStart = (protocol: AnnounceProtocol) => {
    if (state.phase !== 'running' || !event.configuredProtocols.includes(protocol)) return false
    return protocol !== 'layer2' || canReply
  }

  const starts = state.pendingProtocols.filter(canStart).map((protocol) => START_EFFECTS[protocol])
  const pendingProtocols = state.pendingProtocols.filter((protocol) => !canStart(protocol))

  if (!isResuming) return { state: { ...state, pendingProtocols }, effects: starts }
  return { state: { ...state, pendingProtocols, recovery: 'none' }, effects: ['resumeResponder', ...starts] }
}
