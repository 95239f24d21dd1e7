// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import type { MemoryKubeApi } from '../../../test/framework/fake/memory-kube-api.ts'
import {
  CONFIG_MAPS,
  CUSTOM_RESOURCE_DEFINITIONS,
  DAEMON_SETS,
  DEPLOYMENTS,
  defineResource,
  IP_ADDRESS_POOLS,
  NAMESPACES,
  NODES,
  PODS,
  SECRETS,
  SERVICES,
} from '../../kube/api-resources.ts'
import { getNestedField, getNestedList } from '../../lib/unstructured.ts'
import { runUninstall, type UninstallOptions } from './main.ts'

const namespace = 'metallb-system'
const OUR_LABELS = { app: 'metallb', 'app.kubernetes.io/name': 'metallb' }
const WEB = { namespace: 'shop', name: 'web' }
const POOL_CRD = { name: 'ipaddresspools.metallb.io' }
const ANNOUNCED = { type: 'metallb.io/Announced', status: 'True' }
const FOREIGN_CONDITION = { type: 'example.com/Ready', status: 'True' }
const INGRESS = [{ ip: '192.0.2.10' }]

function buildService(manager: string, conditions: readonly object[], hasPool = true): object {
  const managedFields = [{ manager, fieldsV1: { 'f:status': { 'f:loadBalancer': { 'f:ingress': {} } } } }]
  const annotations = { team: 'a', ...(hasPool && { 'metallb.io/ip-allocated-from-pool': 'lan' }) }
  return {
    metadata: { ...WEB, annotations, managedFields },
    status: { conditions, loadBalancer: { ingress: INGRESS } },
  }
}

function buildPoolCrd(properties: object): object {
  const schema = { openAPIV3Schema: { properties: { spec: { properties } } } }
  return { metadata: POOL_CRD, spec: { versions: [{ schema }] } }
}

/** Creates a cluster as `helm uninstall` leaves it. */
function setUp() {
  const context = new FakeCommandContext()
  const { api } = context.cluster
  const resources = [SECRETS, CONFIG_MAPS].map(({ plural, kind }) => {
    return { name: plural, kind, namespaced: true, verbs: ['list', 'delete'] }
  })
  const discovery: Record<string, object> = { '/apis': { groups: [] }, '/api/v1': { resources } }
  api.intercept({}, ({ path }) => discovery[path])
  api.put(NAMESPACES, { metadata: { name: namespace } })
  api.put(CUSTOM_RESOURCE_DEFINITIONS, buildPoolCrd({ retainFor: {} }))
  api.put(IP_ADDRESS_POOLS, { metadata: { namespace, name: 'lan' } })
  api.put(SECRETS, { metadata: { namespace, name: 'metallb-bgp-passwords' } })
  api.put(CONFIG_MAPS, { metadata: { namespace, name: 'kube-root-ca.crt' } })
  api.put(NODES, { metadata: { name: 'node-1', annotations: { 'metallb.io/drain': 'x', team: 'a' } } })
  api.put(SERVICES, buildService('metallb-controller', [ANNOUNCED]))
  const defaults = {
    namespace: undefined,
    keepsNamespace: false,
    timeoutMs: 10_000,
    isDryRun: false,
    isConfirmed: true,
  }
  const run = (options: Partial<UninstallOptions> = {}) =>
    context.run(() => runUninstall(context, { ...defaults, ...options }))
  return { context, api, discovery, run }
}

test('uninstall removes all leftovers, and a second run changes nothing', async () => {
  const { context, api, run } = setUp()
  assert.equal(await run(), 0)
  assert.match(context.stdout, /shop\/web \(192\.0\.2\.10\)\n[^]*IPAddressPool metallb-system\/lan\n/)
  assert.deepEqual(
    [NAMESPACES, CUSTOM_RESOURCE_DEFINITIONS, SECRETS].flatMap((one) => api.list(one)),
    [],
  )
  assert.deepEqual(getNestedField(api.get(NODES, { name: 'node-1' }), 'metadata', 'annotations'), { team: 'a' })
  assert.deepEqual(getNestedField(api.get(SERVICES, WEB), 'metadata', 'annotations'), { team: 'a' })
  const writes = api.writes.length
  assert.equal(await run(), 0)
  assert.deepEqual([context.stdout, api.writes.length], ['Nothing of metallb-ts is left in context "test".\n', writes])
})

