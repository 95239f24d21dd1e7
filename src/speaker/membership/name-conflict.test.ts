// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import type { DuplicateNameNode } from '../../gossip/memberlist.ts'
import { createLog } from '../../lib/log.ts'
import { isNameConflictWinner, NameConflictDetector, type NodeNameHolder } from './name-conflict.ts'

const FIRST: NodeNameHolder = { address: '10.0.0.1', incarnation: 5, announces: true }

const PRECEDENCE_CASES: readonly Readonly<{
  name: string
  winner: Partial<NodeNameHolder>
  loser: Partial<NodeNameHolder>
}>[] = [
  {
    name: 'the speaker that announces, regardless of start time',
    winner: { incarnation: 9 },
    loser: { incarnation: 5, announces: false },
  },
  { name: 'the speaker that started earlier', winner: { address: '10.0.0.9' }, loser: { incarnation: 6 } },
  {
    name: 'the speaker that started earlier if neither announces yet',
    winner: { announces: false },
    loser: { announces: false, incarnation: 6 },
  },
  { name: 'the lower address if both started at the same time', winner: {}, loser: { address: '10.0.0.2' } },
]
for (const { name, winner, loser } of PRECEDENCE_CASES) {
  test(`when two memberlist members use the same node name, isNameConflictWinner gives the name to ${name}`, () => {
    const [a, b] = [
      { ...FIRST, ...winner },
      { ...FIRST, ...loser },
    ]
    assert.deepEqual([isNameConflictWinner(a, b), isNameConflictWinner(b, a)], [true, false])
  })
}

/**
 * Creates a detector for an announcing speaker with incarnation 5 by default. Its calls are recorded with timestamps.
 */
function createFixture({ isAlive, joinedAt = 5 }: Readonly<{ isAlive: boolean; joinedAt?: number }>) {
  const clock = new SimClock()
  const calls: string[] = []
  const record = (text: string) => void calls.push(`${clock.monotonicMs()} ${text}`)
  const gossip = {
    probeNameConflict: async ({ address }: { address: string }) => {
      record(`ask ${address}`)
      return isAlive
    },
    join: async (peers: readonly unknown[]) => peers.length,
    reclaimName: () => record('replace'),
    resync: async () => {
      record('resync')
      return true
    },
  }
  const name = new NameConflictDetector({
    node: 'a',
    getSelf: () => ({ ...FIRST, address: '10.0.0.2', incarnation: joinedAt }),
    getGossip: () => gossip,
    onConflict: () => record('taken'),
    clock,
    log: createLog('error', (line) => record(JSON.parse(line).event)),
  })
  return { clock, name, calls }
}

const OTHER: DuplicateNameNode = { address: '10.0.0.1', port: 7946, incarnation: 3, meta: new Uint8Array(0) }

test('NameConflictDetector reports and logs a conflict once when an older machine has the node name', async () => {
  const { name, calls } = createFixture({ isAlive: true })
  assert.equal(await name.hasConflict(), false)
  name.handleReport(OTHER)
  name.handleReport(OTHER)
  assert.equal(await name.hasConflict(), true)
  assert.deepEqual(calls, ['0 ask 10.0.0.1', '0 nameInUse', '0 taken'])
  name.reset()
  assert.equal(await name.hasConflict(), false)
})

test('the speaker replaces the memberlist entry of its own previous instance if that instance does not respond', async () => {
  const { clock, name, calls } = createFixture({ isAlive: false })
  name.handleReport(OTHER)
  assert.equal(await name.hasConflict(), false)
  await clock.advance(1000)
  assert.deepEqual(calls, ['0 ask 10.0.0.1', '0 replace', '1000 resync'])
})

test('when replayed gossip suggests a node name conflict, the speaker probes every 10 s and replaces the stale member once a minute', async () => {
  const { clock, name, calls } = createFixture({ isAlive: false })
  for (let second = 0; second < 90; second++) {
    for (let time = 0; time < 10; time++) name.handleReport(OTHER)
    await clock.advance(1000)
  }
  const count = (suffix: string) => calls.filter((text) => text.endsWith(suffix)).length
  assert.ok(count('ask 10.0.0.1') <= 12 && count('resync') <= 12)
  assert.equal(count('replace'), 2)
})

test('in a memberlist name conflict, the speaker keeps its node name and resyncs if the conflicting machine started later', async () => {
  const { clock, name, calls } = createFixture({ isAlive: true, joinedAt: 2 })
  name.handleReport(OTHER)
  assert.equal(await name.hasConflict(), false)
  await clock.advance(1000)
  assert.deepEqual(calls, ['0 ask 10.0.0.1', '1000 resync'])
})
