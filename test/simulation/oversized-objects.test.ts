// SPDX-License-Identifier: Apache-2.0
/**
 * Tests objects with a field that exceeds its size limit in the cache. Such a field is unknown, so no decision may
 * treat the truncated part as complete.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseGlobalService } from '../../src/features/fleet/policy/parse-global-service.ts'
import { AllocationTable } from '../../src/ipam/allocation-table.ts'
import { convergeService } from '../../src/ipam/converge-service.ts'
import { buildStatusWrite } from '../../src/ipam/service-status.ts'
import { AddressConflictChecker } from '../../src/ipam/unallocated-pool-address-use.ts'
import { GLOBAL_SERVICES, NAMESPACES, SERVICES } from '../../src/kube/api-resources.ts'
import { createStatusWriter } from '../../src/kube/status-writer.ts'
import { ObjectTrimmer } from '../../src/kube/trim-cached-objects.ts'
import { systemClock } from '../../src/lib/clock.ts'
import type { KubeObject } from '../../src/lib/kube-object.ts'
import { parseService, trimServiceForSpeaker } from '../../src/model/service/service.ts'
import { resolveAssignedAddresses } from '../../src/plan/eligibility.ts'
import {
  buildL2Advertisement,
  buildNamespaceObject,
  buildPoolObject,
  loadTestConfig,
} from '../framework/builders/model/kube-objects.ts'
import { ScriptedKubeApi } from '../framework/fake/scripted-api.ts'

const ADDRESS = '192.0.2.1'
const ASSIGNED_STATUS = { loadBalancer: { ingress: [{ ip: ADDRESS }] } }
const createMap = (prefix = '') => Object.fromEntries(Array.from({ length: 200 }, (_, at) => [`${prefix}k${at}`, 'v']))
/** Port 443 comes after the limit of 1,000 ports, so it is truncated. */
const MANY_PORTS = [...Array.from({ length: 1000 }, (_, at) => ({ port: 1000 + at })), { port: 443 }]
const SHARING_ANNOTATIONS = { 'metallb.io/allow-shared-ip': 'key', 'metallb.io/loadBalancerIPs': ADDRESS }

type Parts = Readonly<{ metadata?: object; spec?: object; status?: object }>

function createService({ metadata, spec, status }: Parts): KubeObject {
  const trimmed = new ObjectTrimmer(SERVICES).trim({
    metadata: { name: 'web', namespace: 'shop', ...metadata },
    spec: { type: 'LoadBalancer', clusterIP: '10.96.0.1', ports: [{ port: 443 }], ...spec },
    status,
  })
  return trimmed ?? assert.fail('the Service has no name')
}

function parse(object: KubeObject) {
  const parsed = parseService(object, { fillDefaults: false })
  return parsed.ok ? parsed.service : assert.fail('the Service is invalid')
}

function loadModel(...objects: readonly KubeObject[]) {
  return loadTestConfig(...objects).model ?? assert.fail('the configuration is invalid')
}

/** Allocates the Services in the given order, and returns the addresses and the error code of each. */
function allocate(configuration: readonly KubeObject[], ...services: readonly Parts[]): readonly string[] {
  const table = new AllocationTable(loadModel(...configuration).pools)
  return services.map((parts) => {
    const { allocation, error } = convergeService(table, parse(createService(parts)))
    return [allocation?.ips, error?.code].filter(Boolean).join(' ')
  })
}

const createPool = (spec: object = {}) => buildPoolObject('a', [`${ADDRESS}/32`], spec)
const WITHOUT_LAST_LABEL = [{ matchExpressions: [{ key: 'k199', operator: 'DoesNotExist' }] }]

for (const { name, parts } of [
  { name: 'labels', parts: { metadata: { labels: createMap() } } },
  { name: 'MetalLB annotations', parts: { metadata: { annotations: createMap('metallb.io/') } } },
  {
    name: 'ports and a sharing key',
    parts: { metadata: { annotations: SHARING_ANNOTATIONS }, spec: { ports: MANY_PORTS } },
  },
  {
    name: 'selector entries and a sharing key',
    parts: {
      metadata: { annotations: SHARING_ANNOTATIONS },
      spec: { selector: createMap(), externalTrafficPolicy: 'Local' },
    },
  },
] as const) {
  test(`a Service with too many ${name} gets no new address, but keeps an assigned one`, () => {
    assert.deepEqual(allocate([createPool()], parts), ['objectTooLarge'])
    assert.deepEqual(allocate([createPool()], { ...parts, status: ASSIGNED_STATUS }), [`${ADDRESS} objectTooLarge`])
  })
}

test('a Service without a sharing key gets an address with any number of ports and selector entries', () => {
  const spec = { ports: MANY_PORTS, selector: createMap(), externalTrafficPolicy: 'Local' }
  assert.deepEqual(allocate([createPool()], { spec }), [ADDRESS])
})

test('two Services never share an address on a port that was dropped from one of them because it was oversized', () => {
  const small = { metadata: { name: 'small', annotations: SHARING_ANNOTATIONS } }
  const large = { metadata: { annotations: SHARING_ANNOTATIONS }, spec: { ports: MANY_PORTS }, status: ASSIGNED_STATUS }
  assert.deepEqual(allocate([createPool()], small, large), [ADDRESS, 'objectTooLarge'])
  assert.deepEqual(allocate([createPool()], large, small), [`${ADDRESS} objectTooLarge`, 'addressInUse'])
})