const SERVICE_CASES = [
  {
    name: 'clears an address that it wrote, and keeps the conditions of others',
    service: buildService('metallb-controller', [ANNOUNCED, FOREIGN_CONDITION]),
    status: { conditions: [FOREIGN_CONDITION], loadBalancer: {} },
  },
  {
    name: 'clears an address that it adopted from MetalLB',
    service: buildService('controller', []),
    status: { loadBalancer: {} },
  },
  {
    name: 'clears an address that it wrote, even if somebody has replaced the annotations since',
    service: buildService('metallb-controller', [], false),
    status: { loadBalancer: {} },
  },
  {
    name: 'keeps the address of a load balancer that has taken the Service over',
    service: buildService('kube-vip', [ANNOUNCED]),
    status: { loadBalancer: { ingress: INGRESS } },
  },
  {
    name: 'does not write to a Service of another load balancer, even if its field manager is named like that of MetalLB',
    service: buildService('controller', [], false),
    status: { conditions: [], loadBalancer: { ingress: INGRESS } },
  },
]
for (const { name, service, status } of SERVICE_CASES) {
  test(`uninstall ${name}`, async () => {
    const { api, run } = setUp()
    api.put(SERVICES, service)
    assert.equal(await run(), 0)
    assert.deepEqual(getNestedField(api.get(SERVICES, WEB), 'status'), status)
  })
}

test('uninstall keeps an address that another load balancer writes after the plan was made', async () => {
  const { api, run } = setUp()
  const stop = api.intercept({ verb: 'patch', resource: 'services' }, () => {
    stop()
    api.put(SERVICES, buildService('kube-vip', [ANNOUNCED]))
  })
  assert.equal(await run(), 0)
  assert.deepEqual(getNestedField(api.get(SERVICES, WEB), 'status'), { loadBalancer: { ingress: INGRESS } })
})

type UnchangedCase = Readonly<{
  name: string
  arrange?: (api: MemoryKubeApi) => void
  options?: Partial<UninstallOptions>
  status: number
  output: RegExp
}>

const UNCHANGED_CASES: readonly UnchangedCase[] = [
  {
    name: 'in a dry run',
    options: { isDryRun: true },
    status: 0,
    output: /Namespace metallb-system\n\nThis was a dry/,
  },
  {
    name: 'without confirmation',
    options: { isConfirmed: false },
    status: 1,
    output: /Nothing was changed\. To accept the above, add --yes\.$/m,
  },
  {
    name: 'while the Helm release exists',
    arrange: (api) => {
      const annotations = { 'meta.helm.sh/release-name': 'lb' }
      api.put(DAEMON_SETS, { metadata: { namespace, name: 'lb-speaker', labels: OUR_LABELS, annotations } })
    },
    status: 2,
    output:
      /^error: nothing was changed, because metallb-ts is still installed \(metallb-system\/lb-speaker\)\. First run "helm uninstall lb -n metallb-system"$/m,
  },
  {
    name: "while a tenant's workload has our labels, without repeating its annotations",
    arrange: (api) => {
      const annotations = { 'meta.helm.sh/release-name': 'lb$(id)' }
      api.put(DEPLOYMENTS, { metadata: { namespace: 'shop', name: 'web', labels: OUR_LABELS, annotations } })
    },
    status: 2,
    output: /shop\/web has the labels of metallb-ts, but is not in the namespace metallb-system\.[^$]*$/,
  },
  {
    name: "while the Helm release exists beside a tenant's workload, and quotes the name of the release",
    arrange: (api) => {
      const metadata = { name: 'web', labels: OUR_LABELS, annotations: { 'meta.helm.sh/release-name': 'lb;id' } }
      api.put(DEPLOYMENTS, { metadata: { ...metadata, namespace: 'shop' } })
      api.put(DAEMON_SETS, { metadata: { ...metadata, namespace } })
    },
    status: 2,
    output: /First run "helm uninstall 'lb;id' -n metallb-system"/,
  },
  {
    name: 'while MetalLB is installed under another name in another namespace',
    arrange: (api) =>
      api.put(DEPLOYMENTS, { metadata: { namespace: 'lb', name: 'x', labels: { 'helm.sh/chart': 'metallb-0.15.2' } } }),
    status: 2,
    output:
      /^error: nothing was changed, because lb\/x belongs to MetalLB itself, which needs the CRDs and the addresses of the Services$/m,
  },
  {
    name: 'while MetalLB is installed as a subchart with an alias',
    arrange: (api) => {
      const metadata = { namespace: 'lb', name: 'x', labels: { 'helm.sh/chart': 'edge-0.15.2' } }
      const containers = [{ image: 'quay.io/metallb/speaker:v0.15.2' }]
      api.put(DAEMON_SETS, { metadata, spec: { template: { spec: { containers } } } })
    },
    status: 2,
    output: /lb\/x belongs to MetalLB itself/,
  },
  {
    name: 'in a dry run, which lists every item',
    arrange: (api) => {
      for (let index = 0; index < 30; index++) api.put(IP_ADDRESS_POOLS, { metadata: { namespace, name: `p${index}` } })
    },
    options: { isDryRun: true },
    status: 0,
    output: /IPAddressPool metallb-system\/p29\n/,
  },
  {
    name: 'in a dry run, which warns of a namespace that is not the one of the installation',
    options: { isDryRun: true, namespace: 'shop' },
    status: 0,
    output: /The namespace shop contains nothing of metallb-ts\. .* --metallb-namespace/,
  },
  {
    name: 'if a Pod does not stop',
    arrange: (api) => api.put(PODS, { metadata: { namespace, name: 'speaker-x', labels: OUR_LABELS } }),
    status: 2,
    output: /the Pod metallb-system\/speaker-x did not stop in time/,
  },
  {
    name: 'in a cluster that has only the leftovers of MetalLB',
    arrange: (api) => {
      api.put(CUSTOM_RESOURCE_DEFINITIONS, buildPoolCrd({}))
      api.put(SERVICES, buildService('controller', []))
      api.put(SECRETS, { metadata: { namespace, name: 'metallb-webhook-cert' } })
      api.delete(NODES, { name: 'node-1' })
    },
    status: 0,
    output: /^Nothing of metallb-ts is left.*\nMetalLB's CRDs and their objects stay/,
  },
]
for (const { name, arrange, options, status, output } of UNCHANGED_CASES) {
  test(`uninstall changes nothing ${name}`, async () => {
    const { context, api, run } = setUp()
    arrange?.(api)
    assert.equal(await run(options), status)
    assert.match(context.stdout + context.stderr, output)
    assert.deepEqual(api.writes, [])
  })
}

