// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/framework/fake/clock.ts'
import type { KubeObject, StatusWrite } from '../../../lib/kube-object.ts'
import { createLog } from '../../../lib/log.ts'
import { PoolOverlapChecker } from './pool-overlap-check.ts'

function createFixture() {
  const writes: StatusWrite[] = []
  const writer = { enqueueStatus: (write: StatusWrite) => writes.push(write) }
  const options = { self: 'a', namespace: 'metallb-system', clock: new SimClock(), log: createLog('none') }
  return { writes, checker: new PoolOverlapChecker({ ...options, writer, isLeader: () => true }) }
}

function buildPool(addresses: readonly string[], fields: object = {}): KubeObject {
  const metadata = { name: 'lan', namespace: 'metallb-system', labels: {}, annotations: {} }
  return { apiVersion: 'metallb.io/v1beta1', kind: 'IPAddressPool', metadata, spec: { addresses }, ...fields }
}

test('PoolOverlapChecker recomputes overlaps only when pool addresses change', () => {
  const { checker } = createFixture()
  const remotePools = new Map([['b', [buildPool(['192.0.2.0/25'])]]])
  checker.checkOverlaps([buildPool(['192.0.2.0/24'])], remotePools)
  const { problems } = checker
  assert.equal(problems.length, 1)
  checker.checkOverlaps([buildPool(['192.0.2.0/24'], { status: { assignedIPv4: 1 } })], remotePools)
  assert.equal(checker.problems, problems)
  checker.checkOverlaps([buildPool(['192.0.2.128/25'])], remotePools)
  assert.deepEqual(checker.problems, [])
})

test('PoolOverlapChecker rewrites its result after regaining leadership, unless the ConfigurationState is up to date', () => {
  const { checker, writes } = createFixture()
  const compare = () =>
    checker.checkOverlaps([buildPool(['192.0.2.0/24'])], new Map([['b', [buildPool(['192.0.2.0/25'])]]]))
  compare()
  compare()
  assert.equal(writes.length, 1)
  checker.onStartedLeading()
  compare()
  assert.equal(writes.length, 2)
  checker.setStoredStatus(writes[1]?.status ?? null)
  checker.onStartedLeading()
  compare()
  assert.equal(writes.length, 2)
})

test('PoolOverlapChecker names the range, the pool and the cluster of an overlap', () => {
  const { checker } = createFixture()

  checker.checkOverlaps([buildPool(['192.0.2.0/24'])], new Map([['b', [buildPool(['192.0.2.0/25'])]]]))

  assert.equal(
    checker.problems[0]?.message,
    'The range "192.0.2.0/24" overlaps "192.0.2.0/25" of pool lan in cluster b. Give each cluster its own range. If the clusters share the range on purpose, set the annotation fleet.metallb.io/shared: "true" on all of these pools.',
  )
})
