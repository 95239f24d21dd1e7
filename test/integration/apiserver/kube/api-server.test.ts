// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the harness that the other integration tests rely on: a real API server that can be queried, killed and
 * compacted.
 */
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests, forEachConcurrently } from '../../../framework/apiserver/apply-manifests.ts'
import { isDeniedByRbac } from '../../../framework/apiserver/audit-log.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import {
  buildEndpointSlice,
  buildNamespace,
  buildPool,
  buildService,
  createNode,
} from '../../../framework/apiserver/object-builders.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'

const CONTROLLER = 'system:serviceaccount:metallb-system:controller'
const CRDS = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
const HANG_TIMEOUT_MS = 120_000
let server: ApiServer

before(async () => {
  server = await startApiServer()
})
after(async () => await server.stop())

test('the API server accepts and establishes all CRDs without schema violations', async () => {
  await applyCrds(server.client)
  const { items: crds } = await server.client.list(CRDS)
  assert.equal(crds.length, 12)
  for (const crd of crds) {
    const conditions = getNestedField(crd, 'status', 'conditions')
    assert.ok(Array.isArray(conditions))
    const all = conditions.map((condition) => [getNestedField(condition, 'type'), getNestedField(condition, 'status')])
    const expected = { NamesAccepted: 'True', Established: 'True' }
    assert.deepEqual(Object.fromEntries(all), expected, crd.metadata.name)
  }
})

test("kubectl works with the harness's kubeconfig and has the same version as the API server", async () => {
  const { stdout } = await promisify(execFile)(server.kubectl, [
    '--kubeconfig',
    server.kubeconfig,
    'version',
    '-o',
    'json',
  ])
  const { clientVersion, serverVersion } = JSON.parse(stdout)
  assert.match(serverVersion.gitVersion, /^v1\.\d+\.\d+$/)
  assert.equal(clientVersion.gitVersion, serverVersion.gitVersion)
})

test('the API server denies a service account without a role and records the user in the audit log', async () => {
  const { status } = await server.createClient(CONTROLLER).send('GET', '/api/v1/services')
  assert.equal(status, 403)
  const denials = server.readAuditEvents().filter(isDeniedByRbac)
  assert.deepEqual(
    denials.map(({ verb, user, objectRef }) => [verb, user.username, objectRef?.resource]),
    [['list', CONTROLLER, 'services']],
  )
})

test('the API server stores the objects of the test builders, including Node and Service status', async () => {
  await applyManifests(server.client, [
    buildNamespace(),
    buildPool('a', '192.0.2.0/24'),
    buildService('web'),
    buildEndpointSlice('web', ['node-1']),
  ])
  await createNode(server.client, 'node-1', { address: '10.0.0.1' })
  const node = await server.client.get('/api/v1/nodes/node-1')
  assert.deepEqual(getNestedField(node, 'status', 'addresses'), [{ type: 'InternalIP', address: '10.0.0.1' }])
  const web = { path: '/api/v1/namespaces/default/services', name: 'web' }
  const ingress = [{ ip: '192.0.2.1', ipMode: 'VIP' }]
  const seen = waitForObject(
    server.client,
    web,
    (found) => JSON.stringify(found).includes('192.0.2.1'),
    'web has an address',
  )
  await server.client.patchStatus(buildService('web'), { loadBalancer: { ingress } })
  assert.deepEqual((await seen)?.['status'], { loadBalancer: { ingress } })
})

test("the test harness's API server keeps its objects and its address after a kill and restart", async () => {
  const firstPid = server.pid
  await server.kill()
  await assert.rejects(server.client.get('/api/v1/nodes'))
  await server.restart()
  assert.notEqual(server.pid, firstPid)
  assert.equal((await server.client.list('/api/v1/nodes')).items.length, 1)
})

test('a watch from a compacted resourceVersion ends with 410 Gone', async () => {
  const { metadata } = await server.client.list('/api/v1/services')
  const names = Array.from({ length: 20 }, (_, index) => `later-${index}`)
  await forEachConcurrently(names, 4, (name) => server.client.create(buildService(name)))
  await server.compactEtcd()
  await server.restart()
  const events = server.client.watch('/api/v1/services', metadata.resourceVersion, AbortSignal.timeout(10_000))
  const { value } = await events.next()
  assert.equal(value?.type, 'ERROR')
  assert.equal(getNestedField(value?.object, 'code'), 410)
})

test('startApiServer does not keep its process alive, so that a test file with a failed set-up ends', () => {
  const script = `
    import { startApiServer } from '${import.meta.resolve('../../../framework/apiserver/api-server.ts')}'
    await startApiServer()`

  const result = spawnSync(process.execPath, ['--input-type=module', '--eval', script], { timeout: HANG_TIMEOUT_MS })

  assert.ifError(result.error)
  assert.equal(result.status, 0, String(result.stderr))
})
