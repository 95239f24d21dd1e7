// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import { MOST_REPORTS } from '../../daemon/status-budget.ts'
import { KEEP_MS, Sampling } from './sampling.ts'
import { BGP_STATUS, type BgpAnswer } from './status-forms.ts'

const TOR: BgpAnswer = { peers: ['tor'] }
const SPINE: BgpAnswer = { peers: ['spine'] }
/** With that many nodes, three Services on each are too many. */
const CROWD = Math.floor(MOST_REPORTS / 3) + 1

function rig(size = CROWD) {
  const clock = new SimClock()
  let ring = new Set(Array.from({ length: size }, (_, at) => `n${at}`))
  const ours = new Set(['a'])
  const told = new Map<string, string>()
  let written: ReadonlySet<string> = new Set()
  const sampling = new Sampling<BgpAnswer>({
    form: BGP_STATUS,
    clock,
    ring: () => ring,
    reports: (service) => ours.has(service),
    isWritten: (service) => written.has(service),
    tell: (service, answer) => void (answer ? told.set(service, answer.peers.join()) : told.delete(service)),
  })
  const plan = (answer: BgpAnswer | null, ...services: readonly string[]) => {
    for (const service of services) sampling.set(service, answer)
  }
  /** Everything is written meanwhile. */
  const said = () => {
    written = new Set(told.keys())
    return [...told].map((each) => each.join(' ')).toSorted()
  }
  return { clock, sampling, ours, plan, said, shrink: (to: number) => (ring = new Set([...ring].slice(0, to))) }
}

test('few Services, or few nodes: this node writes for all that it announces', () => {
  const { plan, said } = rig()
  plan(TOR, 'a', 'b')
  assert.deepEqual(said(), ['a tor', 'b tor'])
  plan(null, 'a')
  assert.deepEqual(said(), ['b tor'])
  const small = rig(3)
  small.plan(TOR, 'a', 'b', 'c', 'd')
  assert.equal(small.said().length, 4)
})

test('many at once on many nodes: this node writes for its own only', () => {
  const { plan, said } = rig()
  plan(TOR, 'a', 'b', 'c', 'd')
  assert.deepEqual(said(), ['a tor'])
})

test('more and more on many nodes: what this node wrote stays for ten minutes', async () => {
  const { clock, plan, said } = rig()
  plan(TOR, 'a', 'b')
  assert.deepEqual(said(), ['a tor', 'b tor'])
  plan(TOR, 'c', 'd')
  assert.deepEqual(said(), ['a tor', 'b tor'])
  plan(SPINE, 'b')
  assert.deepEqual(said(), ['a tor', 'b spine'])
  await clock.advance(KEEP_MS - 1)
  assert.deepEqual(said(), ['a tor', 'b spine'])
  await clock.advance(1)
  assert.deepEqual(said(), ['a tor'])
})

test('a node that goes away is replaced at once, and when it is back, this node still writes for a while', async () => {
  const { clock, ours, plan, said } = rig()
  plan(TOR, 'a', 'b', 'c')
  await clock.advance(KEEP_MS)
  ours.add('b')
  plan(TOR, 'a', 'b', 'c')
  assert.deepEqual(said(), ['a tor', 'b tor'])
  ours.delete('b')
  plan(TOR, 'a', 'b', 'c')
  assert.deepEqual(said(), ['a tor', 'b tor'])
  await clock.advance(KEEP_MS / 2)
  ours.add('b')
  plan(TOR, 'b')
  await clock.advance(KEEP_MS)
  assert.deepEqual(said(), ['a tor', 'b tor'])
  ours.delete('b')
  plan(TOR, 'b')
  await clock.advance(KEEP_MS)
  assert.deepEqual(said(), ['a tor'])
})

test('what is not announced any more is taken back at once, whoever should write', () => {
  const { plan, said } = rig()
  plan(TOR, 'a', 'b', 'c')
  plan(null, 'a', 'b')
  assert.deepEqual(said(), ['c tor'])
})

test('they have to be half as many before this node writes for all again', async () => {
  const { clock, plan, said, shrink } = rig()
  plan(TOR, 'a', 'b', 'c')
  await clock.advance(KEEP_MS)
  assert.deepEqual(said(), ['a tor'])
  shrink(Math.ceil((CROWD * 2) / 3))
  plan(TOR, 'a')
  assert.deepEqual(said(), ['a tor'])
  shrink(Math.floor(CROWD / 2))
  plan(TOR, 'a')
  assert.deepEqual(said(), ['a tor', 'b tor', 'c tor'])
})

test('after the end nothing is waited for', () => {
  const { clock, plan, sampling, said } = rig()
  plan(TOR, 'a', 'b')
  said()
  plan(TOR, 'c')
  assert.equal(clock.waiting, 1)
  sampling.close()
  assert.equal(clock.waiting, 0)
})

test('the ring becomes small, and no Service is planned: this node writes for all again', () => {
  const { sampling, plan, said, shrink } = rig()
  plan(TOR, 'a', 'b', 'c')
  assert.deepEqual(said(), ['a tor'])
  shrink(3)
  sampling.review()
  assert.deepEqual(said(), ['a tor', 'b tor', 'c tor'])
})
