// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  createLeaseState,
  holdsLease,
  LEASE_DURATION_MS,
  type LeaseEvent,
  type LeaseState,
  RENEW_DEADLINE_MS,
  stepLeaderElection,
} from './leader-election-fsm.ts'

const buildLease = (holder: string, resourceVersion: string) => ({
  holder,
  durationMs: LEASE_DURATION_MS,
  transitions: 0,
  acquireTime: '',
  resourceVersion,
})
const fresh = createLeaseState({ identity: 'me', pod: '' })
const restarted = createLeaseState({ identity: 'pod-1_second', pod: 'pod-1_' })
const waiting: LeaseState = { ...fresh, record: buildLease('you', '5'), attemptAtMs: 4000 }
const acquiring: LeaseState = { ...waiting, writing: true, attemptAtMs: Number.POSITIVE_INFINITY }
const leading: LeaseState = {
  ...fresh,
  role: 'leader',
  record: buildLease('me', '7'),
  attemptAtMs: 1000,
  renewDeadlineMs: RENEW_DEADLINE_MS,
}
const renewing: LeaseState = { ...leading, writing: true, attemptAtMs: Number.POSITIVE_INFINITY }
const buildWrittenEvent = (resourceVersion: string, sentMs: number, atMs: number): LeaseEvent => {
  return { type: 'written', record: buildLease('me', resourceVersion), sentMs, atMs }
}

/**
 * A test case: `actions` lists the expected actions other than `wake`, and `wakeMs` is the expected time of the timer.
 */
