// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DURATION_MS, initialState, isSure, type LeaseEvent, type LeaseState, SURE_MS, step } from './lease-state.ts'

const lease = (holder: string, resourceVersion: string) => ({
  holder,
  durationMs: DURATION_MS,
  transitions: 0,
  acquireTime: '',
  resourceVersion,
})
const fresh = initialState({ identity: 'me', pod: '' })
const restarted = initialState({ identity: 'pod-1_second', pod: 'pod-1_' })
const waiting: LeaseState = { ...fresh, record: lease('you', '5'), attemptAtMs: 4000 }
const taking: LeaseState = { ...waiting, writing: true, attemptAtMs: Number.POSITIVE_INFINITY }
const leading: LeaseState = {
  ...fresh,
  role: 'leader',
  record: lease('me', '7'),
  attemptAtMs: 1000,
  sureUntilMs: SURE_MS,
}
const renewing: LeaseState = { ...leading, writing: true, attemptAtMs: Number.POSITIVE_INFINITY }
const written = (resourceVersion: string, sentMs: number, atMs: number): LeaseEvent => {
  return { type: 'written', record: lease('me', resourceVersion), sentMs, atMs }
}

/** The resulting actions, except for the timer, and the time of the timer. */
type Row = [name: string, before: LeaseState, event: LeaseEvent, actions: string, wakeMs: number | null]
const NEVER = Number.POSITIVE_INFINITY
const ROWS: readonly Row[] = [
  ['no Lease: take it', fresh, { type: 'seen', record: null, atMs: 3 }, 'take', NEVER],
  ['a released one: take it', fresh, { type: 'seen', record: lease('', '5'), atMs: 3 }, 'take', NEVER],
  ['held: wait its duration from now', fresh, { type: 'seen', record: lease('you', '5'), atMs: 3 }, '', 4003],
  [
    'held by us before our restart',
    restarted,
    { type: 'seen', record: lease('pod-1_first', '5'), atMs: 3 },
    'take',
    NEVER,
  ],
  ['held by a Pod like ours', restarted, { type: 'seen', record: lease('pod-12_first', '5'), atMs: 3 }, '', 4003],
  ['our Pod is not known', fresh, { type: 'seen', record: lease('me-before', '5'), atMs: 3 }, '', 4003],
  ['renewed: wait again', waiting, { type: 'seen', record: lease('you', '6'), atMs: 2500 }, '', 6500],
  ['the same news twice', waiting, { type: 'seen', record: lease('you', '5'), atMs: 2500 }, '', 4000],
  ['older news', waiting, { type: 'seen', record: lease('them', '4'), atMs: 2500 }, '', 4000],
  ['released while waiting', waiting, { type: 'seen', record: lease('', '6'), atMs: 2500 }, 'take', NEVER],
  ['deleted while waiting', waiting, { type: 'seen', record: null, atMs: 2500 }, 'take', NEVER],
  ['too early', waiting, { type: 'due', atMs: 3999 }, '', 4000],
  ['not renewed in time', waiting, { type: 'due', atMs: 4000 }, 'take', NEVER],
  ['taken', taking, written('8', 4000, 4005), 'lead', 5000],
  ['taken, but the answer came too late to rely on', taking, written('8', 4000, 7000), '', 7000],
  ['somebody was faster', taking, { type: 'outrun', atMs: 4005 }, 'read', NEVER],
  ['no answer: once more', taking, { type: 'failed', atMs: 5500 }, '', 6500],
  ['ours by a request that seemed lost', fresh, { type: 'seen', record: lease('me', '9'), atMs: 3 }, 'take', NEVER],
  ['not read: later', { ...fresh, attemptAtMs: 3 }, { type: 'unread', atMs: 3 }, '', 2003],
  ['nothing known when it is time: read', { ...fresh, attemptAtMs: 3 }, { type: 'due', atMs: 3 }, 'read', 2003],
  ['time to renew', leading, { type: 'due', atMs: 1000 }, 'take', SURE_MS],
  ['renewed', renewing, written('8', 1000, 1010), '', 2000],
  ['not renewed, time left: at once', renewing, { type: 'failed', atMs: 2500 }, '', 2700],
  ['refused for a second', renewing, { type: 'failed', atMs: 1100, restMs: 1000 }, '', 2100],
  ['not renewed, no time left', renewing, { type: 'failed', atMs: SURE_MS }, 'follow', 4000],
  ['no answer when the time is over', renewing, { type: 'due', atMs: SURE_MS }, 'follow', NEVER],
  ['a renewal that came through without an answer', renewing, { type: 'outrun', atMs: 2700 }, 'read', SURE_MS],
  ['then', { ...leading, record: undefined }, { type: 'seen', record: lease('me', '8'), atMs: 2710 }, 'take', SURE_MS],
  ['or', { ...leading, record: undefined }, { type: 'unread', atMs: 2710 }, '', 2910],
  ['woken from a long sleep', leading, { type: 'due', atMs: 60_000 }, 'follow read', 62_000],
  [
    'somebody took it',
    { ...renewing, writing: false },
    { type: 'seen', record: lease('you', '9'), atMs: 2500 },
    'follow',
    6500,
  ],
  ['somebody deleted it', leading, { type: 'seen', record: null, atMs: 900 }, 'follow take', NEVER],
  ['our own renewal by the watch', leading, { type: 'seen', record: lease('me', '7'), atMs: 900 }, '', 1000],
  ['stop while leading', leading, { type: 'stop', atMs: 900 }, 'follow release stopped', null],
  ['stop while following', waiting, { type: 'stop', atMs: 900 }, 'stopped', null],
  ['stop while a renewal is under way: wait for it', renewing, { type: 'stop', atMs: 1001 }, '', SURE_MS],
  ['and then', { ...renewing, stopping: true }, written('8', 1000, 1010), 'follow release stopped', null],
  ['or else', { ...renewing, stopping: true }, { type: 'failed', atMs: 1010 }, 'follow release stopped', null],
  ['stopped for good', { ...leading, role: 'stopped' }, { type: 'due', atMs: 3 }, '', null],
]
for (const [name, before, event, expected, wakeMs] of ROWS) {
  test(`lease: ${name}`, () => {
    const [, actions] = step(before, event)
    const words = actions.flatMap(({ type }) => (type === 'wake' ? [] : [type]))
    assert.equal(words.join(' '), expected)
    const wake = actions.find((action) => action.type === 'wake')
    assert.equal(wake?.atMs ?? null, wakeMs)
  })
}

test('lease: sure of it before the moment, not at it', () => {
  assert.deepEqual(
    [SURE_MS - 1, SURE_MS].map((atMs) => isSure(leading, atMs)),
    [true, false],
  )
  assert.equal(isSure({ ...leading, role: 'follower' }, 0), false)
})

test('another replica holds the Lease for its duration after a renewal, however often we fail to take it', () => {
  const [held] = step(fresh, { type: 'seen', record: lease('you', '5'), atMs: 3 })
  const [failed] = step(step(held, { type: 'due', atMs: 4003 })[0], { type: 'failed', atMs: 5500 })
  const [released] = step(held, { type: 'seen', record: lease('', '6'), atMs: 10 })
  assert.deepEqual(
    [held, failed, released].map(({ heldUntilMs }) => heldUntilMs),
    [4003, 4003, 10],
  )
})
