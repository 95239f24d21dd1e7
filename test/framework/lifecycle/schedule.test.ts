// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawSchedule, EVENT_KINDS, type EventKind, FULL_ROUND_COUNT, isHarmless, SHORT_RUN } from './schedule.ts'

const drawSchedules = (count: number) =>
  Array.from({ length: count }, (_, at) => drawSchedule(at + 1, FULL_ROUND_COUNT))
/** The rounds of the stage `lifecycle`. */
const TESTED_ROUNDS = drawSchedules(10).flat()
const SCHEDULES = drawSchedules(100)

test('drawSchedule depends only on the seed, and a short schedule is the beginning of the full one', () => {
  assert.deepEqual(drawSchedule(1, 2), SCHEDULES[0]?.slice(0, 2))
  assert.notDeepEqual(SCHEDULES[0], SCHEDULES[1])
})

for (const kind of EVENT_KINDS) {
  test(`drawSchedule draws ${kind} for one of the first ten seeds, in a round in which it is judged`, () => {
    const judged = TESTED_ROUNDS.filter((round) => !isHarmless(kind) || round.every((event) => isHarmless(event.kind)))
    assert.ok(judged.flat().some((event) => event.kind === kind))
  })
}

test('drawSchedule draws 12 events, and alternates between harmless rounds and others', () => {
  for (const rounds of SCHEDULES) {
    assert.equal(rounds.flat().length, 12)
    assert.deepEqual(
      rounds.map((round) => round.every(({ kind }) => isHarmless(kind))),
      [true, false, true, false],
    )
  }
})

test('drawSchedule gives each event of a round another node of the cluster, which keeps three or four nodes', () => {
  for (const rounds of SCHEDULES) {
    const nodes = new Set(['node-1', 'node-2', 'node-3'])
    for (const round of rounds) {
      const unused = new Set(nodes)
      for (const { kind, node } of round) {
        if (node !== undefined) assert.ok(unused.delete(node), `${kind} cannot use ${node}`)
        if (kind === 'add-node') nodes.add('node-4')
        if (kind === 'remove-node') nodes.delete(node ?? '')
      }
      assert.ok(nodes.size >= 3)
    }
  }
})

test('drawSchedule never lets two events of a round start a kubelet', () => {
  const kinds = new Set<EventKind>(['add-node', 'reboot-node', 'readdress-node'])
  for (const round of SCHEDULES.flat()) assert.ok(round.filter(({ kind }) => kinds.has(kind)).length <= 1)
})

test('the short run adds a node and slows the API server down, and then changes the address of a running speaker', () => {
  const [first, second] = drawSchedule(SHORT_RUN.seed, SHORT_RUN.roundCount).map((round) =>
    round.map(({ kind }) => kind),
  )
  assert.ok(first?.includes('add-node') && first.includes('slow-api-server'))
  assert.ok(second?.includes('readdress-node') && !second.includes('upgrade-chart'))
})
