// SPDX-License-Identifier: Apache-2.0
/** Tests that the API requests of `explain` and of a snapshot do not grow with the Services on an address. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FakeCommandContext } from '../../test/framework/fake/cli-context.ts'
import { buildLoadBalancer, createDiagnosedCluster } from '../../test/framework/fake/diagnosed-cluster.ts'
import { EndpointReader } from '../cluster-state/service-endpoints.ts'
import { ENDPOINT_SLICES, SERVICES } from '../kube/api-resources.ts'
import { runExplain } from './explain/main.ts'
import { openUiData } from './ui-data.ts'

/** Returns a cluster with Services that share an address. Each has a namespace of its own, and a Pod on its own node. */
function createSharers(count: number) {
  const context = createDiagnosedCluster()
  const services = Array.from({ length: count }, (_, index) => ({ namespace: `team-${index}`, name: `game-${index}` }))

  for (const [index, { namespace, name }] of services.entries()) {
    const service = buildLoadBalancer(`${namespace}/${name}`, '192.0.2.11', { ports: [{ port: 1000 + index }] })
    const annotations = { ...service.metadata.annotations, 'metallb.io/allow-shared-ip': 'games' }
    context.cluster.api.put(SERVICES, { ...service, metadata: { ...service.metadata, annotations } })
    context.cluster.api.put(ENDPOINT_SLICES, {
      metadata: { namespace, name, labels: { 'kubernetes.io/service-name': name } },
      endpoints: [{ addresses: ['10.244.0.1'], nodeName: `node-${index}` }],
    })
  }
  return { context, services, keys: services.map(({ namespace, name }) => `${namespace}/${name}`) }
}

function countLists({ cluster }: FakeCommandContext): number {
  return cluster.api.requests.filter(({ path }) => path.endsWith('/endpointslices')).length
}

for (const count of [3, 101]) {
  test(`EndpointReader returns the endpoints of each of ${count} Services from one list`, async () => {
    const { context, services } = createSharers(count)
    const reader = new EndpointReader(context.cluster.api)

    await reader.fetch(services)
    const found = await reader.fetch([...services, ...services.slice(0, 1)])

    const nodes = found.map((endpoints) => endpoints.map(({ nodeName }) => nodeName))
    assert.deepEqual(nodes, [...services.map((_, index) => [`node-${index}`]), ['node-0']])
    assert.equal(countLists(context), 1)
  })
}

test('explain lists the EndpointSlices once for the Service, and once for all that share its address', async () => {
  const { context } = createSharers(12)

  await context.run(() => runExplain(context, ['service', 'team-0/game-0'], { output: 'table' }))

  assert.match(context.stdout, /shared by/)
  assert.equal(countLists(context), 2)
})

test('a snapshot lists the EndpointSlices once for all Services', async () => {
  const { context, keys } = createSharers(12)

  await context.run(async () => {
    const data = await openUiData(context, { isLive: false })
    await data.prefetchEndpoints(keys)
    for (const name of keys) await data.explain({ kind: 'service', name })
    return 0
  })

  assert.equal(countLists(context), 1)
})