test('a Service with too many labels keeps its address in a pool that selects by labels', () => {
  const selecting = createPool({ serviceAllocation: { serviceSelectors: [{ matchLabels: { k199: 'v' } }] } })
  const parts = { metadata: { labels: createMap() }, status: ASSIGNED_STATUS }
  assert.deepEqual(allocate([selecting], parts), [`${ADDRESS} objectTooLarge`])
})

test("a Namespace with too many labels neither matches a pool's selector nor falls back to another pool", () => {
  const large = new ObjectTrimmer(NAMESPACES).trim({ metadata: { name: 'shop', labels: createMap() } })
  assert.ok(large)
  const selecting = createPool({ serviceAllocation: { namespaceSelectors: WITHOUT_LAST_LABEL } })
  const objects = [
    large,
    buildNamespaceObject('bank', { k199: 'v' }),
    selecting,
    buildPoolObject('public', ['203.0.113.1/32']),
  ]
  const otherTenant = { metadata: { namespace: 'bank', annotations: { 'metallb.io/address-pool': 'a' } } }
  assert.deepEqual(allocate(objects, {}, otherTenant), ['objectTooLarge', 'poolNotForService'])
  assert.deepEqual(allocate(objects, { status: ASSIGNED_STATUS }), [ADDRESS])
})

const MANY_ADDRESSES = { loadBalancer: { ingress: Array.from({ length: 300 }, () => ({ ip: ADDRESS })) } }

for (const { name, parts, advertisement, expected } of [
  {
    name: 'labels that no selector uses',
    parts: { metadata: { labels: createMap() } },
    advertisement: {},
    expected: 'announced',
  },
  {
    name: "labels for an advertisement's selector",
    parts: { metadata: { labels: createMap() } },
    advertisement: { serviceSelectors: WITHOUT_LAST_LABEL },
    expected: 'objectTooLarge',
  },
  {
    name: 'MetalLB annotations',
    parts: { metadata: { annotations: createMap('fleet.metallb.io/') } },
    advertisement: {},
    expected: 'objectTooLarge',
  },
  { name: 'addresses', parts: { status: MANY_ADDRESSES }, advertisement: {}, expected: 'objectTooLarge' },
  { name: 'ports', parts: { spec: { ports: MANY_PORTS } }, advertisement: {}, expected: 'announced' },
] as const) {
  test(`the speaker's decision for a Service with too many ${name} that is restored from its checkpoint is ${expected}`, () => {
    const stored = JSON.parse(
      JSON.stringify(trimServiceForSpeaker(createService({ status: ASSIGNED_STATUS, ...parts }))),
    )
    const assigned = resolveAssignedAddresses(
      parse(stored),
      loadModel(createPool(), buildL2Advertisement('a', advertisement)),
    )
    assert.equal(assigned.ok ? 'announced' : assigned.skipped.reason, expected)
  })
}

test('a Service of another class with too many addresses gets an objectTooLarge Warning event', () => {
  const service = parse(createService({ status: MANY_ADDRESSES }))
  const [event] = new AddressConflictChecker(new AllocationTable([])).getWarnings({ service, isForeign: true })
  assert.equal(event?.reason, 'objectTooLarge')
})

test('the controller patches the status of an oversized object without writing its truncated fields back', async () => {
  const conditions = Array.from({ length: 40 }, (_, at) => ({ type: `example.com/c${at}`, status: 'True' }))
  const object = createService({ status: { ...MANY_ADDRESSES, conditions } })
  const condition = { status: 'False', reason: 'otherLoadBalancer', message: 'a' } as const
  const api = new ScriptedKubeApi()
  const options = {
    api,
    versions: { recordWrite() {} },
    mayWrite: () => true,
    clock: systemClock,
    getOwner: () => null,
  }

  const write = buildStatusWrite(
    object,
    { ips: [], pool: null, condition, announced: null, isExternallyManaged: true },
    'now',
  )
  api.responses.push({})
  await createStatusWriter({ ...options, component: 'controller' }).writeStatus(write)

  const [request] = api.requests
  assert.equal(request?.contentType, 'application/strategic-merge-patch+json')
  assert.deepEqual(request.body, {
    metadata: { resourceVersion: '', annotations: { 'metallb.io/ip-allocated-from-pool': null } },
    status: {
      conditions: [
        { type: 'metallb.io/AddressAssigned', ...condition, reason: 'OtherLoadBalancer', lastTransitionTime: 'now' },
        { type: 'metallb.io/Announced', $patch: 'delete' },
      ],
    },
  })
})

test('a GlobalService with an oversized spec is invalid instead of falling back to defaults', () => {
  const spec = { address: 'x'.repeat(50_000) }
  const object = new ObjectTrimmer(GLOBAL_SERVICES).trim({ metadata: { name: 'web' }, spec })
  const parsed = object && parseGlobalService(object)
  assert.deepEqual(parsed?.ok === false && parsed.problems.map(({ code }) => code), ['objectTooLarge'])
})
