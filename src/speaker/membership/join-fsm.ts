// SPDX-License-Identifier: Apache-2.0
/**
 * Joining the memberlist as a pure state machine. gossip-session.ts supplies the events and runs the effects.
 *
 *     joining ─────── joinCompleted ──────► joined
 *      │   ▲                                 │   ▲
 *   name   name                           name   name
 *   taken  free                           taken  free
 *      ▼   │                                 ▼   │
 *   joinBlocked                          nameConflict
 *
 * In `joinBlocked` and `nameConflict`, another machine uses this node's name, so the speaker stays out of the
 * memberlist and retries after a backoff. The two phases differ in what the planner gets. In `joinBlocked` it gets no
 * view. In `nameConflict` it gets a view without this node, which makes the speaker withdraw its addresses.
 *
 * Shutdown can begin in any phase. It keeps the phase, which decides whether a leave message may be sent.
 */

export type JoinState = Readonly<{
  phase: 'joining' | 'joinBlocked' | 'joined' | 'nameConflict'
  isLeaving: boolean
}>

export type JoinEvent =
  /** One attempt to join has ended, and the node name has been checked. */
  | Readonly<{ type: 'attemptEnded'; isNameTaken: boolean }>
  /** The first join is over, whether or not it found a peer. */
  | Readonly<{ type: 'joinCompleted' }>
  /** Another machine is confirmed to use this node's name. This can happen at any time. */
  | Readonly<{ type: 'conflictDetected' }>
  | Readonly<{ type: 'leave' }>

/**
 * An action that the state machine for joining the memberlist requests. `retry`: close the gossip session and join
 * again after a backoff. `withdraw`: stop announcing, then close the session and join again in the same way.
 */
export type JoinEffect = 'retry' | 'withdraw'

export type JoinTransition = Readonly<{ state: JoinState; effect: JoinEffect | null }>

export const INITIAL_JOIN_STATE: JoinState = { phase: 'joining', isLeaving: false }

/** Applies an event to the state of the memberlist join. An event that does not apply leaves the state unchanged. */
export function advanceJoinState(state: JoinState, event: JoinEvent): JoinTransition {
  const enter = (phase: JoinState['phase'], effect: JoinEffect | null = null) => ({
    state: { ...state, phase },
    effect,
  })

  switch (event.type) {
    case 'attemptEnded':
      if (!event.isNameTaken) return enter(hasJoined(state) ? 'joined' : 'joining')
      return enter(hasJoined(state) ? 'nameConflict' : 'joinBlocked', state.isLeaving ? null : 'retry')
    case 'joinCompleted':
      return enter(hasNameConflict(state) ? 'nameConflict' : 'joined')
    case 'conflictDetected':
      // In every other phase an attempt is in progress or scheduled, and it reports the conflict when it ends.
      return state.phase === 'joined' ? enter('nameConflict', 'withdraw') : { state, effect: null }
    case 'leave':
      return { state: { ...state, isLeaving: true }, effect: null }
  }
}

/** Returns whether the first memberlist join is over. Until then the members are unknown and nothing may be planned. */
export function hasJoined({ phase }: JoinState): boolean {
  return phase === 'joined' || phase === 'nameConflict'
}

/** Returns whether the speaker stays out of the memberlist because another machine uses its node name. */
export function hasNameConflict({ phase }: JoinState): boolean {
  return phase === 'joinBlocked' || phase === 'nameConflict'
}
