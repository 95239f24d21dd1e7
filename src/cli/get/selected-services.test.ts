// SPDX-License-Identifier: Apache-2.0
/** Tests that `get` reads only the selected Services, and still shows the rows that `status` shows. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildNodeObject, NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import type { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import {
  buildLoadBalancer,
  createDiagnosedCluster,
  readClusterStatus,
} from '../../../test/framework/fake/diagnosed-cluster.ts'
import { MAX_PER_NODE_BGP_STATUSES } from '../../daemon/write-rate-limits.ts'
import { buildDataPathReport, buildDataPathStatus } from '../../features/data-path-probe/report.ts'
import {
  BGP_SESSION_STATES,
  CONFIGURATION_STATES,
  NODES,
  PODS,
  SERVICE_BGP_STATUSES,
  SERVICE_L2_STATUSES,
  SERVICES,
} from '../../kube/api-resources.ts'
import { runGet } from './main.ts'

const NODE_COUNT = 50
const PER_SERVICE_RESOURCES = new Set([SERVICES, SERVICE_L2_STATUSES, SERVICE_BGP_STATUSES].map(({ plural }) => plural))

/** Adds so many nodes and Services that only one node reports each Service that BGP announces. */
function createLargeCluster(): FakeCommandContext {
  const context = createDiagnosedCluster()
  const { api } = context.cluster
  for (let index = 2; index <= NODE_COUNT; index++) api.put(NODES, buildNodeObject(`node-${index}`))
  for (let index = 0; index < MAX_PER_NODE_BGP_STATUSES / NODE_COUNT; index++) {
    api.put(SERVICES, buildLoadBalancer(`shop/other-${index}`, ''))
  }
  return context
}

function announceByBgp({ cluster: { api } }: FakeCommandContext): void {
  const labels = {
    'metallb.io/service-namespace': 'default',
    'metallb.io/service-name': 'web',
    'metallb.io/node': 'node-1',
  }
  api.delete(SERVICE_L2_STATUSES, { namespace: NAMESPACE, name: 'l2-web' })
  api.put(SERVICE_BGP_STATUSES, {
    metadata: { namespace: NAMESPACE, name: 'bgp-web', labels },
    status: { peers: ['tor'] },
  })
}

function loseFamilyOnReportingNode(context: FakeCommandContext): void {
  announceByBgp(context)
  const name = { namespace: NAMESPACE, name: 'node-1-tor' }
  context.cluster.api.patch(BGP_SESSION_STATES, name, { status: { addressFamilies: 'ipv6' } })
}

function failProbe({ cluster: { api }, clock }: FakeCommandContext): void {
  const labels = { component: 'speaker', 'app.kubernetes.io/component': 'speaker' }
  const metadata = { namespace: NAMESPACE, name: 'speaker-node-2', labels }
  api.put(PODS, { metadata, spec: { nodeName: 'node-2' }, status: { phase: 'Running' } })

  const target = { service: 'default/web', address: '192.0.2.10', port: 80, protocol: 'layer2' } as const
  const result = { ...target, node: 'node-1', outcome: 'timeout', probedAtMs: clock.wallMs() } as const
  const dataPath = buildDataPathStatus(buildDataPathReport([result], clock.wallMs()))
  api.put(CONFIGURATION_STATES, { metadata, status: { dataPath } })
}

const CASES = [
  { name: 'announced on Layer 2', arrange: () => {}, state: 'Announced', readsAll: false },
  { name: 'announced by BGP', arrange: announceByBgp, state: 'Announced', readsAll: false },
  {
    name: 'announced by a node that does not report it',
    arrange: loseFamilyOnReportingNode,
    state: 'Announced',
    readsAll: true,
  },
  { name: 'unreachable', arrange: failProbe, state: 'Unreachable', readsAll: true },
]

for (const { name, arrange, state, readsAll } of CASES) {
  test(`the table of get svc/web shows the state of a Service that is ${name}`, async () => {
    const context = createLargeCluster()
    arrange(context)

    await context.run(() => runGet(context, ['svc/web'], { output: 'table' }))

    assert.match(context.stdout, new RegExp(`^web .* ${state}$`, 'm'))
  })

  for (const argument of ['svc/web', 'svc']) {
    test(`get ${argument} reads ${readsAll ? 'all' : 'no other'} Services for one that is ${name}`, async () => {
      const context = createLargeCluster()
      arrange(context)

      await context.run(() => runGet(context, [argument], { output: 'json' }))

      const hasReadAll = context.cluster.api.requests.some(({ resource, namespace, query }) => {
        const isLimited = namespace === 'default' || query?.['labelSelector'] !== undefined
        return PER_SERVICE_RESOURCES.has(resource) && !isLimited
      })
      assert.equal(hasReadAll, readsAll)

      const printed = JSON.parse(context.stdout)
      const { services } = await readClusterStatus(context)
      const expected = services.find(({ service }) => service === 'default/web')
      assert.deepEqual(printed.items ?? [printed], [expected])
      assert.equal(expected?.state, state)
    })
  }
}

test('get pools lists no Pods or announcements, and prints the same pools as status', async () => {
  const context = createLargeCluster()

  await context.run(() => runGet(context, ['pools'], { output: 'json' }))

  const requested = new Set(context.cluster.api.requests.map(({ resource }) => resource))
  assert.ok(!requested.has(PODS.plural) && !requested.has(SERVICE_L2_STATUSES.plural))
  assert.deepEqual(JSON.parse(context.stdout).items, (await readClusterStatus(context)).pools)
})