type TransitionCase = [name: string, before: LeaseState, event: LeaseEvent, actions: string, wakeMs: number | null]
const NEVER = Number.POSITIVE_INFINITY
const TRANSITION_CASES: readonly TransitionCase[] = [
  [
    'a follower acquires a Lease that does not exist',
    fresh,
    { type: 'observed', record: null, atMs: 3 },
    'acquireOrRenew',
    NEVER,
  ],
  [
    'a follower acquires a released Lease',
    fresh,
    { type: 'observed', record: buildLease('', '5'), atMs: 3 },
    'acquireOrRenew',
    NEVER,
  ],
  [
    'a follower waits one lease duration after observing a held Lease',
    fresh,
    { type: 'observed', record: buildLease('you', '5'), atMs: 3 },
    '',
    4003,
  ],
  [
    'a restarted process immediately acquires the Lease of its predecessor in the same Pod',
    restarted,
    { type: 'observed', record: buildLease('pod-1_first', '5'), atMs: 3 },
    'acquireOrRenew',
    NEVER,
  ],
  [
    'a follower waits for a holder whose Pod name merely starts with its own',
    restarted,
    { type: 'observed', record: buildLease('pod-12_first', '5'), atMs: 3 },
    '',
    4003,
  ],
  [
    'a follower that does not know its Pod waits for a similarly named holder',
    fresh,
    { type: 'observed', record: buildLease('me-before', '5'), atMs: 3 },
    '',
    4003,
  ],
  [
    "an observed renewal restarts the follower's wait",
    waiting,
    { type: 'observed', record: buildLease('you', '6'), atMs: 2500 },
    '',
    6500,
  ],
  [
    'a duplicate observation does not restart the wait',
    waiting,
    { type: 'observed', record: buildLease('you', '5'), atMs: 2500 },
    '',
    4000,
  ],
  [
    'an older resourceVersion is ignored',
    waiting,
    { type: 'observed', record: buildLease('them', '4'), atMs: 2500 },
    '',
    4000,
  ],
  [
    'a waiting follower acquires the Lease when it is released',
    waiting,
    { type: 'observed', record: buildLease('', '6'), atMs: 2500 },
    'acquireOrRenew',
    NEVER,
  ],
  [
    'a waiting follower acquires the Lease when it is deleted',
    waiting,
    { type: 'observed', record: null, atMs: 2500 },
    'acquireOrRenew',
    NEVER,
  ],
  ['a follower does not acquire the Lease before it expires', waiting, { type: 'timer', atMs: 3999 }, '', 4000],
  ['a follower acquires the Lease when it expires', waiting, { type: 'timer', atMs: 4000 }, 'acquireOrRenew', NEVER],
  ['a follower leads once its write succeeds', acquiring, buildWrittenEvent('8', 4000, 4005), 'lead', 5000],
  [
    'a follower does not lead if the response arrives after the renew deadline',
    acquiring,
    buildWrittenEvent('8', 4000, 7000),
    '',
    7000,
  ],
  [
    'a follower re-reads the Lease after a write conflict',
    acquiring,
    { type: 'writeConflict', atMs: 4005 },
    'read',
    NEVER,
  ],
  ['a follower retries after a failed write', acquiring, { type: 'failed', atMs: 5500 }, '', 6500],
  [
    'a follower renews a Lease that names it because of an unacknowledged write',
    fresh,
    { type: 'observed', record: buildLease('me', '9'), atMs: 3 },
    'acquireOrRenew',
    NEVER,
  ],
  [
    'a follower retries later after a failed read',
    { ...fresh, attemptAtMs: 3 },
    { type: 'readFailed', atMs: 3 },
    '',
    2003,
  ],
  [
    'a follower reads the Lease first if its state is unknown when the timer fires',
    { ...fresh, attemptAtMs: 3 },
    { type: 'timer', atMs: 3 },
    'read',
    2003,
  ],
  [
    'the leader renews when the renew interval has elapsed',
    leading,
    { type: 'timer', atMs: 1000 },
    'acquireOrRenew',
    RENEW_DEADLINE_MS,
  ],
  [
    'the leader schedules the next renewal after a successful one',
    renewing,
    buildWrittenEvent('8', 1000, 1010),
    '',
    2000,
  ],
  ['the leader retries a failed renewal after 200 ms', renewing, { type: 'failed', atMs: 2500 }, '', 2700],
  [
    'the leader honors Retry-After on a failed renewal',
    renewing,
    { type: 'failed', atMs: 1100, retryAfterMs: 1000 },
    '',
    2100,
  ],
  [
    'the leader steps down when a renewal fails at the renew deadline',
    renewing,
    { type: 'failed', atMs: RENEW_DEADLINE_MS },
    'follow',
    4000,
  ],
  [
    'the leader steps down at the renew deadline while a renewal is in flight',
    renewing,
    { type: 'timer', atMs: RENEW_DEADLINE_MS },
    'follow',
    NEVER,
  ],
  [
    'the leader re-reads the Lease when an unacknowledged renewal causes a conflict',
    renewing,
    { type: 'writeConflict', atMs: 2700 },
    'read',
    RENEW_DEADLINE_MS,
  ],
  [
    'the leader renews when the re-read Lease still names it',
    { ...leading, record: undefined },
    { type: 'observed', record: buildLease('me', '8'), atMs: 2710 },
    'acquireOrRenew',
    RENEW_DEADLINE_MS,
  ],
  [
    'the leader retries after 200 ms when re-reading the Lease fails',
    { ...leading, record: undefined },
    { type: 'readFailed', atMs: 2710 },
    '',
    2910,
  ],
  [
    'the leader steps down and re-reads the Lease after a long suspension',
    leading,
    { type: 'timer', atMs: 60_000 },
    'follow read',
    62_000,
  ],
  [
    'the leader steps down when another replica holds the Lease',
    { ...renewing, writing: false },
    { type: 'observed', record: buildLease('you', '9'), atMs: 2500 },
    'follow',
    6500,
  ],
  [
    'the leader steps down and reacquires the Lease when it is deleted',
    leading,
    { type: 'observed', record: null, atMs: 900 },
    'follow acquireOrRenew',
    NEVER,
  ],
  [
    'the leader ignores the watch event for its own renewal',
    leading,
    { type: 'observed', record: buildLease('me', '7'), atMs: 900 },
    '',
    1000,
  ],
  ['a stopping leader releases the Lease', leading, { type: 'stop', atMs: 900 }, 'follow release stopped', null],
  ['a stopping follower does not write', waiting, { type: 'stop', atMs: 900 }, 'stopped', null],
  ['a stopping leader waits for an in-flight renewal', renewing, { type: 'stop', atMs: 1001 }, '', RENEW_DEADLINE_MS],
  [
    'a stopping leader releases the Lease after the in-flight renewal succeeds',
    { ...renewing, stopping: true },
    buildWrittenEvent('8', 1000, 1010),
    'follow release stopped',
    null,
  ],
  [
    'a stopping leader releases the Lease after the in-flight renewal fails',
    { ...renewing, stopping: true },
    { type: 'failed', atMs: 1010 },
    'follow release stopped',
    null,
  ],
  ['a stopped replica ignores events', { ...leading, role: 'stopped' }, { type: 'timer', atMs: 3 }, '', null],
]
for (const [name, before, event, expected, wakeMs] of TRANSITION_CASES) {
  test(`leader election state machine: ${name}`, () => {
    const [, actions] = stepLeaderElection(before, event)
    const actionTypes = actions.flatMap(({ type }) => (type === 'wake' ? [] : [type]))
    assert.equal(actionTypes.join(' '), expected)
    const wake = actions.find((action) => action.type === 'wake')
    assert.equal(wake?.atMs ?? null, wakeMs)
  })
}

test('holdsLease is true only for a leader strictly before the renew deadline', () => {
  assert.deepEqual(
    [RENEW_DEADLINE_MS - 1, RENEW_DEADLINE_MS].map((atMs) => holdsLease(leading, atMs)),
    [true, false],
  )
  assert.equal(holdsLease({ ...leading, role: 'follower' }, 0), false)
})

test("heldUntilMs follows the holder's last observed renewal or release and is not extended by failed acquisitions", () => {
  const [held] = stepLeaderElection(fresh, { type: 'observed', record: buildLease('you', '5'), atMs: 3 })
  const [failed] = stepLeaderElection(stepLeaderElection(held, { type: 'timer', atMs: 4003 })[0], {
    type: 'failed',
    atMs: 5500,
  })
  const [released] = stepLeaderElection(held, { type: 'observed', record: buildLease('', '6'), atMs: 10 })
  assert.deepEqual(
    [held, failed, released].map(({ heldUntilMs }) => heldUntilMs),
    [4003, 4003, 10],
  )
})
