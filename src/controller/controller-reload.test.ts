// SPDX-License-Identifier: Apache-2.0
/** Tests how much work a change of the configuration causes in the controller. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import {
  buildCoreObject,
  buildNamespaceObject,
  buildNodeObject,
  buildPoolObject,
  NAMESPACE,
} from '../../test/framework/builders/model/kube-objects.ts'
import { ReadCounter } from '../../test/framework/builders/model/read-counter.ts'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { MemoryApiServer } from '../../test/framework/fake/memory-api-server.ts'
import { ConfigStore } from '../daemon/config-store.ts'
import { Allocator } from '../ipam/allocator.ts'
import { PoolAddressUsageTracker } from '../ipam/pool-usage.ts'
import { parseServiceStatus } from '../ipam/service-status.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { createLog } from '../lib/log.ts'
import { Controller } from './controller.ts'

const SERVICE_SPEC = { type: 'LoadBalancer', ports: [{ port: 80 }] }
const buildService = (name: string, namespace: string, status: object = {}) =>
  buildCoreObject('Service', name, { spec: SERVICE_SPEC, status }, { namespace, labels: { tenant: namespace } })

/** Builds the Namespace, pool and Service of each tenant. `field` is the list of selectors that pins the pool. */
function buildTenants(count: number, field = 'namespaceSelectors'): readonly KubeObject[] {
  return Array.from({ length: count }, (_, index) => {
    const tenant = `tenant-${index}`
    const serviceAllocation = { [field]: [{ matchLabels: { tenant } }] }
    const pool = buildPoolObject(tenant, [`10.0.${index}.0/24`], { serviceAllocation })
    return [buildNamespaceObject(tenant, { tenant }), pool, buildService('web', tenant)]
  }).flat()
}

async function startController(t: TestContext, objects: readonly KubeObject[], { standby = false } = {}) {
  const api = new MemoryApiServer()
  api.apply(...objects)

  const client = api.createClient()
  const options = { log: createLog('error'), clock: new SimClock(), namespace: NAMESPACE, classes: [] }
  const controller = new Controller({ ...options, source: client, sink: client, fillDefaults: true, standby })
  t.after(() => controller.stop())
  await controller.start()

  const getIps = (key: string) => parseServiceStatus(api.objects.get(`Service/${key}`) ?? assert.fail(key)).ips
  return { api, controller, getIps }
}

test('Controller does not reconcile for a Namespace or a Node label that no selector matches', async (t) => {
  const { api, controller } = await startController(t, [...buildTenants(2), buildNodeObject('n1')])
  const reconcile = t.mock.method(Allocator.prototype, 'reconcile')

  api.apply(buildNamespaceObject('preview'))
  api.apply(buildNodeObject('n1', { patched: 'today' }))
  await controller.idle()

  assert.equal(reconcile.mock.callCount(), 0)
  assert.equal(controller.view.configuration.model?.nodes.get('n1')?.labels['patched'], 'today')
})

test('Controller gives a pool to a new Namespace without entering the other allocations again', async (t) => {
  const { api, controller, getIps } = await startController(t, buildTenants(5))
  const add = t.mock.method(PoolAddressUsageTracker.prototype, 'add')

  api.apply(buildNamespaceObject('second', { tenant: 'tenant-3' }))
  api.apply(buildService('web', 'second'))
  await controller.idle()

  assert.deepEqual([getIps('second/web'), add.mock.callCount()], [['10.0.3.1'], 1])
})

for (const field of ['namespaceSelectors', 'serviceSelectors']) {
  test(`Controller reads pools with ${field} at most 12 times as often for ten times the tenants`, async (t) => {
    const counter = new ReadCounter()
    // oxlint-disable-next-line typescript/unbound-method -- it is called with the original receiver
    const { configure } = Allocator.prototype
    t.mock.method(
      Allocator.prototype,
      'configure',
      function (this: Allocator<never>, ...[model, error]: Parameters<typeof configure>) {
        return configure.call(this, { ...model, pools: model.pools.map((pool) => counter.wrap(pool)) }, error)
      },
    )

    await startController(t, buildTenants(10, field))
    const few = counter.count
    const { getIps } = await startController(t, buildTenants(100, field))
    const growth = (counter.count - few) / few

    assert.deepEqual(getIps('tenant-42/web'), ['10.0.42.0'])
    assert.ok(growth <= 12, `the reads grew ${growth} times`)
  })
}

test('Controller that becomes the leader during a reload first applies the events that have arrived', async (t) => {
  const { api, controller, getIps } = await startController(t, buildTenants(1), { standby: true })

  // Keep the next reload running for several iterations of the event loop.
  const hasStarted = Promise.withResolvers<void>()
  let isPaused = true
  // oxlint-disable-next-line typescript/unbound-method -- it is called with the original receiver
  const { reloadInSteps } = ConfigStore.prototype
  t.mock.method(ConfigStore.prototype, 'reloadInSteps', function* (this: ConfigStore) {
    hasStarted.resolve()
    // oxlint-disable-next-line no-unmodified-loop-condition -- the test changes it between two steps
    while (isPaused) yield
    return yield* reloadInSteps.call(this)
  })
  api.apply(buildNodeObject('n1'))
  await hasStarted.promise

  // The previous leader's last write takes the first address.
  api.apply(buildService('written', 'tenant-0', { loadBalancer: { ingress: [{ ip: '10.0.0.0' }] } }))
  const leading = controller.startLeading()
  await new Promise(setImmediate)
  isPaused = false
  await leading
  await controller.idle()

  assert.deepEqual([getIps('tenant-0/written'), getIps('tenant-0/web')], [['10.0.0.0'], ['10.0.0.1']])
})