test('uninstall waits for the Pods that helm uninstall has not waited for', async () => {
  const { context, api, run } = setUp()
  api.put(PODS, { metadata: { namespace, name: 'speaker-x', labels: OUR_LABELS } })
  context.clock.after(5000, () => api.delete(PODS, { namespace, name: 'speaker-x' }))
  assert.equal(await run(), 0)
  assert.equal(context.progress[0], 'Waiting for the Pod metallb-system/speaker-x to stop')
})

test('uninstall names both Pods that it waits for', async () => {
  const { context, api, run } = setUp()
  for (const name of ['a', 'b']) api.put(PODS, { metadata: { namespace, name, labels: OUR_LABELS } })
  await run()
  assert.equal(context.progress[0], 'Waiting for the Pods metallb-system/a and metallb-system/b to stop')
})

test("uninstall keeps a namespace that contains a user's object, and removes its own objects from it", async () => {
  const { context, api, run } = setUp()
  api.put(SECRETS, { metadata: { namespace, name: 'router-password' } })
  assert.equal(await run(), 0)
  assert.match(
    context.stdout,
    /^The namespace metallb-system stays, because it also contains Secret router-password\. To delete it anyway, run "kubectl delete namespace metallb-system"\.$/m,
  )
  assert.deepEqual([api.list(NAMESPACES).length, api.list(SECRETS).length], [1, 1])
})

test('uninstall names an object that a finalizer keeps', async () => {
  const { context, api, run } = setUp()
  api.intercept({ verb: 'delete', ...POOL_CRD }, () => ({}))
  assert.equal(await run(), 2)
  assert.match(context.stderr, /has not finished deleting CustomResourceDefinition ipaddresspools\.metallb\.io/)
})

test('uninstall keeps a namespace with an object whose kind is not in the preferred version of its API group', async () => {
  const { context, api, discovery, run } = setUp()
  const [v1, alpha] = ['example.com/v1', 'example.com/v1alpha1'].map((groupVersion) => ({ groupVersion }))
  const filters = { name: 'filters', kind: 'Filter', namespaced: true, verbs: ['list', 'delete'] }
  discovery['/apis'] = { groups: [{ versions: [v1, alpha], preferredVersion: v1 }] }
  discovery['/apis/example.com/v1'] = { resources: [] }
  discovery['/apis/example.com/v1alpha1'] = { resources: [filters] }
  api.put(defineResource('example.com/v1alpha1', 'filters', 'Filter'), { metadata: { namespace, name: 'mine' } })
  assert.equal(await run(), 0)
  assert.match(context.stdout, /stays, because it also contains Filter mine\./)
  assert.equal(api.list(NAMESPACES).length, 1)
})

