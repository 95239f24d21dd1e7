// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildAccessFindings } from './access-problems.ts'

test('buildAccessFindings warns against restarts while a CRD of the configuration is missing', () => {
  const [finding] = buildAccessFindings([], ['ipaddresspools.metallb.io'])

  assert.equal(
    finding?.message,
    'The CRD ipaddresspools.metallb.io is missing. Do not restart any Pod, because only the running Pods still have the last configuration. To restore the CRDs, repeat your "helm upgrade" or "kubectl apply". Then apply all your configuration objects with one command.',
  )
})
