// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the grace periods for Services whose address is in no pool, at the start of a leadership term, during a
 * restore, or during a pool change, and for Services that share an address and are edited one by one.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withReplacesAnnotation } from '../../../test/framework/builders/model/kube-objects.ts'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { MemoryApiServer } from '../../../test/framework/fake/memory-api-server.ts'
import { parseServiceStatus } from '../../ipam/service-status.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { createLog } from '../../lib/log.ts'
import { getNestedString } from '../../lib/unstructured.ts'
import { Controller } from '../controller.ts'

const buildMetadata = (name: string, namespace: string) => ({ name, namespace, labels: {}, annotations: {} })
const buildPool = (name: string, addresses: string): KubeObject => ({
  apiVersion: 'metallb.io/v1beta1',
  kind: 'IPAddressPool',
  metadata: buildMetadata(name, 'metallb-system'),
  spec: { addresses: [addresses] },
})
const A = buildPool('a', '192.0.2.1-192.0.2.9')
const NARROWED = buildPool('a', '192.0.2.1-192.0.2.3')
const B = buildPool('b', '198.51.100.1-198.51.100.9')
const buildAssignedService = (name: string, ip: string): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: buildMetadata(name, 'default'),
  spec: { type: 'LoadBalancer', ports: [{ port: 80 }] },
  status: { loadBalancer: { ingress: [{ ip }] } },
})

async function createFixture(...objects: readonly KubeObject[]) {
  const api = new MemoryApiServer({ versioned: true })
  api.apply(...objects)
  const client = api.createClient()
  const clock = new SimClock()
  const crdState: { reason: string | null } = { reason: null }
  const warnings: string[] = []
  const controller = new Controller({
    source: client,
    sink: client,
    log: createLog('warn', (line) => warnings.push(getNestedString(JSON.parse(line), 'msg'))),
    clock,
    namespace: 'metallb-system',
    classes: [],
    fillDefaults: true,
    installation: {
      check: async () => {
        const { reason } = crdState
        return () => reason
      },
    },
  })
  await controller.start()
  /** Advances the clock by `ms` and returns the address of each Service. */
  const after = async (ms: number) => {
    await clock.advance(ms)
    await controller.idle()
    const services = [...api.objects.values()].filter(({ kind }) => kind === 'Service')
    return services.map((object) => `${object.metadata.name} ${parseServiceStatus(object).ips.join()}`).join(', ')
  }
  return { api, controller, crdState, warnings, after }
}

test('the controller keeps the addresses of all Services indefinitely while no pool exists at all', async () => {
  const { after } = await createFixture(
    buildAssignedService('web', '192.0.2.1'),
    buildAssignedService('db', '198.51.100.1'),
  )
  assert.equal(await after(3_600_000), 'web 192.0.2.1, db 198.51.100.1')
})

test('the controller keeps the addresses of all Services while their missing pools are recreated one by one', async () => {
  const { api, after } = await createFixture(
    buildAssignedService('web', '192.0.2.1'),
    buildAssignedService('db', '198.51.100.1'),
  )
  api.apply(A)
  assert.equal(await after(9000), 'web 192.0.2.1, db 198.51.100.1')
  api.apply(B)
  assert.equal(await after(60_000), 'web 192.0.2.1, db 198.51.100.1')
})

test("the controller reallocates a Service's address after 10 s if its pool is still missing, and does not delay new Services", async () => {
  const { api, after } = await createFixture(A, buildAssignedService('db', '198.51.100.1'))
  api.apply({ ...buildAssignedService('new', ''), status: {} })
  assert.equal(await after(9000), 'db 198.51.100.1, new 192.0.2.1')
  assert.equal(await after(1000), 'db 192.0.2.2, new 192.0.2.1')
})

test('MissingPoolGracePeriod keeps addresses while the IPAddressPool CRD is missing or being deleted', async () => {
  const { crdState, after } = await createFixture(A, buildAssignedService('db', '198.51.100.1'))
  crdState.reason = 'the definition is being deleted'
  assert.equal(await after(60_000), 'db 198.51.100.1')
  crdState.reason = null
  assert.equal(await after(10_000), 'db 192.0.2.1')
})

