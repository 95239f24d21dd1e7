// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildCoreObject, buildPoolObject } from '../../test/framework/builders/model/kube-objects.ts'
import { flushEventLoop } from '../../test/framework/fake/clock.ts'
import { MemoryApiServer } from '../../test/framework/fake/memory-api-server.ts'
import { registerK8sClientMetrics } from '../daemon/k8s-client-metrics.ts'
import { systemClock } from '../lib/clock.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { createLog } from '../lib/log.ts'
import { MetricRegistry } from '../lib/metric-registry.ts'
import { type DaemonAdminEndpoint, streamJsonObject } from '../server/admin-endpoints.ts'
import { RecentLogBuffer } from '../server/recent-log-buffer.ts'
import { prepareRunDirectory } from '../server/run-directory.ts'
import { createControllerAdminEndpoints } from './admin-endpoints.ts'
import { Controller } from './controller.ts'

const buildService = (name: string, type = 'LoadBalancer') =>
  buildCoreObject('Service', name, { spec: { type, ports: [{ port: 80 }] } }, { namespace: 'default' })

async function createFixture(...objects: readonly KubeObject[]) {
  const api = new MemoryApiServer()
  api.apply(...objects)
  const client = api.createClient()
  const directory = prepareRunDirectory('/proc/metallb')
  const history = new RecentLogBuffer({ component: 'controller', directory, clock: systemClock })
  const log = history.wrapLog(createLog('none'))
  const options = {
    source: client,
    sink: client,
    log,
    clock: systemClock,
    namespace: 'metallb-system',
    classes: [],
    fillDefaults: true,
  }
  const controller = new Controller(options)
  const endpoints = createControllerAdminEndpoints({
    view: controller.view,
    history,
    leader: () => 'controller-1',
  })
  const metrics = new MetricRegistry()
  registerK8sClientMetrics(metrics, controller.view)
  await controller.start()
  const read = (name: DaemonAdminEndpoint): Record<string, unknown> => {
    const response: Record<string, unknown> = JSON.parse([...streamJsonObject(endpoints[name]())].join(''))
    return response
  }
  return { api, controller, read, metrics }
}

test('admin endpoint "state" returns the pools, Service allocations and failures, problems and the leader', async () => {
  const { controller, read } = await createFixture(
    buildPoolObject('a', ['192.0.2.10/32']),
    buildService('first'),
    buildService('second'),
  )

  const { problems, services, ...state } = read('state')

  assert.deepEqual(problems, [])
  assert.deepEqual(services, [
    {
      service: 'default/first',
      readable: true,
      ips: ['192.0.2.10'],
      pool: 'a',
      reason: 'Assigned',
      message: 'from pool a',
    },
    {
      service: 'default/second',
      readable: true,
      ips: [],
      pool: null,
      reason: 'poolExhausted',
      message: 'There are no available IPs. Pool a is full, with 1 of 1 in use. Add addresses to a pool.',
    },
  ])

  const { version, ...rest } = state
  assert.match(String(version), /^\d+\.\d+/)
  assert.deepEqual(rest, {
    program: 'controller',
    isLeader: true,
    leader: 'controller-1',
    configured: true,
    pools: [{ name: 'a', assignedIPv4: 1, availableIPv4: 0, assignedIPv6: 0, availableIPv6: 0 }],
  })
  await controller.stop()
})

test('admin endpoint "plan" lists the pending status writes', async () => {
  const { api, controller, read } = await createFixture(
    buildPoolObject('a', ['192.0.2.10-192.0.2.11']),
    buildService('web', 'ClusterIP'),
  )
  assert.deepEqual(read('plan'), { writes: [] })
  assert.deepEqual(read('state')['services'], [], 'a ClusterIP Service is not listed')
  const gate = Promise.withResolvers<void>()
  api.writeBarrier = gate.promise
  api.apply(buildService('web'))
  await flushEventLoop()
  const unassigned = { ips: [], pool: null, reason: null, message: null }
  const assigned = { ips: ['192.0.2.10'], pool: 'a', reason: 'Assigned', message: 'from pool a' }
  assert.deepEqual(read('plan'), { writes: [{ service: 'default/web', from: unassigned, to: assigned }] })
  gate.resolve()
  await controller.idle()
  assert.deepEqual(read('plan'), { writes: [] })
  await controller.stop()
})

test('controller serves the admin endpoints "peers", "members" and "history"', async () => {
  const { controller, read } = await createFixture(buildPoolObject('a', ['192.0.2.10/32']))
  assert.deepEqual([read('peers'), read('members')], [{ planned: true, peers: [], routes: [] }, { members: [] }])
  const { storedIn, entries } = read('history')
  assert.equal(storedIn, 'memory')
  assert.ok(Array.isArray(entries) && entries.length > 0)
  await controller.stop()
})

const name = (end: string) => `metallb_k8s_client_${end}`

test("the controller's Kubernetes client metrics report updates, errors and a stale configuration", async () => {
  const { api, controller, metrics } = await createFixture(buildPoolObject('a', ['192.0.2.10/32']))
  const read = async () =>
    Object.fromEntries(((await metrics.render()).match(/^m.*/gm) ?? []).map((line) => line.split(' ')))

  assert.deepEqual(await read(), {
    [name('config_loaded_bool')]: '1',
    [name('config_stale_bool')]: '0',
    [name('update_errors_total')]: '0',
    [name('updates_total')]: '1',
  })

  // An overlapping pool makes the configuration stale.
  api.apply(buildPoolObject('b', ['192.0.2.10/32']))
  await controller.idle()
  const stale = await read()
  assert.equal(stale[name('config_loaded_bool')], '1')
  assert.equal(stale[name('config_stale_bool')], '1')
  assert.ok(Number(stale[name('update_errors_total')]) > 0)
  assert.ok(Number(stale[name('updates_total')]) > 1)

  api.apply(buildPoolObject('b', ['192.0.2.11/32']))
  await controller.idle()
  assert.equal((await read())[name('config_stale_bool')], '0')
  await controller.stop()
})
