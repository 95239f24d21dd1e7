// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import type { Namesake } from '../../../gossip/session.ts'
import { createLog } from '../../../lib/log.ts'
import { type Bearer, hasName, NodeName } from './node-name.ts'

const FIRST: Bearer = { address: '10.0.0.1', incarnation: 5, announces: true }

const ORDERS: readonly (readonly [string, Partial<Bearer>, Partial<Bearer>])[] = [
  ['the speaker that announces, regardless of start time', { incarnation: 9 }, { incarnation: 5, announces: false }],
  ['the speaker that started earlier', { address: '10.0.0.9' }, { incarnation: 6 }],
  [
    'the speaker that started earlier if neither announces yet',
    { announces: false },
    { announces: false, incarnation: 6 },
  ],
  ['the lower address if both started at the same time', {}, { address: '10.0.0.2' }],
]
for (const [name, one, other] of ORDERS) {
  test(`winsNameConflict gives the node name to ${name}`, () => {
    const [a, b] = [
      { ...FIRST, ...one },
      { ...FIRST, ...other },
    ]
    assert.deepEqual([hasName(a, b), hasName(b, a)], [true, false])
  })
}

/**
 * Creates a detector for an announcing speaker with incarnation 5 by default. Its calls are recorded with timestamps.
 */
function rig({ isThere, joinedAt = 5 }: Readonly<{ isThere: boolean; joinedAt?: number }>) {
  const clock = new SimClock()
  const notes: string[] = []
  const note = (text: string) => void notes.push(`${clock.monotonicMs()} ${text}`)
  const gossip = {
    hasNamesakeAt: async ({ address }: { address: string }) => {
      note(`ask ${address}`)
      return isThere
    },
    join: async (peers: readonly unknown[]) => peers.length,
    replace: () => note('replace'),
    resync: async () => {
      note('resync')
      return true
    },
  }
  const name = new NodeName({
    node: 'a',
    own: () => ({ ...FIRST, address: '10.0.0.2', incarnation: joinedAt }),
    gossip: () => gossip,
    onTaken: () => note('taken'),
    clock,
    log: createLog('error', (line) => note(JSON.parse(line).event)),
  })
  return { clock, name, notes }
}

const OTHER: Namesake = { address: '10.0.0.1', port: 7946, incarnation: 3, meta: new Uint8Array(0) }

test('NameConflictDetector reports and logs a conflict once when an older machine has the node name', async () => {
  const { name, notes } = rig({ isThere: true })
  assert.equal(await name.isTaken(), false)
  name.told(OTHER)
  name.told(OTHER)
  assert.equal(await name.isTaken(), true)
  assert.deepEqual(notes, ['0 ask 10.0.0.1', '0 nameInUse', '0 taken'])
  name.forget()
  assert.equal(await name.isTaken(), false)
})

test('NameConflictDetector replaces the entry of a previous instance that does not respond', async () => {
  const { clock, name, notes } = rig({ isThere: false })
  name.told(OTHER)
  assert.equal(await name.isTaken(), false)
  await clock.advance(1000)
  assert.deepEqual(notes, ['0 ask 10.0.0.1', '0 replace', '1000 resync'])
})

test('NameConflictDetector probes every 10 s and replaces once a minute when old packets are replayed', async () => {
  const { clock, name, notes } = rig({ isThere: false })
  for (let second = 0; second < 90; second++) {
    for (let time = 0; time < 10; time++) name.told(OTHER)
    await clock.advance(1000)
  }
  const count = (what: string) => notes.filter((text) => text.endsWith(what)).length
  assert.ok(count('ask 10.0.0.1') <= 12 && count('resync') <= 12)
  assert.equal(count('replace'), 2)
})

test('NameConflictDetector keeps the node name and resyncs when the other machine started later', async () => {
  const { clock, name, notes } = rig({ isThere: true, joinedAt: 2 })
  name.told(OTHER)
  assert.equal(await name.isTaken(), false)
  await clock.advance(1000)
  assert.deepEqual(notes, ['0 ask 10.0.0.1', '1000 resync'])
})
