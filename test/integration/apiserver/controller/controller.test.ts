// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the controller process against a real API server: allocation from end to end, and the API writes that it needs.
 */
import assert from 'node:assert/strict'
import { after, before, beforeEach, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import {
  buildRbacManifests,
  formatCondition,
  getIngressIp,
  listAssignedAddresses,
  listControllerWrites,
  POOL_ANNOTATION,
  SERVICES_PATH,
  startLeader,
  waitForAddress,
} from '../../../framework/apiserver/controller-fixture.ts'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import {
  buildMetallbObject,
  buildNamespace,
  buildPool,
  buildService,
} from '../../../framework/apiserver/object-builders.ts'
import { waitForObject, waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { testRenumbering } from './renumbering-suite.ts'

const METALLB = '/apis/metallb.io/v1beta1/namespaces/metallb-system'
/** Longer than any deferred write. Pool counters are written once per second. */
const QUIET_MS = 1500
const isCleared = (web: Manifest | undefined) =>
  getIngressIp(web) === '' && formatCondition(web) === '' && web?.metadata.annotations?.[POOL_ANNOTATION] === undefined
const hasOneAssigned = (seen: unknown) => getNestedField(seen, 'status', 'assignedIPv4') === 1
const hasResult = (result: string) => (seen: unknown) => getNestedField(seen, 'status', 'result') === result
const isNoPoolsEvent = (event: unknown) =>
  getNestedField(event, 'reason') === 'AllocationFailed' &&
  String(getNestedField(event, 'message')).includes('No IPAddressPool')
let server: ApiServer
let controller: MetallbProcess | undefined

before(async () => {
  server = await startApiServer()
  await applyCrds(server.client)
  await applyManifests(server.client, [
    buildNamespace(),
    ...buildRbacManifests('metallb-system'),
    buildPool('a', '192.0.2.1-192.0.2.4'),
  ])
  controller = await startLeader(server.createKubeconfig('controller'))
  const target = { path: `${METALLB}/configurationstates`, name: 'controller' }
  await waitForObject(
    server.client,
    target,
    (state) => getNestedField(state, 'status', 'result') === 'Valid',
    'the controller reports a valid configuration',
  )
  const first = { path: `${METALLB}/ipaddresspools`, name: 'a' }
  await waitForObject(
    server.client,
    first,
    (seen) => getNestedField(seen, 'status', 'availableIPv4') === 4,
    'the pool status has counters',
  )
})
after(async () => {
  await controller?.stop()
  await server.stop()
})
beforeEach(async () => {
  const { items } = await server.client.list(SERVICES_PATH)
  for (const { metadata } of items) {
    if (metadata.name !== 'kubernetes') await server.client.delete(buildService(metadata.name))
  }
  await sleep(QUIET_MS)
})

test('the controller writes address, annotation and condition of a new Service in one patch and records one event', async () => {
  const since = server.readAuditEvents().length

  await server.client.create(buildService('web'))
  assert.equal(await waitForAddress(server, 'web'), '192.0.2.1')
  const web = await server.client.get(`${SERVICES_PATH}/web`)
  assert.equal(web.metadata.annotations?.[POOL_ANNOTATION], 'a')
  assert.equal(formatCondition(web), 'True Assigned')

  // Filter by source, because the API server may record its own events about the cluster IP.
  const selector = encodeURIComponent(`involvedObject.uid=${web.metadata.uid},source=metallb-controller`)
  await sleep(QUIET_MS)
  const { items } = await server.client.list(`/api/v1/namespaces/default/events?fieldSelector=${selector}`)
  assert.deepEqual(
    items.map((event) => [
      event['type'],
      event['reason'],
      event['message'],
      getNestedField(event, 'source', 'component'),
    ]),
    [['Normal', 'IPAllocated', 'Assigned IP ["192.0.2.1"]', 'metallb-controller']],
  )

  // The writes are concurrent, so the audit log may have them in any order.
  const writes = listControllerWrites(server, since).map((write) => write.split(' ').slice(0, 2).join(' '))
  assert.deepEqual(writes.toSorted(), ['create events', 'patch ipaddresspools', 'patch services'])
})

test('the controller writes nothing after an irrelevant change to a Service', async () => {
  await server.client.create(buildService('web'))
  await waitForAddress(server, 'web')
  await sleep(QUIET_MS)
  const since = server.readAuditEvents().length
  await server.client.apply(buildService('web', {}, { labels: { team: 'x' } }))
  await sleep(QUIET_MS)
  assert.deepEqual(listControllerWrites(server, since), [])
})

test('the controller replaces ipMode Proxy, with which kube-proxy has no rules for the address', async () => {
  await server.client.create(buildService('web'))
  const ip = await waitForAddress(server, 'web')

  await server.client.patchStatus(buildService('web'), { loadBalancer: { ingress: [{ ip, ipMode: 'Proxy' }] } })

  await waitForObject(
    server.client,
    { path: SERVICES_PATH, name: 'web' },
    (web) => isDeepStrictEqual(getNestedField(web, 'status', 'loadBalancer', 'ingress'), [{ ip, ipMode: 'VIP' }]),
    'web has its address with ipMode VIP',
  )
})

test('the controller reports poolExhausted on a pending Service and assigns it the address of a deleted Service', async () => {
  for (const name of ['a', 'b', 'c', 'd']) {
    await server.client.create(buildService(name))
    await waitForAddress(server, name)
  }
  await server.client.create(buildService('late'))
  const target = { path: SERVICES_PATH, name: 'late' }
  await waitForObject(
    server.client,
    target,
    (late) => formatCondition(late) === 'False PoolExhausted',
    'late reports poolExhausted',
  )
  await server.client.delete(buildService('b'))
  assert.equal(await waitForAddress(server, 'late'), '192.0.2.2')
})

test('the controller clears address, condition and annotation when a Service is no longer of type LoadBalancer', async () => {
  await server.client.create(buildService('web'))
  await waitForAddress(server, 'web')
  await server.client.apply({
    ...buildService('web'),
    spec: { type: 'ClusterIP', ports: [{ port: 80 }], selector: { app: 'web' } },
  })
  const target = { path: SERVICES_PATH, name: 'web' }
  await waitForObject(server.client, target, isCleared, 'web is cleared')
})

test('the controller preserves Service conditions that other controllers wrote', async () => {
  const other = {
    type: 'example.com/Ready',
    status: 'True',
    reason: 'Fine',
    message: '',
    lastTransitionTime: '2026-01-01T00:00:00Z',
  }
  await server.client.create(buildService('web'))
  await waitForAddress(server, 'web')
  const path = `${SERVICES_PATH}/web/status`
  const body = { status: { conditions: [other] } }
  await server.client.request('PATCH', path, { body, type: 'application/strategic-merge-patch+json' })

  // Make the controller write the status again.
  await server.client.apply(buildService('web', {}, { annotations: { 'metallb.io/loadBalancerIPs': '192.0.2.3' } }))
  const target = { path: SERVICES_PATH, name: 'web' }
  const web = await waitForObject(
    server.client,
    target,
    (seen) => getIngressIp(seen) === '192.0.2.3',
    'web has the requested address',
  )

  assert.match(JSON.stringify(getNestedField(web, 'status', 'conditions')), /example\.com\/Ready/)
  assert.equal(formatCondition(web), 'True Assigned')
})

test('the controller updates pool counters and ConfigurationState, and recreates a deleted ConfigurationState', async () => {
  await server.client.create(buildService('web'))
  await waitForObject(
    server.client,
    { path: `${METALLB}/ipaddresspools`, name: 'a' },
    hasOneAssigned,
    'one address is counted',
  )
  const target = { path: `${METALLB}/configurationstates`, name: 'controller' }
  const valid = await waitForObject(server.client, target, hasResult('Valid'), 'the configuration is valid')
  assert.equal(valid?.metadata.labels?.['metallb.io/component-type'], 'controller')
  await server.client.apply(buildPool('b', '192.0.2.3-192.0.2.9'))
  await waitForObject(server.client, target, hasResult('Invalid'), 'the overlap is reported')
  await server.client.delete(buildMetallbObject('ConfigurationState', 'controller', {}))
  await waitForObject(server.client, target, hasResult('Invalid'), 'the overlap is reported again')
  await server.client.delete(buildPool('b'))
  await waitForObject(server.client, target, hasResult('Valid'), 'the configuration is valid again')
})

test('the controller writes nothing after a restart', async () => {
  for (const name of ['a', 'b', 'c', 'd', 'e']) await server.client.create(buildService(name))
  const target = { path: SERVICES_PATH, name: 'e' }
  await waitForObject(
    server.client,
    target,
    (seen) => formatCondition(seen) === 'False PoolExhausted',
    'e reports poolExhausted',
  )
  await sleep(QUIET_MS)
  assert.equal(await controller?.stop(), 0)
  const since = server.readAuditEvents().length
  controller = await startLeader(server.createKubeconfig('controller'))
  await sleep(QUIET_MS)
  assert.deepEqual(listControllerWrites(server, since), [])
})

test('the controller keeps its allocations through a 15 s API server outage and promptly allocates afterwards', async (context) => {
  await server.client.create(buildService('before'))
  const ip = await waitForAddress(server, 'before')
  await server.kill()
  await sleep(15_000)
  await server.start()
  const started = performance.now()
  await server.client.create(buildService('after'))
  assert.equal(await waitForAddress(server, 'after'), '192.0.2.2')
  const assignedAfterMs = performance.now() - started
  context.diagnostic(`address assigned ${(assignedAfterMs / 1000).toFixed(1)} s after the API server was ready`)
  assert.ok(assignedAfterMs < 10_000, 'allocation does not wait for the backoff that grew during the outage')
  assert.equal((await listAssignedAddresses(server)).get('before'), ip)
})

test('the controller records an event and logs a warning for a Service when no pool exists', async () => {
  await server.client.delete(buildPool('a', '192.0.2.1-192.0.2.4'))
  // Pools and Services come through separate watches, so the Service could overtake the deletion.
  await controller?.waitForLog((line) => getNestedField(line, 'details', 'pools') === 0)
  await server.client.create(buildService('web'))
  await waitForObjects(server.client, '/api/v1/namespaces/default/events', {
    holds: (events) => [...events.values()].some(isNoPoolsEvent),
    what: 'the Service has an event',
  })
  const line = controller?.lines.find(({ msg }) => msg.includes('No IPAddressPool is configured'))
  assert.deepEqual([line?.['level'], line?.['service']], ['warn', 'default/web'])
})

testRenumbering(() => server)
