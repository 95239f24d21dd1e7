// SPDX-License-Identifier: Apache-2.0
/**
 * Tests which peers a speaker in a large memberlist monitors with BFD, and when it declares a neighbor dead.
 * test/scenarios/ tests complete speakers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import type { MemberView } from '../../../gossip/session.ts'
import { fromHex } from '../../../lib/bytes.ts'
import { createLog } from '../../../lib/log.ts'
import { RingWatch, type WatchHooks } from './ring-watch.ts'

const NAMES = Array.from({ length: 60 }, (_, at) => `node-${at}`)
/** The metadata of a speaker that announces and accepts BFD sessions on port 7947. */
const METADATA = fromHex('4d6201 01 0001 01 03 0002 1f0b 08 0008 0123456789abcdef')

/**
 * Creates a failure detector whose sessions with its initial neighbors are up. `answers` sets whether members respond
 * to a ping.
 */
function ringOf(meta: Uint8Array, { answers = false } = {}) {
  const clock = new SimClock()
  const dead: string[] = []
  const state = { watched: new Array<string>(), up: new Set<string>(), hooks: new Array<WatchHooks>() }
  const member = (name: string, at: number): MemberView => {
    const place = { name, address: `10.0.0.${at + 1}`, port: 7946 }
    return { ...place, meta, state: dead.includes(name) ? 'dead' : 'alive', incarnation: 1, sinceMs: 0 }
  }
  const watch: RingWatch = new RingWatch({
    node: 'node-0',
    openWatches(hooks) {
      state.hooks.push(hooks)
      const set = (peers: readonly { name: string }[]) => void (state.watched = peers.map(({ name }) => name))
      return { set, isUp: (name) => state.up.has(name), poll: () => false, stateOf: () => undefined, close() {} }
    },
    gossip: () => ({
      members: () => NAMES.map(member),
      join: async () => 0,
      answers: async () => answers,
      declareDead: (name) => void dead.push(name),
    }),
    onLost() {},
    clock,
    log: createLog('none'),
  })
  const comeUp = (): void => {
    state.up = new Set(state.watched)
    for (const name of state.watched) if (!dead.includes(name)) state.hooks[0]?.onUp(name)
  }
  const update = (): void => {
    for (const [at, name] of NAMES.entries()) watch.heard(member(name, at))
    watch.update()
  }
  update()
  comeUp()
  const lose = (count: number): void => {
    for (const name of state.watched.slice(0, count)) {
      state.up.delete(name)
      state.hooks[0]?.onLost(name)
    }
    update()
  }
  return { clock, dead, state, lose, comeUp }
}

test('BfdFailureDetector has sessions with 6 neighbors in a memberlist of 60', () => {
  assert.equal(ringOf(METADATA).state.watched.length, 6)
})

const LOSSES: [string, Readonly<{ lost: number; answers?: boolean; comeUp?: boolean }>, number][] = [
  ['BfdFailureDetector declares unresponsive new neighbors dead after losing three at once', { lost: 3 }, 6],
  ['BfdFailureDetector keeps new neighbors that respond to a ping but not to BFD', { lost: 3, answers: true }, 3],
  ['BfdFailureDetector keeps new neighbors that respond to BFD but not to a ping', { lost: 3, comeUp: true }, 3],
  ['BfdFailureDetector does not verify new neighbors after losing only two', { lost: 2 }, 2],
  [
    'BfdFailureDetector declares no more members dead after losing all six neighbors, since it may be isolated',
    { lost: 6 },
    6,
  ],
]
for (const [name, { lost, answers = false, comeUp }, expected] of LOSSES) {
  test(name, async () => {
    const ring = ringOf(METADATA, { answers })
    const { clock, dead, lose } = ring
    lose(lost)
    await clock.advance(1000)
    assert.equal(dead.length, lost)
    if (comeUp) ring.comeUp()
    await clock.advance(1000)
    assert.equal(dead.length, expected)
  })
}
