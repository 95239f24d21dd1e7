// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  advanceJoinState,
  hasJoined,
  hasNameConflict,
  INITIAL_JOIN_STATE,
  type JoinEffect,
  type JoinEvent,
  type JoinState,
} from './join-fsm.ts'

const JOINING = INITIAL_JOIN_STATE
const JOIN_BLOCKED: JoinState = { phase: 'joinBlocked', isLeaving: false }
const JOINED: JoinState = { phase: 'joined', isLeaving: false }
const NAME_CONFLICT: JoinState = { phase: 'nameConflict', isLeaving: false }
const NAME_FREE: JoinEvent = { type: 'attemptEnded', isNameTaken: false }
const NAME_TAKEN: JoinEvent = { type: 'attemptEnded', isNameTaken: true }
const COMPLETED: JoinEvent = { type: 'joinCompleted' }
const CONFLICT: JoinEvent = { type: 'conflictDetected' }
const LEAVE: JoinEvent = { type: 'leave' }

const markLeaving = (state: JoinState): JoinState => ({ ...state, isLeaving: true })

type Case = Readonly<{ title: string; from: JoinState; event: JoinEvent; to: JoinState; effect?: JoinEffect }>

const CASES: readonly Case[] = [
  { title: 'does not retry when the node name is free', from: JOINING, event: NAME_FREE, to: JOINING },
  { title: 'completes the first join', from: JOINING, event: COMPLETED, to: JOINED },
  {
    title: 'blocks the first join when the node name is taken',
    from: JOINING,
    event: NAME_TAKEN,
    to: JOIN_BLOCKED,
    effect: 'retry',
  },
  {
    title: 'retries the first join while the node name stays taken',
    from: JOIN_BLOCKED,
    event: NAME_TAKEN,
    to: JOIN_BLOCKED,
    effect: 'retry',
  },
  {
    title: 'unblocks the first join when the node name becomes free',
    from: JOIN_BLOCKED,
    event: NAME_FREE,
    to: JOINING,
  },
  {
    title: 'leaves a name conflict during the first join to the running attempt',
    from: JOINING,
    event: CONFLICT,
    to: JOINING,
  },
  {
    title: 'ignores a repeated name conflict while the first join is blocked',
    from: JOIN_BLOCKED,
    event: CONFLICT,
    to: JOIN_BLOCKED,
  },
  {
    title: 'withdraws on a name conflict after the join',
    from: JOINED,
    event: CONFLICT,
    to: NAME_CONFLICT,
    effect: 'withdraw',
  },
  { title: 'withdraws only once per name conflict', from: NAME_CONFLICT, event: CONFLICT, to: NAME_CONFLICT },
  {
    title: 'retries the rejoin while the node name stays taken',
    from: NAME_CONFLICT,
    event: NAME_TAKEN,
    to: NAME_CONFLICT,
    effect: 'retry',
  },
  { title: 'rejoins when the node name becomes free', from: NAME_CONFLICT, event: NAME_FREE, to: JOINED },
  { title: 'begins to leave during the first join', from: JOINING, event: LEAVE, to: markLeaving(JOINING) },
  { title: 'begins to leave after the join', from: JOINED, event: LEAVE, to: markLeaving(JOINED) },
  {
    title: 'remembers a name conflict when it begins to leave',
    from: NAME_CONFLICT,
    event: LEAVE,
    to: markLeaving(NAME_CONFLICT),
  },
  {
    title: 'does not retry the first join while leaving',
    from: markLeaving(JOINING),
    event: NAME_TAKEN,
    to: markLeaving(JOIN_BLOCKED),
  },
  {
    title: 'does not retry a rejoin while leaving',
    from: markLeaving(NAME_CONFLICT),
    event: NAME_TAKEN,
    to: markLeaving(NAME_CONFLICT),
  },
  {
    title: 'keeps the name conflict when shutdown ends a blocked join',
    from: markLeaving(JOIN_BLOCKED),
    event: COMPLETED,
    to: markLeaving(NAME_CONFLICT),
  },
  {
    title: 'withdraws on a name conflict while leaving',
    from: markLeaving(JOINED),
    event: CONFLICT,
    to: markLeaving(NAME_CONFLICT),
    effect: 'withdraw',
  },
]

for (const { title, from, event, to, effect = null } of CASES) {
  test(`the state machine for joining the memberlist (advanceJoinState) ${title}`, () => {
    assert.deepEqual(advanceJoinState(from, event), { state: to, effect })
  })
}

const PHASES = [
  { state: JOINING, isJoined: false, isInConflict: false },
  { state: JOIN_BLOCKED, isJoined: false, isInConflict: true },
  { state: JOINED, isJoined: true, isInConflict: false },
  { state: NAME_CONFLICT, isJoined: true, isInConflict: true },
]

for (const { state, isJoined, isInConflict } of PHASES) {
  test(`in the memberlist join phase ${state.phase}, hasJoined is ${isJoined} and hasNameConflict is ${isInConflict}`, () => {
    assert.equal(hasJoined(state), isJoined)
    assert.equal(hasNameConflict(state), isInConflict)
  })
}