/** Starts a controller with two pools, and deletes the one of the Service `db` after `uptimeMs`. */
async function deletePoolInUse(uptimeMs = 60_000) {
  const fixture = await createFixture(A, B, buildAssignedService('db', '198.51.100.7'))
  await fixture.after(uptimeMs)
  fixture.api.delete('IPAddressPool', 'metallb-system', 'b')
  await fixture.after(0)
  return fixture
}

for (const uptimeMs of [0, 60_000]) {
  test(`Controller releases an address 10 s after its pool is deleted, ${uptimeMs} ms into its term`, async () => {
    const { after } = await deletePoolInUse(uptimeMs)
    assert.equal(await after(9900), 'db 198.51.100.7')
    assert.equal(await after(100), 'db 192.0.2.1')
  })
}

for (const name of ['b', 'renamed']) {
  test(`Controller keeps an address each time that its deleted pool returns within 10 s as ${name}`, async () => {
    const { api, after } = await deletePoolInUse()
    for (let round = 0; round < 2; round++) {
      await after(9000)
      api.apply(buildPool(name, '198.51.100.1-198.51.100.9'))
      await after(0)
      assert.equal(await after(60_000), 'db 198.51.100.7')
      api.delete('IPAddressPool', 'metallb-system', name)
      await after(0)
    }
  })
}

test('Controller does not wait longer for a deleted pool because the Service or another pool changes', async () => {
  const { api, after } = await deletePoolInUse()
  await after(5000)
  api.apply(NARROWED, buildAssignedService('db', '198.51.100.7'))
  await after(0)
  assert.equal(await after(4900), 'db 198.51.100.7')
  assert.equal(await after(100), 'db 192.0.2.1')
})

test('Controller waits 10 s for a renamed pool although the Service named it before the old one was deleted', async () => {
  const { api, after } = await createFixture(A, B, buildAssignedService('web', '192.0.2.7'))
  await after(60_000)
  api.apply(withPoolAnnotation(api, 'new'))
  await after(0)
  api.delete('IPAddressPool', 'metallb-system', 'a')
  await after(0)
  assert.equal(await after(9900), 'web 192.0.2.7')
  assert.equal(await after(100), 'web ')
})

test('Controller does not add the grace period of a changed pool to that of the last pool', async () => {
  const { api, after } = await deletePoolInUse()
  api.delete('IPAddressPool', 'metallb-system', 'a')
  await after(0)
  await after(60_000)
  api.apply(buildPool('b', '198.51.100.1/32'))
  await after(0)
  assert.equal(await after(9900), 'db 198.51.100.7')
  assert.equal(await after(100), 'db 198.51.100.1')
})

test('the controller keeps the addresses of Services that are restored before their pools', async () => {
  const { api, after } = await createFixture()
  await after(60_000)
  api.apply(buildAssignedService('web', '192.0.2.7'), buildAssignedService('db', '198.51.100.7'))
  assert.equal(await after(60_000), 'web 192.0.2.7, db 198.51.100.7')
  api.apply(A)
  assert.equal(await after(9000), 'web 192.0.2.7, db 198.51.100.7')
  api.apply(B)
  assert.equal(await after(60_000), 'web 192.0.2.7, db 198.51.100.7')
})

test('the controller keeps the address of a Service that is restored within 10 s of the first pool, but not later', async () => {
  const { api, after } = await createFixture()
  api.apply(A)
  await after(0)
  await after(9000)
  api.apply(buildAssignedService('db', '198.51.100.7'))
  assert.equal(await after(0), 'db 198.51.100.7')
  assert.equal(await after(1000), 'db 192.0.2.1')
  api.apply(buildAssignedService('late', '198.51.100.8'))
  assert.equal(await after(0), 'db 192.0.2.1, late 192.0.2.2')
})

