// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/sim/clock.ts'
import { createLog } from '../../lib/log.ts'
import type { KubeObject, StatusWrite } from '../../lib/object.ts'
import { PoolWatch } from './pool-watch.ts'

function rig() {
  const writes: StatusWrite[] = []
  const writer = { status: (write: StatusWrite) => writes.push(write) }
  const place = { self: 'a', namespace: 'metallb-system', clock: new SimClock(), log: createLog('none') }
  return { writes, watch: new PoolWatch({ ...place, writer, leads: () => true }) }
}

function pool(addresses: readonly string[], fields: object = {}): KubeObject {
  const metadata = { name: 'lan', namespace: 'metallb-system', labels: {}, annotations: {} }
  return { apiVersion: 'metallb.io/v1beta1', kind: 'IPAddressPool', metadata, spec: { addresses }, ...fields }
}

test('PoolOverlapChecker recomputes overlaps only when pool addresses change', () => {
  const { watch } = rig()
  const others = new Map([['b', [pool(['192.0.2.0/25'])]]])
  watch.compare([pool(['192.0.2.0/24'])], others)
  const { problems } = watch
  assert.equal(problems.length, 1)
  watch.compare([pool(['192.0.2.0/24'], { status: { assignedIPv4: 1 } })], others)
  assert.equal(watch.problems, problems)
  watch.compare([pool(['192.0.2.128/25'])], others)
  assert.deepEqual(watch.problems, [])
})

test('PoolOverlapChecker rewrites its result after regaining leadership, unless the ConfigurationState is up to date', () => {
  const { watch, writes } = rig()
  const compare = () => watch.compare([pool(['192.0.2.0/24'])], new Map([['b', [pool(['192.0.2.0/25'])]]]))
  compare()
  compare()
  assert.equal(writes.length, 1)
  watch.begin()
  compare()
  assert.equal(writes.length, 2)
  watch.take(writes[1]?.status ?? null)
  watch.begin()
  compare()
  assert.equal(writes.length, 2)
})
