// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CallerTable } from './caller-table.ts'
import type { RollCallMessage } from './codec.ts'

const INSTANCE = 1_000_000_000
const IP = '2001:db8::1'
/** The caller's clock is far ahead of the local one. */
const MESSAGE: RollCallMessage = {
  sender: '192.0.2.12',
  instance: 5_000_000_000,
  sentMs: 70_000,
  weight: 4,
  askMs: 0,
  isUrgent: false,
  echoes: [],
  addresses: [IP],
}
/** Answers the question that this speaker sent at 100 ms. */
const ANSWER = { atMs: 101, echoes: [INSTANCE + 100] }

function record(frames: readonly (Partial<RollCallMessage> & Readonly<{ atMs: number }>)[]): CallerTable {
  const table = new CallerTable(INSTANCE)
  for (const { atMs, ...fields } of frames) {
    table.record({ ...MESSAGE, ...fields }, { link: 'eth0', mac: '', nowMs: atMs })
  }
  return table
}

for (const { name, frames, expected } of [
  { name: 'dates an answer by the question that it echoes', frames: [ANSWER], expected: 100 },
  { name: 'cannot date a frame without an echo', frames: [{ atMs: 101 }], expected: -Infinity },
  {
    name: 'ignores the echoes for other speakers and for earlier processes',
    frames: [{ atMs: 101, echoes: [INSTANCE - 1, INSTANCE + 102] }],
    expected: -Infinity,
  },
  { name: "dates a later frame by the caller's clock", frames: [ANSWER, { atMs: 360, sentMs: 70_250 }], expected: 350 },
  { name: 'does not renew a replayed frame', frames: [ANSWER, { ...ANSWER, atMs: 5000 }], expected: 100 },
  { name: 'sees that a frame was held back', frames: [ANSWER, { atMs: 5000, sentMs: 70_250 }], expected: 350 },
  { name: 'ignores an older frame', frames: [ANSWER, { atMs: 200, sentMs: 60_000, weight: 9 }], expected: 100 },
  { name: 'dates no frame after its arrival', frames: [ANSWER, { atMs: 300, sentMs: 99_000 }], expected: 300 },
  {
    name: "follows a new echo if the caller's clock has stood still",
    frames: [ANSWER, { atMs: 9001, sentMs: 70_250, echoes: [INSTANCE + 9000] }],
    expected: 9000,
  },
  {
    name: 'forgets the addresses of a caller that has gained this speaker as a contact',
    frames: [ANSWER, { atMs: 200, sentMs: 70_050, weight: 6, echoes: [2 ** 47 + INSTANCE + 100], addresses: [] }],
    expected: undefined,
  },
  {
    name: 'keeps the addresses of a caller that has gained another contact',
    frames: [ANSWER, { atMs: 200, sentMs: 70_050, weight: 6, addresses: [] }],
    expected: 100,
  },
  {
    name: 'keeps an address that is missing from a later frame',
    frames: [ANSWER, { atMs: 200, sentMs: 70_050, addresses: [] }],
    expected: 100,
  },
]) {
  test(`CallerTable ${name}`, () => {
    assert.equal(record(frames).list()[0]?.listed.get(IP)?.provenMs, expected)
  })
}

test('CallerTable expires addresses and callers separately', () => {
  const table = record([ANSWER])

  table.expire({ heardMs: 101, listedMs: 101 })
  assert.equal(table.list()[0]?.listed.size, 0)

  table.expire({ heardMs: 102, listedMs: 101 })
  assert.deepEqual(table.list(), [])
})