test('the controller releases nothing when the last pool is deleted, until 10 s after the next is created', async () => {
  const { api, after } = await createFixture(B, buildAssignedService('db', '198.51.100.7'))
  await after(60_000)
  api.delete('IPAddressPool', 'metallb-system', 'b')
  await after(0)
  assert.equal(await after(60_000), 'db 198.51.100.7')
  api.apply(A)
  await after(0)
  assert.equal(await after(9000), 'db 198.51.100.7')
  assert.equal(await after(1000), 'db 192.0.2.1')
})

test('the controller keeps a restored address that is in the first pool while the requested pool is still missing', async () => {
  const { api, after } = await createFixture(buildAssignedService('web', '192.0.2.7'))
  api.apply(withPoolAnnotation(api, 'new'), A)
  await after(0)
  assert.equal(await after(9000), 'web 192.0.2.7')
  api.apply(NEW)
  assert.equal(await after(60_000), 'web 192.0.2.7')
})

const buildDualPool = (ipv4: string) => ({ ...A, spec: { addresses: [ipv4, '2001:db8::1/128'] } })
const buildDual = (name: string, ip: string) => ({
  ...buildAssignedService(name, ip),
  spec: { type: 'LoadBalancer', ipFamilyPolicy: 'PreferDualStack', ipFamilies: ['IPv4', 'IPv6'] },
})

test('the controller does not spin on a Service that waits for its second address when its first leaves the pool', async () => {
  const services = [buildDual('a', '192.0.2.1'), buildDual('b', '192.0.2.7')]
  const { api, after } = await createFixture(buildDualPool('192.0.2.1-192.0.2.9'), ...services)
  assert.equal(await after(0), 'a 192.0.2.1,2001:db8::1, b 192.0.2.7')
  api.apply(buildDualPool('192.0.2.1-192.0.2.2'))
  assert.equal(await after(0), 'a 192.0.2.1,2001:db8::1, b 192.0.2.7')
  assert.equal(await after(3000), 'a 192.0.2.1,2001:db8::1, b 192.0.2.2')
})

test('the grace period for a missing pool does not delay releasing the address of a Service that is no longer a LoadBalancer', async () => {
  const { api, after } = await createFixture(buildAssignedService('web', '192.0.2.1'))
  api.apply({ ...buildAssignedService('web', '192.0.2.1'), spec: { type: 'ClusterIP', ports: [{ port: 80 }] } })
  assert.equal(await after(0), 'web ')
})

const NEW = withReplacesAnnotation(buildPool('new', '192.0.2.4-192.0.2.9'), 'a')

/** Returns the current Service `web` with its address-pool annotation set to `name`. */
function withPoolAnnotation(api: MemoryApiServer, name: string): KubeObject {
  const web = api.objects.get('Service/default/web') ?? assert.fail()
  const annotations = { ...web.metadata.annotations, 'metallb.io/address-pool': name }
  return { ...web, metadata: { ...web.metadata, annotations } }
}

for (const order of ['new old web', 'new web old', 'old new web', 'old web new', 'web new old', 'web old new']) {
  test(`PoolChangeGracePeriod keeps a Service's address while a pool split is applied in the order ${order}`, async () => {
    const { api, after } = await createFixture(A, buildAssignedService('web', '192.0.2.7'))
    await after(0)
    for (const step of order.split(' ')) {
      api.apply(step === 'web' ? withPoolAnnotation(api, 'new') : step === 'old' ? NARROWED : NEW)
      assert.equal(await after(1000), 'web 192.0.2.7', step)
    }
    assert.equal(await after(60_000), 'web 192.0.2.7')
  })
}

test('PoolChangeGracePeriod releases an address after 3 s if no new pool appears, and does not reassign it earlier', async () => {
  const { api, after } = await createFixture(buildPool('a', '192.0.2.7/32'), buildAssignedService('web', '192.0.2.7'))
  await after(0)
  api.apply(withPoolAnnotation(api, 'new'), { ...buildAssignedService('next', ''), status: {} })
  assert.equal(await after(0), 'web 192.0.2.7, next ')
  assert.equal(await after(3000), 'web , next 192.0.2.7')
  api.apply(NARROWED)
  assert.equal(await after(0), 'web , next 192.0.2.7')
  assert.equal(await after(3000), 'web , next 192.0.2.1')
})

