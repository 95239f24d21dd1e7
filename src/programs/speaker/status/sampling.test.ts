// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import { MOST_REPORTS } from '../../daemon/status-budget.ts'
import { KEEP_MS, Sampling } from './sampling.ts'
import { BGP_STATUS, type BgpAnswer } from './status-forms.ts'

const TOR: BgpAnswer = { peers: ['tor'] }
const SPINE: BgpAnswer = { peers: ['spine'] }
/** The number of nodes at which three Services per node exceed the limit on status objects. */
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
  /** Marks all published statuses as written and returns them. */
  const said = () => {
    written = new Set(told.keys())
    return [...told].map((each) => each.join(' ')).toSorted()
  }
  return { clock, sampling, ours, plan, said, shrink: (to: number) => (ring = new Set([...ring].slice(0, to))) }
}

test('ServiceStatusSampler writes for all announced Services if there are few Services or few nodes', () => {
  const { plan, said } = rig()
  plan(TOR, 'a', 'b')
  assert.deepEqual(said(), ['a tor', 'b tor'])
  plan(null, 'a')
  assert.deepEqual(said(), ['b tor'])
  const small = rig(3)
  small.plan(TOR, 'a', 'b', 'c', 'd')
  assert.equal(small.said().length, 4)
})

test('ServiceStatusSampler writes only for the Services that this node reports in a large cluster with many Services', () => {
  const { plan, said } = rig()
  plan(TOR, 'a', 'b', 'c', 'd')
  assert.deepEqual(said(), ['a tor'])
})

test('ServiceStatusSampler retains written statuses for ten minutes after sampling starts', async () => {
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

test('ServiceStatusSampler takes over from a failed reporter immediately and retains the status after it returns', async () => {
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

test('ServiceStatusSampler removes the status of a withdrawn Service immediately, regardless of its reporter', () => {
  const { plan, said } = rig()
  plan(TOR, 'a', 'b', 'c')
  plan(null, 'a', 'b')
  assert.deepEqual(said(), ['c tor'])
})

test('ServiceStatusSampler stops sampling only when the total falls to half the limit', async () => {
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

test('ServiceStatusSampler cancels its timers on close', () => {
  const { clock, plan, sampling, said } = rig()
  plan(TOR, 'a', 'b')
  said()
  plan(TOR, 'c')
  assert.equal(clock.waiting, 1)
  sampling.close()
  assert.equal(clock.waiting, 0)
})

test('ServiceStatusSampler writes for all Services again when the memberlist shrinks, without a replan', () => {
  const { sampling, plan, said, shrink } = rig()
  plan(TOR, 'a', 'b', 'c')
  assert.deepEqual(said(), ['a tor'])
  shrink(3)
  sampling.review()
  assert.deepEqual(said(), ['a tor', 'b tor', 'c tor'])
})
