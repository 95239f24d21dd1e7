// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildL2Advertisement, buildPoolObject } from '../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { buildTypoPatch } from './typo-corrections.ts'

test('buildTypoPatch reads each pool as often for 100 advertisements as for one', () => {
  let reads = 0
  const pools = Array.from({ length: 100 }, (_, index): KubeObject => {
    const pool = buildPoolObject(`pool-${index}`, [`10.0.${index}.0/24`])
    return {
      ...pool,
      get metadata() {
        reads++
        return pool.metadata
      },
    }
  })
  const correct = (index: number) =>
    buildTypoPatch(buildL2Advertisement('a', { ipAddressPools: [`pol-${index}`] }), pools)

  correct(0)
  const readsForOne = reads
  const patches = pools.map((_, index) => correct(index))

  assert.equal(reads, readsForOne)
  assert.deepEqual(
    patches,
    pools.map((_, index) => ({ spec: { ipAddressPools: [`pool-${index}`] } })),
  )
})
