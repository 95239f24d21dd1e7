// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  createLeaderElectionState,
  holdsLease,
  type LeaderElectionEvent,
  type LeaderElectionState,
  stepLeaderElection,
} from './leader-election-fsm.ts'

const RENEW_DEADLINE_MS = 3000
const TIMING = { leaseDurationMs: 4000, renewDeadlineMs: RENEW_DEADLINE_MS, retryPeriodMs: 1000 }

const buildLease = (holder: string, resourceVersion: string) => ({
  holder,
  durationMs: TIMING.leaseDurationMs,
  transitions: 0,
  acquireTime: '',
  resourceVersion,
})
const fresh = createLeaderElectionState({ identity: 'me', pod: '' }, TIMING)
const restarted = createLeaderElectionState({ identity: 'pod-1_second', pod: 'pod-1_' }, TIMING)
const waiting: LeaderElectionState = { ...fresh, record: buildLease('you', '5'), attemptAtMs: 4000 }
const acquiring: LeaderElectionState = { ...waiting, writing: true, attemptAtMs: Number.POSITIVE_INFINITY }
const leading: LeaderElectionState = {
  ...fresh,
  role: 'leader',
  record: buildLease('me', '7'),
  attemptAtMs: 1000,
  renewDeadlineMs: RENEW_DEADLINE_MS,
}
const renewing: LeaderElectionState = { ...leading, writing: true, attemptAtMs: Number.POSITIVE_INFINITY }
const buildWrittenEvent = (resourceVersion: string, sentMs: number, atMs: number): LeaderElectionEvent => {
  return { type: 'written', record: buildLease('me', resourceVersion), sentMs, atMs }
}

/**
 * A test case: `actions` lists the expected actions other than `wake`, and `wakeMs` is the expected time of the timer.
 */
