// SPDX-License-Identifier: Apache-2.0
/** Tests that the CLI reads only those Services of other types than LoadBalancer that matter, and loses no finding. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import {
  buildLoadBalancer,
  createDiagnosedCluster,
  publishReport,
  readClusterStatus,
} from '../../../test/framework/fake/diagnosed-cluster.ts'
import { MAX_LIST_ITEMS } from '../../cluster-state/controller-report.ts'
import { ServiceCache } from '../../cluster-state/service-cache.ts'
import { SERVICES } from '../../kube/api-resources.ts'
import { ObjectTrimmer } from '../../kube/trim-cached-objects.ts'
import { runExplain } from '../explain/main.ts'
import { readCluster } from './read-cluster.ts'

type ServiceParts = Readonly<{ metadata?: object; spec?: object }>

function buildClusterIp(name: string, { metadata, spec }: ServiceParts = {}) {
  const service = buildLoadBalancer(`shop/${name}`, '', { type: 'ClusterIP', ...spec })
  return { ...service, metadata: { ...service.metadata, ...metadata } }
}

/** Returns a cluster with the ordinary ClusterIP Service shop/plain, and with shop/odd. */
function createCluster(odd: ServiceParts): FakeCommandContext {
  const context = createDiagnosedCluster()
  context.cluster.api.put(SERVICES, buildClusterIp('plain'), buildClusterIp('odd', odd))
  return context
}

/** Publishes the report of a controller that has cached the cluster's Services. */
function publishCachedTypes(context: FakeCommandContext): void {
  const cache = new ServiceCache({ classes: [], fillDefaults: false })
  const trimmer = new ObjectTrimmer(SERVICES)
  for (const service of context.cluster.api.list(SERVICES)) {
    cache.onEvent({ type: 'applied', object: trimmer.trim(service) ?? assert.fail() })
  }

  publishReport(context, { diagnosedOtherServices: [...cache.diagnosedOtherServices] })
}

async function listReadServices({ cluster, clock }: FakeCommandContext): Promise<string[]> {
  const { sources } = await readCluster(cluster, clock)
  return Array.from(sources.view.services.values(), ({ service }) => service.key).toSorted()
}

const WITH_EXTERNAL_IP = { spec: { externalIPs: ['192.0.2.15'] } }

const FINDING_CASES = [
  { name: 'a free pool address in externalIPs', odd: WITH_EXTERNAL_IP, code: 'externalIPIgnored' },
  {
    name: "a LoadBalancer's address in externalIPs",
    odd: { spec: { type: 'NodePort', externalIPs: ['192.0.2.10'] } },
    code: 'duplicateAddress',
  },
  {
    name: 'a request for a pool',
    odd: { metadata: { annotations: { 'metallb.universe.tf/address-pool': 'lan' } } },
    code: 'notLoadBalancer',
  },
  {
    name: 'a finalizer that blocks its deletion',
    odd: {
      metadata: {
        deletionTimestamp: '1960-01-01T00:00:00Z',
        finalizers: ['service.kubernetes.io/load-balancer-cleanup'],
      },
    },
    code: 'leftoverFinalizer',
  },
]

for (const { name, odd, code } of FINDING_CASES) {
  test(`status reads no ordinary ClusterIP Service, and still reports one with ${name}`, async () => {
    const context = createCluster(odd)
    const fromAllServices = await readClusterStatus(context)

    publishCachedTypes(context)

    assert.deepEqual(await listReadServices(context), ['default/web', 'shop/odd'])
    assert.deepEqual(await readClusterStatus(context), fromAllServices)
    assert.ok(fromAllServices.findings.some((finding) => finding.code === code))
  })
}

const FALLBACK_CASES: readonly Readonly<{ name: string; arrange: (context: FakeCommandContext) => unknown }>[] = [
  { name: 'the report is from an older controller', arrange: (context) => publishReport(context) },
  {
    name: 'the controller has too many to name',
    arrange: (context) => publishReport(context, { diagnosedOtherServices: null }),
  },
  {
    name: 'the report names too many',
    arrange: (context) =>
      publishReport(context, { diagnosedOtherServices: Array.from({ length: MAX_LIST_ITEMS + 1 }, () => 'shop/gone') }),
  },
  {
    name: 'the report has an invalid name',
    arrange: (context) => publishReport(context, { diagnosedOtherServices: [','] }),
  },
  { name: 'no controller is the leader', arrange: ({ cluster }) => cluster.stopLeader() },
  {
    name: 'the report is unreadable',
    arrange: ({ cluster }) => cluster.api.fail({ resource: 'configmaps' }, 'forbidden'),
  },
  {
    name: 'the API server cannot select by type',
    arrange: ({ cluster }) =>
      cluster.api.fail(({ query }) => /spec\.type/.test(query?.['fieldSelector'] ?? ''), 'invalid'),
  },
]

for (const { name, arrange } of FALLBACK_CASES) {
  test(`status reads all Services if ${name}`, async () => {
    const context = createCluster(WITH_EXTERNAL_IP)
    publishReport(context, { diagnosedOtherServices: [] })

    arrange(context)

    assert.deepEqual(await listReadServices(context), ['default/web', 'shop/odd', 'shop/plain'])
  })
}

test('status ignores a Service that was deleted after the report had named it', async () => {
  const context = createCluster({})
  publishReport(context, { diagnosedOtherServices: ['shop/gone'] })

  assert.deepEqual(await listReadServices(context), ['default/web'])
})

test('explain finds a ClusterIP Service that the report does not name', async () => {
  const context = createCluster({})
  publishCachedTypes(context)

  await context.run(() => runExplain(context, ['service', 'shop/plain'], { output: 'json' }))

  assert.equal(JSON.parse(context.stdout).found, true)
})
