// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import { createDiagnosedCluster } from '../../../test/framework/fake/diagnosed-cluster.ts'
import { CONFIGURATION_STATES } from '../../kube/api-resources.ts'
import { CRD_OUTDATED_CONDITION } from '../../lib/kube-object.ts'
import { runExplain } from './main.ts'

for (const { name, status, expected } of [
  {
    name: "says that new flows avoid a dead node's Pods",
    status: { redispatch: { offReason: '' } },
    expected: /NEW FLOWS they are redispatched away from the Pods of a dead node $/,
  },
  {
    name: 'names the interfaces that redispatch skips',
    status: { redispatch: { offReason: '', skippedInterfaces: ['br0'] } },
    expected: /they are redispatched away from the Pods of a dead node, except those that arrive on br0/,
  },
  {
    name: 'says why redispatch is off',
    status: { redispatch: { offReason: 'the memberlist is off' } },
    expected: /they are not redispatched away from the Pods of a dead node: the memberlist is off/,
  },
  { name: 'says that connection retry is off', status: {}, expected: /: connection retry is off/ },
  {
    name: 'says nothing about redispatch if an outdated CRD may have dropped the report',
    status: { conditions: [{ type: CRD_OUTDATED_CONDITION, status: 'True' }] },
    expected: /^Node node-1 (?!.*NEW FLOWS)/,
  },
]) {
  test(`explain node ${name}`, async () => {
    const context = createDiagnosedCluster()
    const metadata = { namespace: NAMESPACE, name: 'speaker-node-1' }
    context.cluster.api.put(CONFIGURATION_STATES, { metadata, status })

    await context.run(() => runExplain(context, ['node', 'node-1'], { output: 'table' }))

    assert.match(context.stdout.replaceAll(/\s+/g, ' '), expected)
  })
}