type TransitionCase = Readonly<{
  name: string
  before: LeaderElectionState
  event: LeaderElectionEvent
  expected: string
  wakeMs: number | null
}>
const NEVER = Number.POSITIVE_INFINITY
const TRANSITION_CASES: readonly TransitionCase[] = [
  {
    name: 'a follower acquires a Lease that does not exist',
    before: fresh,
    event: { type: 'observed', record: null, atMs: 3 },
    expected: 'acquireOrRenew',
    wakeMs: NEVER,
  },
  {
    name: 'a follower acquires a released Lease',
    before: fresh,
    event: { type: 'observed', record: buildLease('', '5'), atMs: 3 },
    expected: 'acquireOrRenew',
    wakeMs: NEVER,
  },
  {
    name: 'a follower waits one lease duration after observing a held Lease',
    before: fresh,
    event: { type: 'observed', record: buildLease('you', '5'), atMs: 3 },
    expected: '',
    wakeMs: 4003,
  },
  {
    name: 'a restarted process immediately acquires the Lease of its predecessor in the same Pod',
    before: restarted,
    event: { type: 'observed', record: buildLease('pod-1_first', '5'), atMs: 3 },
    expected: 'acquireOrRenew',
    wakeMs: NEVER,
  },
  {
    name: 'a follower waits for a holder whose Pod name merely starts with its own',
    before: restarted,
    event: { type: 'observed', record: buildLease('pod-12_first', '5'), atMs: 3 },
    expected: '',
    wakeMs: 4003,
  },
  {
    name: 'a follower that does not know its Pod waits for a similarly named holder',
    before: fresh,
    event: { type: 'observed', record: buildLease('me-before', '5'), atMs: 3 },
    expected: '',
    wakeMs: 4003,
  },
  {
    name: "an observed renewal restarts the follower's wait",
    before: waiting,
    event: { type: 'observed', record: buildLease('you', '6'), atMs: 2500 },
    expected: '',
    wakeMs: 6500,
  },
  {
    name: 'a duplicate observation does not restart the wait',
    before: waiting,
    event: { type: 'observed', record: buildLease('you', '5'), atMs: 2500 },
    expected: '',
    wakeMs: 4000,
  },
  {
    name: 'an older resourceVersion is ignored',
    before: waiting,
    event: { type: 'observed', record: buildLease('them', '4'), atMs: 2500 },
    expected: '',
    wakeMs: 4000,
  },
  {
    name: 'a waiting follower acquires the Lease when it is released',
    before: waiting,
    event: { type: 'observed', record: buildLease('', '6'), atMs: 2500 },
    expected: 'acquireOrRenew',
    wakeMs: NEVER,
  },
  {
    name: 'a waiting follower acquires the Lease when it is deleted',
    before: waiting,
    event: { type: 'observed', record: null, atMs: 2500 },
    expected: 'acquireOrRenew',
    wakeMs: NEVER,
  },
  {
    name: 'a follower does not acquire the Lease before it expires',
    before: waiting,
    event: { type: 'timer', atMs: 3999 },
    expected: '',
    wakeMs: 4000,
  },
  {
    name: 'a follower acquires the Lease when it expires',
    before: waiting,
    event: { type: 'timer', atMs: 4000 },
    expected: 'acquireOrRenew',
    wakeMs: NEVER,
  },
  {
    name: 'a follower leads once its write succeeds',
    before: acquiring,
    event: buildWrittenEvent('8', 4000, 4005),
    expected: 'lead',
    wakeMs: 5000,
  },
  {
    name: 'a follower does not lead if the response arrives after the renew deadline',
    before: acquiring,
    event: buildWrittenEvent('8', 4000, 7000),
    expected: '',
    wakeMs: 7000,
  },
  {
    name: 'a follower re-reads the Lease after a write conflict',
    before: acquiring,
    event: { type: 'writeConflict', atMs: 4005 },
    expected: 'read',
    wakeMs: NEVER,
  },
  {
    name: 'a follower retries after a failed write',
    before: acquiring,
    event: { type: 'failed', atMs: 5500 },
    expected: '',
    wakeMs: 6500,
  },
  {
    name: 'a follower renews a Lease that names it because of an unacknowledged write',
    before: fresh,
    event: { type: 'observed', record: buildLease('me', '9'), atMs: 3 },
    expected: 'acquireOrRenew',
    wakeMs: NEVER,
  },
  {
    name: 'a follower retries later after a failed read',
    before: { ...fresh, attemptAtMs: 3 },
    event: { type: 'readFailed', atMs: 3 },
    expected: '',
    wakeMs: 2003,
  },
  {
    name: 'a follower reads the Lease first if its state is unknown when the timer fires',
    before: { ...fresh, attemptAtMs: 3 },
    event: { type: 'timer', atMs: 3 },
    expected: 'read',
    wakeMs: 2003,
  },
  {
    name: 'the leader renews when the renew interval has elapsed',
    before: leading,
    event: { type: 'timer', atMs: 1000 },
    expected: 'acquireOrRenew',
    wakeMs: RENEW_DEADLINE_MS,
  },
  {
    name: 'the leader schedules the next renewal after a successful one',
    before: renewing,
    event: buildWrittenEvent('8', 1000, 1010),
    expected: '',
    wakeMs: 2000,
  },
  {
    name: 'the leader retries a failed renewal after 200 ms',
    before: renewing,
    event: { type: 'failed', atMs: 2500 },
    expected: '',
    wakeMs: 2700,
  },
  {
    name: 'the leader honors Retry-After on a failed renewal',
    before: renewing,
    event: { type: 'failed', atMs: 1100, retryAfterMs: 1000 },
    expected: '',
    wakeMs: 2100,
  },
  {
    name: 'the leader steps down when a renewal fails at the renew deadline',
    before: renewing,
    event: { type: 'failed', atMs: RENEW_DEADLINE_MS },
    expected: 'follow',
    wakeMs: 4000,
  },
  {
    name: 'the leader steps down at the renew deadline while a renewal is in flight',
    before: renewing,
    event: { type: 'timer', atMs: RENEW_DEADLINE_MS },
    expected: 'follow',
    wakeMs: NEVER,
  },
  {
    name: 'the leader re-reads the Lease when an unacknowledged renewal causes a conflict',
    before: renewing,
    event: { type: 'writeConflict', atMs: 2700 },
    expected: 'read',
    wakeMs: RENEW_DEADLINE_MS,
  },
  {
    name: 'the leader renews when the re-read Lease still names it',
    before: { ...leading, record: undefined },
    event: { type: 'observed', record: buildLease('me', '8'), atMs: 2710 },
    expected: 'acquireOrRenew',
    wakeMs: RENEW_DEADLINE_MS,
  },
  {
    name: 'the leader retries after 200 ms when re-reading the Lease fails',
    before: { ...leading, record: undefined },
    event: { type: 'readFailed', atMs: 2710 },
    expected: '',
    wakeMs: 2910,
  },
  {
    name: 'the leader steps down and re-reads the Lease after a long suspension',
    before: leading,
    event: { type: 'timer', atMs: 60_000 },
    expected: 'follow read',
    wakeMs: 62_000,
  },
  {
    name: 'the leader steps down when another replica holds the Lease',
    before: { ...renewing, writing: false },
    event: { type: 'observed', record: buildLease('you', '9'), atMs: 2500 },
    expected: 'follow',
    wakeMs: 6500,
  },
  {
    name: 'the leader steps down and reacquires the Lease when it is deleted',
    before: leading,
    event: { type: 'observed', record: null, atMs: 900 },
    expected: 'follow acquireOrRenew',
    wakeMs: NEVER,
  },
  {
    name: 'the leader ignores the watch event for its own renewal',
    before: leading,
    event: { type: 'observed', record: buildLease('me', '7'), atMs: 900 },
    expected: '',
    wakeMs: 1000,
  },
  {
    name: 'a stopping leader releases the Lease',
    before: leading,
    event: { type: 'stop', atMs: 900 },
    expected: 'follow release stopped',
    wakeMs: null,
  },
  {
    name: 'a stopping follower does not write',
    before: waiting,
    event: { type: 'stop', atMs: 900 },
    expected: 'stopped',
    wakeMs: null,
  },
  {
    name: 'a stopping leader waits for an in-flight renewal',
    before: renewing,
    event: { type: 'stop', atMs: 1001 },
    expected: '',
    wakeMs: RENEW_DEADLINE_MS,
  },
  {
    name: 'a stopping leader releases the Lease after the in-flight renewal succeeds',
    before: { ...renewing, stopping: true },
    event: buildWrittenEvent('8', 1000, 1010),
    expected: 'follow release stopped',
    wakeMs: null,
  },
  {
    name: 'a stopping leader releases the Lease after the in-flight renewal fails',
    before: { ...renewing, stopping: true },
    event: { type: 'failed', atMs: 1010 },
    expected: 'follow release stopped',
    wakeMs: null,
  },
  {
    name: 'a stopped replica ignores events',
    before: { ...leading, role: 'stopped' },
    event: { type: 'timer', atMs: 3 },
    expected: '',
    wakeMs: null,
  },
]
for (const { name, before, event, expected, wakeMs } of TRANSITION_CASES) {
  test(`the state machine for Lease-based leader election makes the expected transition: ${name}`, () => {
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

test("the time until which the leader Lease counts as held follows the holder's last renewal or release, not failed acquisitions", () => {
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
