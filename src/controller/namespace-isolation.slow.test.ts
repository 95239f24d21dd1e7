// SPDX-License-Identifier: Apache-2.0
/**
 * Property test of namespace isolation. Every string that belongs to another namespace contains MARK. After a random
 * history, nothing that the controller has written into the tenant's namespace may contain MARK.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { MemoryApiServer } from '../../test/framework/fake/memory-api-server.ts'
import { systemClock } from '../lib/clock.ts'
import { convertCodeToApiReason } from '../lib/event-condition-reason.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { createLog } from '../lib/log.ts'
import { getNestedList, getNestedString } from '../lib/unstructured.ts'
import { RESERVATION_ANNOTATION } from '../model/pool/reservation.ts'
import { Controller } from './controller.ts'

const MARK = 'secret'
const TENANT = 'tenant'
const FOREIGN = `${MARK}-namespace`
const METALLB_NAMESPACE = 'metallb-system'
const [FIRST, SECOND, PRIVATE, LABELED] = ['192.0.2.1', '192.0.2.2', '192.0.2.8', '192.0.2.9']
const RESERVATIONS = ['door', `${MARK}-door`]

type Step = (api: MemoryApiServer) => void

function createObject(apiVersion: string, kind: string, name: string, spec: object): KubeObject {
  return { apiVersion, kind, metadata: { name, namespace: METALLB_NAMESPACE, labels: {}, annotations: {} }, spec }
}

const createPool = (name: string, range: string, spec: object) =>
  createObject('metallb.io/v1beta1', 'IPAddressPool', name, { addresses: [range], ...spec })

const OPEN_POOL = createPool('open', `${FIRST}-${SECOND}`, { retainFor: '1h', allowExternalIPs: true })
const CLOSED_POOLS = [
  createPool('private', `${PRIVATE}/32`, { serviceAllocation: { namespaces: [FOREIGN] } }),
  createPool('labeled', `${LABELED}/32`, {
    serviceAllocation: { serviceSelectors: [{ matchLabels: { [`${MARK}-label`]: `${MARK}-value` } }] },
  }),
]

const rarely = <T>(...values: T[]) =>
  fc.oneof({ arbitrary: fc.constant(undefined), weight: 4 }, fc.constantFrom(...values))
const dropUndefined = <T>(fields: Record<string, T | undefined>) =>
  Object.fromEntries(Object.entries(fields).filter((entry): entry is [string, T] => entry[1] !== undefined))

/**
 * Generates random operations on Services. Every string of a Service contains `prefix`, except the sharing key
 * `agreed`, which both namespaces know.
 */
function generateServiceSteps(namespace: string, prefix: string): fc.Arbitrary<Step> {
  const choices = fc.record({
    name: fc.constantFrom(`${prefix}-a`, `${prefix}-b`),
    action: fc.constantFrom('apply', 'apply', 'apply', 'apply', 'delete', 'otherClass'),
    address: fc.constantFrom(undefined, FIRST, FIRST, FIRST, SECOND, PRIVATE, LABELED),
    key: fc.constantFrom(undefined, `${prefix}-key`, 'agreed', 'agreed'),
    port: fc.constantFrom(80, 443),
    pool: rarely('open', 'private', 'labeled'),
    reservation: rarely(...(namespace === TENANT ? ['door'] : RESERVATIONS)),
    externalIp: rarely(FIRST, SECOND),
    policy: rarely('Local'),
  })
  return choices.map((one) => (api) => {
    const { name, action } = one
    if (action === 'delete') return api.delete('Service', namespace, name)
    const annotations = dropUndefined({
      'metallb.io/loadBalancerIPs': one.address,
      'metallb.io/allow-shared-ip': one.key,
      'metallb.io/address-pool': one.pool,
      [`metallb.io/${prefix}-unknown`]: prefix,
      [RESERVATION_ANNOTATION]: one.reservation,
    })
    const spec = dropUndefined<unknown>({
      type: 'LoadBalancer',
      ports: [{ name: prefix, port: one.port }],
      selector: { [prefix]: prefix },
      externalIPs: one.externalIp && [one.externalIp],
      externalTrafficPolicy: one.policy,
    })
    const metadata = { name, namespace, labels: { [`${prefix}-label`]: `${prefix}-value` }, annotations }
    const service = { apiVersion: 'v1', kind: 'Service', metadata, spec }
    if (action === 'apply') return api.apply(service)
    api.put({
      ...service,
      spec: { ...spec, loadBalancerClass: `${prefix}.example/gateway` },
      status: { loadBalancer: { ingress: [{ ip: one.address ?? FIRST }] } },
    })
  })
}

/**
 * Generates random AddressReservations. One with a marked name is never for the tenant; the other may be for both
 * namespaces.
 */