test('uninstall keeps a namespace in which an object was created while the prompt was open', async (t) => {
  const { context, api, run } = setUp()
  t.mock.method(context.io, 'confirm', () => {
    api.put(SECRETS, { metadata: { namespace, name: 'new' } })
    return Promise.resolve(true)
  })
  assert.equal(await run({ isConfirmed: false }), 0)
  assert.match(context.stdout, /stays, because it also contains Secret new\./)
  assert.equal(api.list(NAMESPACES).length, 1)
})

test("uninstall removes the BGP passwords in a second run if the first one fails next to MetalLB's CRDs", async () => {
  const { api, discovery, run } = setUp()
  // A real API server lists ConfigMaps before Secrets.
  discovery['/api/v1'] = { resources: getNestedList(discovery['/api/v1'], 'resources').toReversed() }
  api.put(CUSTOM_RESOURCE_DEFINITIONS, buildPoolCrd({}))
  api.put(CONFIG_MAPS, { metadata: { namespace, name: 'metallb-controller-report' } })
  api.fail({ verb: 'delete', resource: 'secrets' }, 'forbidden', { times: 1 })
  assert.deepEqual([await run(), await run(), api.list(SECRETS)], [2, 0, []])
})

test('uninstall deletes the CRD of BGPPeers that cannot be listed without the conversion webhook', async () => {
  const { context, api, run } = setUp()
  api.put(CUSTOM_RESOURCE_DEFINITIONS, { metadata: { name: 'bgppeers.metallb.io' } })
  api.fail({ verb: 'list', resource: 'bgppeers' }, 'unavailable')
  assert.equal(await run(), 0)
  assert.match(context.stdout, /every BGPPeer, which cannot be listed/)
  assert.deepEqual(api.list(CUSTOM_RESOURCE_DEFINITIONS), [])
})

test("uninstall warns that the release provides the API server's VIP, before it recommends helm uninstall", async () => {
  const { context, api, run } = setUp()
  const labels = { 'app.kubernetes.io/name': 'metallb-control-plane' }
  const template = { metadata: { labels }, spec: { containers: [{ args: ['--address=192.0.2.9'] }] } }
  api.put(DAEMON_SETS, { metadata: { namespace, name: 'vip', labels: OUR_LABELS }, spec: { template } })
  assert.equal(await run(), 2)
  assert.match(context.stderr, /Warning: the release provides the API server's virtual IP 192\.0\.2\.9 /)
})

test("uninstall neither waits for nor touches the static Pod of the API server's VIP", async () => {
  const { api, run } = setUp()
  const labels = { 'app.kubernetes.io/name': 'metallb-control-plane' }
  api.put(PODS, { metadata: { namespace: 'kube-system', name: 'metallb-control-plane-cp-1', labels } })
  assert.equal(await run(), 0)
  assert.ok(!api.requests.some(({ method, path }) => method !== 'GET' && path.includes('kube-system')))
})

/** Leaves the pools' CRD terminating for `reason`, until it is patched. */
function stallCrdDeletion(api: MemoryKubeApi, reason: string): void {
  const resource = CUSTOM_RESOURCE_DEFINITIONS.plural
  const status = { conditions: [{ type: 'Terminating', status: 'True', reason }] }
  api.put(CUSTOM_RESOURCE_DEFINITIONS, { ...buildPoolCrd({ retainFor: {} }), status })
  api.intercept({ verb: 'delete', resource }, () => ({}))
  api.intercept({ verb: 'patch', resource }, () => api.delete(CUSTOM_RESOURCE_DEFINITIONS, POOL_CRD))
}

for (const reason of ['InstanceDeletionFailed', 'InstanceDeletionCheck']) {
  test(`uninstall requeues a CRD whose finalizer has stopped with ${reason}`, async () => {
    const { api, run } = setUp()
    stallCrdDeletion(api, reason)
    assert.equal(await run(), 0)
  })
}

test('uninstall does not write to a CRD whose finalizer is running, and names it after the timeout', async () => {
  const { context, api, run } = setUp()
  stallCrdDeletion(api, 'InstanceDeletionInProgress')
  assert.equal(await run(), 2)
  assert.match(context.stderr, /not finished deleting CustomResourceDefinition ipaddresspools\.metallb\.io/)
})
