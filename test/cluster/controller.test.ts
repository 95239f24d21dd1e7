// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the controller process against a real API server: allocation from end to end, and the API writes that it needs.
 */
import assert from 'node:assert/strict'
import { after, before, beforeEach, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { apply, applyCrds } from '../../lab/cluster/apply.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { metallb, namespace, pool, service } from '../../lab/cluster/objects.ts'
import { observed, observedAll } from '../../lab/cluster/observe.ts'
import type { ClusterProgram } from '../../lab/cluster/program.ts'
import {
  addressOf,
  conditionOf,
  holdings,
  ipOf,
  POOL_ANNOTATION,
  rightsIn,
  SERVICES,
  startLeader,
  writesSince,
} from './controller-stage.ts'

const METALLB = '/apis/metallb.io/v1beta1/namespaces/metallb-system'
/** Longer than any deferred write. Pool counters are written once per second. */
const QUIET_MS = 1500
const isClear = (web: Manifest | undefined) =>
  ipOf(web) === '' && conditionOf(web) === '' && web?.metadata.annotations?.[POOL_ANNOTATION] === undefined
const counted = (seen: unknown) => fieldAt(seen, 'status', 'assignedIPv4') === 1
const says = (result: string) => (seen: unknown) => fieldAt(seen, 'status', 'result') === result
const saysNoPools = (event: unknown) =>
  fieldAt(event, 'reason') === 'AllocationFailed' && String(fieldAt(event, 'message')).includes('no IPAddressPool')
let server: ApiServer
let controller: ClusterProgram | undefined

before(async () => {
  server = await startApiServer()
  await applyCrds(server.client)
  await apply(server.client, [namespace(), ...rightsIn('metallb-system'), pool('a', '192.0.2.1-192.0.2.4')])
  controller = await startLeader(server.kubeconfigFor('controller'))
  const place = { path: `${METALLB}/configurationstates`, name: 'controller' }
  await observed(
    server.client,
    place,
    (state) => fieldAt(state, 'status', 'result') === 'Valid',
    'the controller reports a valid configuration',
  )
  const first = { path: `${METALLB}/ipaddresspools`, name: 'a' }
  await observed(
    server.client,
    first,
    (seen) => fieldAt(seen, 'status', 'availableIPv4') === 4,
    'the pool status has counters',
  )
})
after(async () => {
  await controller?.stop()
  await server.stop()
})
beforeEach(async () => {
  const { items } = await server.client.list(SERVICES)
  for (const { metadata } of items)
    if (metadata.name !== 'kubernetes') await server.client.delete(service(metadata.name))
  await sleep(QUIET_MS)
})

test('the controller writes address, annotation and condition of a new Service in one patch and records one event', async () => {
  const since = server.auditEvents().length
  await server.client.create(service('web'))
  assert.equal(await addressOf(server, 'web'), '192.0.2.1')
  const web = await server.client.get(`${SERVICES}/web`)
  assert.equal(web.metadata.annotations?.[POOL_ANNOTATION], 'a')
  assert.equal(conditionOf(web), 'True Assigned')
  // Filter by source, because the API server may record its own events about the cluster IP.
  const selector = encodeURIComponent(`involvedObject.uid=${web.metadata.uid},source=metallb-controller`)
  await sleep(QUIET_MS)
  const { items } = await server.client.list(`/api/v1/namespaces/default/events?fieldSelector=${selector}`)
  assert.deepEqual(
    items.map((event) => [event['type'], event['reason'], event['message'], fieldAt(event, 'source', 'component')]),
    [['Normal', 'IPAllocated', 'Assigned IP ["192.0.2.1"]', 'metallb-controller']],
  )
  const [first, ...others] = writesSince(server, since).map((write) => write.split(' ').slice(0, 2).join(' '))
  assert.equal(first, 'patch services', 'the Service is written first, because the user waits for it')
  assert.deepEqual(others.toSorted(), ['create events', 'patch ipaddresspools'])
})

test('the controller writes nothing after an irrelevant change to a Service', async () => {
  await server.client.create(service('web'))
  await addressOf(server, 'web')
  await sleep(QUIET_MS)
  const since = server.auditEvents().length
  await server.client.apply(service('web', {}, { labels: { team: 'x' } }))
  await sleep(QUIET_MS)
  assert.deepEqual(writesSince(server, since), [])
})

test('the controller reports poolExhausted on a pending Service and assigns it the address of a deleted Service', async () => {
  for (const name of ['a', 'b', 'c', 'd']) {
    await server.client.create(service(name))
    await addressOf(server, name)
  }
  await server.client.create(service('late'))
  const place = { path: SERVICES, name: 'late' }
  await observed(
    server.client,
    place,
    (late) => conditionOf(late) === 'False poolExhausted',
    'late reports poolExhausted',
  )
  await server.client.delete(service('b'))
  assert.equal(await addressOf(server, 'late'), '192.0.2.2')
})

test('the controller clears address, condition and annotation when a Service is no longer of type LoadBalancer', async () => {
  await server.client.create(service('web'))
  await addressOf(server, 'web')
  await server.client.apply({
    ...service('web'),
    spec: { type: 'ClusterIP', ports: [{ port: 80 }], selector: { app: 'web' } },
  })
  const place = { path: SERVICES, name: 'web' }
  await observed(server.client, place, isClear, 'web is cleared')
})

test('the controller preserves Service conditions that other controllers wrote', async () => {
  const other = {
    type: 'example.com/Ready',
    status: 'True',
    reason: 'Fine',
    message: '',
    lastTransitionTime: '2026-01-01T00:00:00Z',
  }
  await server.client.create(service('web'))
  await addressOf(server, 'web')
  const path = `${SERVICES}/web/status`
  const body = { status: { conditions: [other] } }
  await server.client.request('PATCH', path, { body, type: 'application/strategic-merge-patch+json' })
  await server.client.apply(service('web', {}, { annotations: { 'metallb.io/loadBalancerIPs': '192.0.2.3' } }))
  const place = { path: SERVICES, name: 'web' }
  const web = await observed(
    server.client,
    place,
    (seen) => ipOf(seen) === '192.0.2.3',
    'web has the requested address',
  )
  assert.match(JSON.stringify(fieldAt(web, 'status', 'conditions')), /example\.com\/Ready/)
  assert.equal(conditionOf(web), 'True Assigned')
})

test('the controller updates pool counters and ConfigurationState, and recreates a deleted ConfigurationState', async () => {
  await server.client.create(service('web'))
  await observed(server.client, { path: `${METALLB}/ipaddresspools`, name: 'a' }, counted, 'one address is counted')
  const place = { path: `${METALLB}/configurationstates`, name: 'controller' }
  const valid = await observed(server.client, place, says('Valid'), 'the configuration is valid')
  assert.equal(valid?.metadata.labels?.['metallb.io/component-type'], 'controller')
  await server.client.apply(pool('b', '192.0.2.3-192.0.2.9'))
  await observed(server.client, place, says('Invalid'), 'the overlap is reported')
  await server.client.delete(metallb('ConfigurationState', 'controller', {}))
  await observed(server.client, place, says('Invalid'), 'the overlap is reported again')
  await server.client.delete(pool('b'))
  await observed(server.client, place, says('Valid'), 'the configuration is valid again')
})

test('the controller writes nothing after a restart', async () => {
  for (const name of ['a', 'b', 'c', 'd', 'e']) await server.client.create(service(name))
  const place = { path: SERVICES, name: 'e' }
  await observed(server.client, place, (seen) => conditionOf(seen) === 'False poolExhausted', 'e reports poolExhausted')
  await sleep(QUIET_MS)
  assert.equal(await controller?.stop(), 0)
  const since = server.auditEvents().length
  controller = await startLeader(server.kubeconfigFor('controller'))
  await sleep(QUIET_MS)
  assert.deepEqual(writesSince(server, since), [])
})

test('the controller keeps its allocations through a 15 s API server outage and promptly allocates afterwards', async (context) => {
  await server.client.create(service('before'))
  const ip = await addressOf(server, 'before')
  await server.kill()
  await sleep(15_000)
  await server.start()
  const started = performance.now()
  await server.client.create(service('after'))
  assert.equal(await addressOf(server, 'after'), '192.0.2.2')
  const servedMs = performance.now() - started
  context.diagnostic(`address assigned ${(servedMs / 1000).toFixed(1)} s after the API server was ready`)
  assert.ok(servedMs < 10_000, 'allocation does not wait for the backoff that grew during the outage')
  assert.equal((await holdings(server)).get('before'), ip)
})

test('the controller records an event and logs a warning for a Service when no pool exists', async () => {
  await server.client.delete(pool('a', '192.0.2.1-192.0.2.4'))
  await server.client.create(service('web'))
  await observedAll(server.client, '/api/v1/namespaces/default/events', {
    holds: (events) => [...events.values()].some(saysNoPools),
    what: 'the Service has an event',
  })
  const line = controller?.lines.find(({ msg }) => msg.includes('no IPAddressPool is configured'))
  assert.deepEqual([line?.['level'], line?.['service']], ['warn', 'default/web'])
})
