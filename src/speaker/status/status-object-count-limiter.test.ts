// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { MAX_PER_NODE_BGP_STATUSES } from '../../daemon/write-rate-limits.ts'
import { BGP_STATUS_KIND, type BgpStatusContent } from './service-status-kinds.ts'
import { STATUS_RETENTION_MS, StatusObjectCountLimiter } from './status-object-count-limiter.ts'

const TOR: BgpStatusContent = { peers: ['tor'] }
const SPINE: BgpStatusContent = { peers: ['spine'] }
/** The number of nodes at which three Services per node exceed the limit on status objects. */
const LARGE_CLUSTER_SIZE = Math.floor(MAX_PER_NODE_BGP_STATUSES / 3) + 1

function createFixture(size = LARGE_CLUSTER_SIZE) {
  const clock = new SimClock()
  let speakers = new Set(Array.from({ length: size }, (_, at) => `n${at}`))
  const reportedHere = new Set(['a'])
  const published = new Map<string, string>()
  let written: ReadonlySet<string> = new Set()
  const sampler = new StatusObjectCountLimiter<BgpStatusContent>({
    statusKind: BGP_STATUS_KIND,
    clock,
    liveSpeakers: () => speakers,
    isReporter: (service) => reportedHere.has(service),
    isWritten: (service) => written.has(service),
    publish: (service, content) => {
      if (content) published.set(service, content.peers.join())
      else published.delete(service)
    },
  })
  const plan = (content: BgpStatusContent | null, ...services: readonly string[]) => {
    for (const service of services) sampler.set(service, content)
  }
  /** Marks all published statuses as written and returns them. */
  const flushStatuses = () => {
    written = new Set(published.keys())
    return [...published].map((each) => each.join(' ')).toSorted()
  }
  return {
    clock,
    sampler,
    reportedHere,
    plan,
    flushStatuses,
    shrink: (to: number) => (speakers = new Set([...speakers].slice(0, to))),
  }
}

test('a speaker writes ServiceBGPStatus for all Services that it announces if there are few Services or few nodes', () => {
  const { plan, flushStatuses } = createFixture()
  plan(TOR, 'a', 'b')
  assert.deepEqual(flushStatuses(), ['a tor', 'b tor'])
  plan(null, 'a')
  assert.deepEqual(flushStatuses(), ['b tor'])
  const small = createFixture(3)
  small.plan(TOR, 'a', 'b', 'c', 'd')
  assert.equal(small.flushStatuses().length, 4)
})

test('in a large cluster with many Services, a speaker writes ServiceBGPStatus only for the Services assigned to it for reporting', () => {
  const { plan, flushStatuses } = createFixture()
  plan(TOR, 'a', 'b', 'c', 'd')
  assert.deepEqual(flushStatuses(), ['a tor'])
})

test('a speaker keeps the ServiceBGPStatus objects that it wrote for ten minutes after it starts reporting only a sample of Services', async () => {
  const { clock, plan, flushStatuses } = createFixture()
  plan(TOR, 'a', 'b')
  assert.deepEqual(flushStatuses(), ['a tor', 'b tor'])
  plan(TOR, 'c', 'd')
  assert.deepEqual(flushStatuses(), ['a tor', 'b tor'])
  plan(SPINE, 'b')
  assert.deepEqual(flushStatuses(), ['a tor', 'b spine'])
  await clock.advance(STATUS_RETENTION_MS - 1)
  assert.deepEqual(flushStatuses(), ['a tor', 'b spine'])
  await clock.advance(1)
  assert.deepEqual(flushStatuses(), ['a tor'])
})

test("a speaker takes over a Service's status reporting from a failed node immediately, and keeps the status after that node returns", async () => {
  const { clock, reportedHere, plan, flushStatuses } = createFixture()
  plan(TOR, 'a', 'b', 'c')
  await clock.advance(STATUS_RETENTION_MS)
  reportedHere.add('b')
  plan(TOR, 'a', 'b', 'c')
  assert.deepEqual(flushStatuses(), ['a tor', 'b tor'])
  reportedHere.delete('b')
  plan(TOR, 'a', 'b', 'c')
  assert.deepEqual(flushStatuses(), ['a tor', 'b tor'])
  await clock.advance(STATUS_RETENTION_MS / 2)
  reportedHere.add('b')
  plan(TOR, 'b')
  await clock.advance(STATUS_RETENTION_MS)
  assert.deepEqual(flushStatuses(), ['a tor', 'b tor'])
  reportedHere.delete('b')
  plan(TOR, 'b')
  await clock.advance(STATUS_RETENTION_MS)
  assert.deepEqual(flushStatuses(), ['a tor'])
})

test('a speaker removes the ServiceBGPStatus of a withdrawn Service immediately, whichever node is assigned to report it', () => {
  const { plan, flushStatuses } = createFixture()
  plan(TOR, 'a', 'b', 'c')
  plan(null, 'a', 'b')
  assert.deepEqual(flushStatuses(), ['c tor'])
})

test('a speaker goes back to writing ServiceBGPStatus for all Services only when the total falls to half the limit', async () => {
  const { clock, plan, flushStatuses, shrink } = createFixture()
  plan(TOR, 'a', 'b', 'c')
  await clock.advance(STATUS_RETENTION_MS)
  assert.deepEqual(flushStatuses(), ['a tor'])
  shrink(Math.ceil((LARGE_CLUSTER_SIZE * 2) / 3))
  plan(TOR, 'a')
  assert.deepEqual(flushStatuses(), ['a tor'])
  shrink(Math.floor(LARGE_CLUSTER_SIZE / 2))
  plan(TOR, 'a')
  assert.deepEqual(flushStatuses(), ['a tor', 'b tor', 'c tor'])
})

test('StatusObjectCountLimiter cancels its timers on close', () => {
  const { clock, plan, sampler, flushStatuses } = createFixture()
  plan(TOR, 'a', 'b')
  flushStatuses()
  plan(TOR, 'c')
  assert.equal(clock.pendingTimerCount, 1)
  sampler.close()
  assert.equal(clock.pendingTimerCount, 0)
})

test('a speaker writes ServiceBGPStatus for all its Services again when the memberlist shrinks, without a replan', () => {
  const { sampler, plan, flushStatuses, shrink } = createFixture()
  plan(TOR, 'a', 'b', 'c')
  assert.deepEqual(flushStatuses(), ['a tor'])
  shrink(3)
  sampler.updateMode()
  assert.deepEqual(flushStatuses(), ['a tor', 'b tor', 'c tor'])
})
