// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildClusterNetwork } from '../../../test/framework/builders/check/warning-fixture.ts'
import { buildClusterNetworkSteps } from './explain-request.ts'

test('buildClusterNetworkSteps advises another range for an address in the Pod network', () => {
  const [step] = buildClusterNetworkSteps(['10.244.0.1'], [buildClusterNetwork('Pod', '10.244.0.0/16')])

  assert.equal(
    step?.facts[0]?.text,
    '10.244.0.1 is in the Pod network 10.244.0.0/16. Change the pool to a range that the cluster does not use.',
  )
})