const SHARERS = ['a', 'b', 'c']

/** Starts a controller with three Services that share 192.0.2.7, and returns a function that edits one of them. */
async function createSharingFixture({
  retainFor,
  requests,
}: Readonly<{ retainFor?: string; requests?: boolean }> = {}) {
  const buildSharer = (name: string, { key = 'k', port = 80 + SHARERS.indexOf(name), policy = 'Cluster' } = {}) => ({
    ...buildAssignedService(name, '192.0.2.7'),
    metadata: { ...buildMetadata(name, 'default'), annotations: { 'metallb.io/allow-shared-ip': key } },
    spec: {
      type: 'LoadBalancer',
      selector: { app: 'x' },
      ports: [{ port }],
      externalTrafficPolicy: policy,
      ...(requests && { loadBalancerIP: '192.0.2.7' }),
    },
  })
  const pool = { ...A, spec: { addresses: ['192.0.2.1-192.0.2.9'], ...(retainFor && { retainFor }) } }
  const fixture = await createFixture(pool, ...SHARERS.map((name) => buildSharer(name)))
  await fixture.after(60_000)
  const edit = async (...args: Parameters<typeof buildSharer>) => {
    fixture.api.apply(buildSharer(...args))
    await fixture.after(0)
  }
  return { ...fixture, edit }
}

const ALL_SHARE = 'a 192.0.2.7, b 192.0.2.7, c 192.0.2.7'
const SHARING_EDITS = [
  { name: 'traffic policy', change: () => ({ policy: 'Local' }) },
  { name: 'sharing key', change: () => ({ key: 'renamed' }) },
  { name: 'ports', change: (at: number) => ({ port: [81, 80, 82][at] ?? 0 }) },
  { name: 'sharing key in a pool with retention', change: () => ({ key: 'renamed' }), retainFor: '1h' },
  { name: 'sharing key while they request it', change: () => ({ key: 'renamed' }), retainFor: '1h', requests: true },
]
for (const { name, change, ...options } of SHARING_EDITS) {
  test(`Controller leaves a shared address to Services that change their ${name} within 3 s`, async () => {
    const { api, after, edit } = await createSharingFixture(options)
    for (const [at, sharer] of SHARERS.entries()) {
      await edit(sharer, change(at))
      assert.equal(await after(1400), ALL_SHARE, sharer)
    }
    assert.equal(await after(60_000), ALL_SHARE)
    assert.deepEqual(
      api.eventWrites.filter(({ type }) => type === 'Warning'),
      [],
    )
    const states = [...api.objects.values()].map(({ status }) => getNestedString(status, 'state'))
    assert.ok(!states.includes('Retained'))
  })
}

test('Controller moves a Service 3 s after it alone has broken a condition for sharing', async () => {
  const { after, edit } = await createSharingFixture()
  await edit('b', { policy: 'Local' })
  assert.equal(await after(2900), ALL_SHARE)
  assert.equal(await after(100), 'a 192.0.2.7, b 192.0.2.1, c 192.0.2.7')
})

test('Controller moves a Service at once that gives up its sharing key, or never had the shared address', async () => {
  const { after, edit } = await createSharingFixture()
  await edit('b', { key: '' })
  await edit('d', { key: 'other' })
  assert.equal(await after(0), 'a 192.0.2.7, b 192.0.2.1, c 192.0.2.7, d 192.0.2.2')
})

test('the controller logs how many Services have an address outside all pools', async () => {
  const { warnings, after } = await createFixture(
    buildAssignedService('web', '192.0.2.1'),
    buildAssignedService('db', '198.51.100.1'),
  )

  await after(0)

  assert.deepEqual(warnings, [
    '2 Services have addresses outside all pools; they keep them until the pools have been stable for 10 s',
  ])
})
