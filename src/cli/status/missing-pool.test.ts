// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import { createDiagnosedCluster } from '../../../test/framework/fake/diagnosed-cluster.ts'
import {
  BGP_ADVERTISEMENTS,
  IP_ADDRESS_POOLS,
  L2_ADVERTISEMENTS,
  SERVICE_L2_STATUSES,
} from '../../kube/api-resources.ts'
import { runDoctor } from '../doctor.ts'
import { runExplain } from '../explain/main.ts'
import { runStatus } from './main.ts'

const OPTIONS = { output: 'table' } as const

function deleteLastPool() {
  const context = createDiagnosedCluster()
  const { api } = context.cluster
  api.delete(IP_ADDRESS_POOLS, { namespace: NAMESPACE, name: 'lan' })
  api.delete(L2_ADVERTISEMENTS, { namespace: NAMESPACE, name: 'lan' })
  api.delete(BGP_ADVERTISEMENTS, { namespace: NAMESPACE, name: 'all' })
  return context
}

const runExplainWeb: typeof runStatus = (context) => runExplain(context, ['service', 'default/web'], OPTIONS)

for (const [name, run] of Object.entries({ status: runStatus, doctor: runDoctor, explain: runExplainWeb })) {
  test(`${name} says that a Service is not announced because no pool is left`, async () => {
    const context = deleteLastPool()
    context.cluster.api.delete(SERVICE_L2_STATUSES, { namespace: NAMESPACE, name: 'l2-web' })
    assert.equal(await context.run(() => run(context, OPTIONS)), 1, context.stdout)
    assert.match(context.stdout.replaceAll(/\s+/g, ' '), /web cannot be announced, because there is no IPAddressPool/)
  })
}

test('doctor does not call a Service unannounced while a speaker waits for the last pool to return', async () => {
  const context = deleteLastPool()
  await context.run(() => runDoctor(context, OPTIONS))
  assert.doesNotMatch(context.stdout, /ipNotAllowed/)
})
