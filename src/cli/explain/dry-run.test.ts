// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildPoolObject } from '../../../test/framework/builders/model/kube-objects.ts'
import { buildLoadBalancer, createDiagnosedCluster } from '../../../test/framework/fake/diagnosed-cluster.ts'
import { ENDPOINT_SLICES, IP_ADDRESS_POOLS, SERVICES } from '../../kube/api-resources.ts'
import { runExplain } from './main.ts'

for (const { isReady, expected } of [
  { isReady: true, expected: 'and node-1 announces it.' },
  { isReady: false, expected: 'but it is announced only once it has a ready endpoint.' },
]) {
  test(`runExplain ends a dry run with "${expected}" if the endpoint is ${isReady ? 'ready' : 'not ready'}`, async () => {
    const context = createDiagnosedCluster()
    const { api } = context.cluster
    api.put(IP_ADDRESS_POOLS, buildPoolObject('lan', ['192.0.2.10/32']))
    api.put(SERVICES, buildLoadBalancer('default/late', ''))
    api.put(ENDPOINT_SLICES, {
      metadata: { namespace: 'default', name: 'late', labels: { 'kubernetes.io/service-name': 'late' } },
      endpoints: [{ addresses: ['10.244.0.6'], nodeName: 'node-1', conditions: { ready: isReady } }],
    })

    await context.run(() => runExplain(context, ['service', 'default/late'], { output: 'table' }))

    const text = context.stdout.replaceAll(/\s+/g, ' ')
    assert.equal(/Verified in a dry run: the Service then has [\d.]+, (.*?\.)/.exec(text)?.[1], expected, text)
  })
}