const reservationSteps: fc.Arbitrary<Step> = fc
  .record({
    name: fc.constantFrom(...RESERVATIONS),
    address: fc.constantFrom(FIRST, FIRST, SECOND),
    isShared: fc.boolean(),
    service: fc.constantFrom(undefined, `${FOREIGN}/${MARK}-a`, `${TENANT}/own-a`),
    takeFrom: rarely(`${FOREIGN}/${MARK}-b`, `${MARK} is malformed`),
  })
  .map(({ name, address, isShared, service, takeFrom }) => (api) => {
    const isMarked = name.includes(MARK)
    const spec = dropUndefined<unknown>({
      addresses: [address],
      namespaces: isShared && !isMarked ? [FOREIGN, TENANT] : [FOREIGN],
      service: isMarked && service?.startsWith(TENANT) ? undefined : service,
      takeFrom,
    })
    api.put(createObject('ipam.metallb.io/v1alpha1', 'AddressReservation', name, spec))
  })

const steps = fc.oneof(
  { arbitrary: generateServiceSteps(TENANT, 'own'), weight: 6 },
  { arbitrary: generateServiceSteps(FOREIGN, MARK), weight: 5 },
  { arbitrary: reservationSteps, weight: 1 },
)

/** Runs a controller through the history and returns the fake API server. */
async function runHistory(pools: readonly KubeObject[], history: readonly Step[]): Promise<MemoryApiServer> {
  const api = new MemoryApiServer()
  api.apply(...pools)
  const client = api.createClient()
  const common = {
    log: createLog('none'),
    clock: systemClock,
    namespace: METALLB_NAMESPACE,
    classes: [],
    fillDefaults: true,
  }
  const controller = new Controller({ source: client, sink: client, ...common })
  await controller.start()
  try {
    for (const step of history) {
      step(api)
      await controller.idle()
    }
  } finally {
    await controller.stop()
  }
  return api
}

/**
 * Event and failure reasons that involve a second Service, a reservation or a restricted pool. The histories must
 * produce each of them.
 */
const EXPECTED_REASONS = [
  'AddressInUse',
  'SharingKeyMismatch',
  'TrafficPolicyMismatch',
  'PortInUse',
  'AddressRetained',
  'AddressReserved',
  'InvalidReservation',
  'PoolExhausted',
  'PoolNotForService',
  'NoAvailablePool',
  'duplicateAddress',
  'retainedAddressReassigned',
  'ClearAssignment',
]

test("Controller never leaks a string of another namespace into a tenant's events, conditions or annotations", async () => {
  const seen = new Set<string>()
  const histories = fc.array(steps, { minLength: 20, maxLength: 30 })

  for (const { pools, numRuns } of [
    { pools: [OPEN_POOL, ...CLOSED_POOLS], numRuns: 60 },
    { pools: CLOSED_POOLS, numRuns: 10 },
  ] as const) {
    const property = fc.property(histories, async (history) => {
      const api = await runHistory(pools, history)

      const writes = [...api.eventWrites, ...api.statusWrites].filter(({ object }) => object.namespace === TENANT)
      for (const write of writes) {
        assert.ok(!JSON.stringify(write).includes(MARK), JSON.stringify(write))
        const reasoned = 'reason' in write ? [write] : getNestedList(write.status, 'conditions')
        for (const one of reasoned) seen.add(convertCodeToApiReason(getNestedString(one, 'reason')))
      }
    })
    await fc.assert(property, { numRuns, seed: 1, endOnFailure: true })
  }

  assert.deepEqual(
    EXPECTED_REASONS.filter((reason) => !seen.has(convertCodeToApiReason(reason))),
    [],
  )
})

const INVALID_ALLOCATIONS = [
  { serviceSelectors: [{ matchLabels: { [`${MARK}-label`]: 'no value' } }] },
  { serviceSelectors: [{ matchLabels: { [`${MARK} label`]: 'value' } }] },
  { serviceSelectors: [{ matchExpressions: [{ key: 'label', operator: 'In', values: [`${MARK} value`] }] }] },
  { namespaceSelectors: [{ matchLabels: { team: `${MARK} value` } }] },
]

test('Controller does not reveal the labels of an invalid pool selector to a tenant waiting for that pool', async () => {
  const metadata = { name: 'web', namespace: TENANT, labels: {}, annotations: { 'metallb.io/address-pool': 'vip' } }
  const waiting = { apiVersion: 'v1', kind: 'Service', metadata, spec: { type: 'LoadBalancer', ports: [{ port: 80 }] } }
  for (const serviceAllocation of INVALID_ALLOCATIONS) {
    const invalid = createPool('vip', `${PRIVATE}/32`, { serviceAllocation })
    for (const initial of [OPEN_POOL, invalid]) {
      const api = await runHistory([initial], [(one) => one.apply(invalid, waiting)])
      const written = JSON.stringify(
        [...api.eventWrites, ...api.statusWrites].filter(({ object }) => object.namespace === TENANT),
      )
      assert.match(written, /IPAddressPool vip spec\.serviceAllocation\.\w+Selectors\[0\]/)
      assert.ok(!written.includes(MARK), written)
    }
  }
})
