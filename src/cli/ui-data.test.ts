// SPDX-License-Identifier: Apache-2.0
/** Tests the data of the live web UI against an in-memory API server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildNodeObject, NAMESPACE } from '../../test/framework/builders/model/kube-objects.ts'
import type { FakeCommandContext } from '../../test/framework/fake/cli-context.ts'
import { buildLoadBalancer, buildReport, createDiagnosedCluster } from '../../test/framework/fake/diagnosed-cluster.ts'
import { buildDataPathReport, buildDataPathStatus } from '../features/data-path-probe/report.ts'
import {
  CONFIGURATION_STATES,
  DEPLOYMENTS,
  NETWORK_POLICIES,
  NODES,
  PODS,
  SERVICE_L2_STATUSES,
  SERVICES,
} from '../kube/api-resources.ts'
import { sleep } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import { runDoctor } from './doctor.ts'
import { openUiData, type UiData } from './ui-data.ts'

type Context = FakeCommandContext

/** Opens the data of the live UI and runs `query` while the simulated clock advances. */
async function queryUi<T>(context: Context, query: (data: UiData) => Promise<T>): Promise<T> {
  const { promise, resolve } = Promise.withResolvers<T>()
  await context.run(async () => {
    resolve(await query(await openUiData(context, { isLive: true })))
    return 0
  })
  return await promise
}

function stopFleetController({ cluster: { api } }: Context): void {
  api.put(DEPLOYMENTS, {
    metadata: { namespace: NAMESPACE, name: 'fleet' },
    spec: { replicas: 0, template: { metadata: { labels: { app: 'metallb', component: 'fleet' } } } },
    status: { observedGeneration: 1 },
  })
}

/** Lets the probe from node-2 to default/web time out. The Pods of that Service see the clients' addresses. */
function failProbe({ cluster: { api }, clock }: Context): void {
  api.put(SERVICES, buildLoadBalancer('default/web', '192.0.2.10', { externalTrafficPolicy: 'Local' }))
  api.put(NODES, { ...buildNodeObject('node-2'), status: { addresses: [{ type: 'InternalIP', address: '10.0.0.2' }] } })
  const labels = { component: 'speaker', 'app.kubernetes.io/component': 'speaker' }
  const metadata = { namespace: NAMESPACE, name: 'speaker-node-2', labels }
  api.put(PODS, { metadata, spec: { nodeName: 'node-2' }, status: { phase: 'Running' } })
  const target = { service: 'default/web', address: '192.0.2.10', port: 80, protocol: 'layer2' } as const
  const result = { ...target, node: 'node-1', outcome: 'timeout', probedAtMs: clock.wallMs() } as const
  const dataPath = buildDataPathStatus(buildDataPathReport([result], clock.wallMs()))
  api.put(CONFIGURATION_STATES, { metadata, status: { dataPath } })
}

function admitOnlyOutsideClients(context: Context): void {
  failProbe(context)
  context.cluster.api.put(NETWORK_POLICIES, {
    metadata: { namespace: 'default', name: 'office' },
    spec: { podSelector: {}, ingress: [{ from: [{ ipBlock: { cidr: '203.0.113.0/24' } }] }] },
  })
}

for (const { name, arrange, code, isFound } of [
  { name: 'a dead fleet controller', arrange: stopFleetController, code: 'noLeader', isFound: true },
  { name: 'a failed probe', arrange: failProbe, code: 'dataPathFailed', isFound: true },
  {
    name: 'a NetworkPolicy that admits only outside clients',
    arrange: admitOnlyOutsideClients,
    code: 'dataPathFailed',
    isFound: false,
  },
]) {
  test(`the live UI and doctor agree about ${name}`, async () => {
    const context = createDiagnosedCluster()
    arrange(context)
    const { findings } = await queryUi(context, (data) => data.status())
    await context.run(() => runDoctor(context, { output: 'json' }))
    assert.deepEqual(JSON.parse(JSON.stringify(findings)), JSON.parse(context.stdout).findings)
    assert.equal(
      findings.some((finding) => finding.code === code),
      isFound,
    )
  })
}

test('the UI runs the checks once for a reading, however many objects it explains', async () => {
  const context = createDiagnosedCluster()
  failProbe(context)

  await queryUi(context, async (data) => {
    await data.explain({ kind: 'service', name: 'default/web' })
    await data.explain({ kind: 'node', name: 'node-1' })
  })

  // Each run of the checks lists the NetworkPolicies that might explain the failed probe.
  assert.equal(context.cluster.api.requests.filter(({ resource }) => resource === NETWORK_POLICIES.plural).length, 1)
})

