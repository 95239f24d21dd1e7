// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { createLog } from '../../lib/log.ts'
import { CompetingControllerGuard } from './competing-controller.ts'

const KEY = 'default/web'
const metadata = { name: 'web', namespace: 'default', labels: {}, annotations: {}, uid: 'u' }
const SERVICE: KubeObject = { apiVersion: 'v1', kind: 'Service', metadata }

function createFixture(findWriter: () => Promise<string> = async () => 'k3s') {
  const clock = new SimClock()
  const happened: string[] = []
  let lookups = 0
  const guard = new CompetingControllerGuard({
    clock,
    log: createLog('none'),
    findWriter: () => {
      lookups++
      return findWriter()
    },
    recordEvent: ({ reason, uid }) => happened.push(`event ${reason} ${uid}`),
    writeCondition: (key, { status, reason, message }) => happened.push(`${key} ${status} ${reason}: ${message}`),
    requeue: (key) => happened.push(`${key} again`),
  })
  return { clock, guard, happened, countLookups: () => lookups }
}

const MESSAGE =
  'keeps changing the address of the Service. The metallb controller leaves the Service alone, and tries again every 5 minutes.'
const YIELDED = [
  'event otherLoadBalancer u',
  `${KEY} False otherLoadBalancer: ServiceLB ${MESSAGE} Start the k3s servers with --disable=servicelb.`,
]

/** In the steps of a case, `c` is an overwrite by another writer and a number is a pause in seconds. */
const CASES: readonly Readonly<{ name: string; steps: readonly ('c' | number)[]; expected: readonly string[] }>[] = [
  { name: 'keeps reconciling after two overwrites', steps: ['c', 'c', 1000], expected: [] },
  { name: 'yields the Service after the third overwrite', steps: ['c', 'c', 'c', 2], expected: YIELDED },
  { name: 'counts overwrites that are up to an hour apart', steps: ['c', 3600, 'c', 3600, 'c', 2], expected: YIELDED },
  { name: 'ignores occasional manual edits', steps: ['c', 7200, 'c', 7200, 'c', 2], expected: [] },
  {
    name: 'does not report further overwrites while the Service is yielded',
    steps: ['c', 'c', 'c', 'c', 'c', 2, 'c', 2],
    expected: YIELDED,
  },
  {
    name: 'retries the Service after five minutes',
    steps: ['c', 'c', 'c', 302],
    expected: [...YIELDED, `${KEY} again`],
  },
  {
    name: 'yields again after one more overwrite',
    steps: ['c', 'c', 'c', 302, 'c', 2],
    expected: [...YIELDED, `${KEY} again`, ...YIELDED],
  },
]
for (const { name, steps, expected } of CASES) {
  test(`the guard against another controller that overwrites a Service's status ${name}`, async () => {
    const { clock, guard, happened } = createFixture()
    for (const step of steps) {
      if (step === 'c') guard.onOverwritten(KEY, SERVICE)
      else await clock.advance(step * 1000)
    }
    assert.deepEqual(happened, expected)
  })
}

test('CompetingControllerGuard cancels its timers when a Service is deleted or the guard is closed', async () => {
  for (const end of ['forget', 'close'] as const) {
    const { clock, guard, happened } = createFixture()
    for (let times = 0; times < 3; times++) guard.onOverwritten(KEY, SERVICE)
    assert.equal(guard.isYielded(KEY), true)
    guard[end](KEY)
    assert.deepEqual([guard.isYielded(KEY), clock.pendingTimerCount], [false, 0])
    await clock.advance(1_000_000)
    assert.deepEqual(happened, [])
  }
})

const failToFind = () => Promise.reject(new OperationalError({ code: 'unavailable' }, 'away'))

test('CompetingControllerGuard looks up the competing controller once for 1,000 Services that it gives up together, and tolerates failure', async () => {
  const { clock, guard, happened, countLookups: lookups } = createFixture(failToFind)
  for (let index = 0; index < 3000; index++) guard.onOverwritten(`default/${index % 1000}`, SERVICE)
  await clock.advance(2000)
  assert.deepEqual([lookups(), happened.length], [1, 2000])
  assert.match(happened[1] ?? '', /: Another controller keeps changing/)
})