for (const { readMs, pauseMs } of [
  { readMs: 0, pauseMs: 2000 },
  { readMs: 5000, pauseMs: 15_000 },
]) {
  test(`the live UI lists a cluster again after ${pauseMs} ms if that takes ${readMs} ms`, async () => {
    const context = createDiagnosedCluster()
    const { cluster, clock } = context
    let lists = 0
    cluster.api.intercept({ resource: NODES.plural }, async () => {
      lists++
      await sleep(clock, readMs)
    })
    await queryUi(context, async (data) => {
      await sleep(clock, pauseMs - 100)
      await Promise.all([data.status(), data.explain({ kind: 'node', name: 'node-1' })])
      assert.equal(lists, 1)
      await sleep(clock, 200)
      await Promise.all([data.status(), data.status()])
      assert.equal(lists, 2)
    })
  })
}

test('the live UI shows the previous result while a slow read lasts, and retries soon after it has failed', async () => {
  const context = createDiagnosedCluster()
  const { cluster, clock } = context
  let lists = 0
  cluster.api.intercept({ resource: 'ipaddresspools' }, async () => {
    if (++lists !== 2) return
    await sleep(clock, 20_000)
    throw new OperationalError({ code: 'timeout' }, 'no response')
  })
  await queryUi(context, async (data) => {
    const first = await data.status()
    await sleep(clock, 2100)
    assert.equal(await data.status(), first)
    await sleep(clock, 15_100)
    await assert.rejects(data.status(), /no response/)
    await sleep(clock, 2000)
    assert.notEqual(await data.status(), first)
  })
})

test("the live UI explains a Service with the leader's recent decisions if the user is an operator", async () => {
  const context = createDiagnosedCluster()
  const { api } = context.cluster
  api.put(SERVICES, {
    metadata: { namespace: NAMESPACE, name: 'controller', labels: { app: 'metallb', component: 'controller' } },
    spec: { type: 'ClusterIP', ports: [{ name: 'metricshttps', port: 9120 }] },
  })
  const history = [{ ts: '2027-01-01T00:00:00Z', service: 'default/web', msg: 'assigned 192.0.2.10' }]
  api.intercept({ subresource: 'token' }, () => ({ status: { token: 'token' } }))
  api.intercept({ subresource: 'proxy' }, () => ({ ...buildReport(context), history }))
  const query = { kind: 'service', name: 'default/web' }
  const response = await queryUi(context, (data) => data.explain(query))
  assert.match(JSON.stringify(response.history), /assigned 192\.0\.2\.10/)
})

test('the live UI blames an API server that has fallen silent within 5 s, for the status and for an explanation', async () => {
  const context = createDiagnosedCluster()
  const { cluster, clock } = context

  await queryUi(context, async (data) => {
    await sleep(clock, 2100)
    const silence = Promise.withResolvers<undefined>()
    cluster.api.intercept({}, () => silence.promise)
    const startMs = clock.monotonicMs()

    const responses = [data.status(), data.explain({ kind: 'service', name: 'default/web' })]
    await Promise.all(responses.map((response) => assert.rejects(response, /the API server is unreachable/)))
    assert.ok(clock.monotonicMs() - startMs < 5000)

    silence.resolve(undefined)
    assert.equal((await data.status()).context, 'test')
  })
})

test('the UI says that a new Service gets no address because no controller is the leader', async () => {
  const context = createDiagnosedCluster()
  context.cluster.stopLeader()
  context.cluster.api.put(SERVICES, buildLoadBalancer('default/new', ''))

  const { findings } = await queryUi(context, (data) => data.explain({ kind: 'service', name: 'default/new' }))

  assert.match(findings.map(({ message }) => message).join(), /no controller is the leader\. Read the events/)
})

test('the UI counts an announcer once while it replaces its status object', async () => {
  const context = createDiagnosedCluster()
  const labels = {
    'metallb.io/service-namespace': 'default',
    'metallb.io/service-name': 'web',
    'metallb.io/node': 'node-1',
  }
  const metadata = { namespace: NAMESPACE, name: 'l2-new', labels }
  context.cluster.api.put(SERVICE_L2_STATUSES, { metadata, status: { node: 'node-1' } })

  const { services } = await queryUi(context, (data) => data.status())

  assert.deepEqual(services[0]?.announcers, [{ node: 'node-1', protocol: 'layer2' }])
})
