// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import * as fc from 'fast-check'
import { CACHED_FIELD_SIZE_LIMITS } from '../lib/cached-field-size-limits.ts'
import { SOURCE_RANGES_ANNOTATION } from '../lib/kube-object.ts'
import { getNestedField, getNestedList, isRecord } from '../lib/unstructured.ts'
import { type ApiResource, ENDPOINT_SLICES, GLOBAL_SERVICES, NAMESPACES, SERVICES } from './api-resources.ts'
import { ObjectTrimmer } from './trim-cached-objects.ts'

const METADATA = {
  labels: { app: 'web', 'kubernetes.io/service-name': 'web' },
  annotations: { note: 'x', 'metallb.io/address-pool': 'a' },
  finalizers: ['example.com/a'],
  ownerReferences: [{ name: 'a' }],
  managedFields: [{ manager: 'a' }],
  generateName: 'a',
}
const CONDITIONS = [
  { type: 'example.com/Ready', status: 'True', reason: 'A', message: 'a' },
  { type: 'metallb.io/Announced', status: 'True', reason: 'A', message: 'a' },
]
const SERVICE = {
  metadata: METADATA,
  spec: {
    type: 'LoadBalancer',
    clusterIP: '10.96.0.1',
    clusterIPs: ['10.96.0.1'],
    ipFamilies: ['IPv4'],
    ipFamilyPolicy: 'SingleStack',
    externalTrafficPolicy: 'Local',
    healthCheckNodePort: 30_001,
    externalName: 'a',
    externalIPs: ['192.0.2.9'],
    loadBalancerIP: '192.0.2.1',
    loadBalancerClass: 'a',
    loadBalancerSourceRanges: ['10.0.0.0/8'],
    selector: { app: 'web' },
    ports: [{ name: 'a', appProtocol: 'a', protocol: 'TCP', port: 80, targetPort: 'http', nodePort: 30_000 }],
  },
  status: {
    loadBalancer: { ingress: [{ ip: '192.0.2.1', hostname: 'a', ports: [{ port: 80, error: 'a' }] }] },
    conditions: CONDITIONS,
  },
}
const ENDPOINT = { addresses: ['10.0.0.1'], nodeName: 'a', conditions: { ready: true }, hints: { forZones: ['a'] } }
const GLOBAL_SPEC = { address: 'a', hostnames: ['a'], clusters: [{ name: 'a' }], healthCheck: { http: { path: '/' } } }

/** Each kind that tenants can write, with a sample object and the maximum JSON length after trimming. */
const TENANT_KIND_CASES: readonly Readonly<{ resource: ApiResource; sample: object; maxChars: number }>[] = [
  { resource: SERVICES, sample: SERVICE, maxChars: 400_000 },
  {
    resource: ENDPOINT_SLICES,
    sample: { metadata: METADATA, endpoints: [ENDPOINT], ports: [{ name: 'a' }] },
    maxChars: 400_000,
  },
  {
    resource: NAMESPACES,
    sample: { metadata: METADATA, spec: { finalizers: ['a'] }, status: { conditions: CONDITIONS } },
    maxChars: 10_000,
  },
  {
    resource: GLOBAL_SERVICES,
    sample: { metadata: METADATA, spec: GLOBAL_SPEC, status: { conditions: CONDITIONS } },
    maxChars: 200_000,
  },
]

const HUGE = 'x'.repeat(500_000)
const MANY_KEYS = Object.fromEntries(Array.from({ length: 1200 }, (_, at) => [`k${at}`, HUGE.slice(0, 400)]))
type Inflation = (value: unknown) => unknown
const INFLATIONS: Readonly<Record<string, Inflation>> = {
  'a long string': () => HUGE,
  'a nested long string': (value) => (Array.isArray(value) ? [{ a: [HUGE] }] : { a: [HUGE] }),
  'a long key': (value) => ({ ...(isRecord(value) && value), [HUGE]: 'a' }),
  'many entries': (value) => (Array.isArray(value) ? Array(20_000).fill(value[0]) : MANY_KEYS),
}

function listPaths(value: unknown, path: readonly string[] = []): (readonly string[])[] {
  const children = typeof value === 'object' && value !== null ? Object.entries(value) : []
  return children.flatMap(([key, child]) => [[...path, key], ...listPaths(child, [...path, key])])
}

function inflate(value: unknown, [key, ...rest]: readonly string[], inflation: Inflation): unknown {
  if (key === undefined) return inflation(value)
  if (Array.isArray(value)) return value.map((item, at) => (`${at}` === key ? inflate(item, rest, inflation) : item))
  return isRecord(value) ? { ...value, [key]: inflate(value[key], rest, inflation) } : value
}

/** Trims an object after restoring a valid name. The name is not inflated because the API server limits it. */
function trim(resource: ApiResource, object: unknown) {
  const named = inflate(object, ['metadata'], (metadata) => ({ ...(isRecord(metadata) && metadata), name: 'a' }))
  const trimmed = new ObjectTrimmer(resource).trim(named)
  assert.ok(trimmed)
  return trimmed
}

for (const { resource, sample, maxChars } of TENANT_KIND_CASES) {
  const paths = listPaths(sample)
  test(`ObjectTrimmer limits the size of a watched ${resource.kind} no matter which of its fields is oversized`, () => {
    for (const path of paths) {
      for (const [name, inflation] of Object.entries(INFLATIONS)) {
        const { length } = JSON.stringify(trim(resource, inflate(sample, path, inflation)))
        assert.ok(length < Math.min(maxChars, 150_000), `${name} in ${path.join('.')}: ${length} characters are kept`)
      }
    }
  })

  test(`ObjectTrimmer limits the size of a watched ${resource.kind} that has several oversized fields`, async () => {
    const step = fc.tuple(fc.constantFrom(...paths), fc.constantFrom(...Object.values(INFLATIONS).slice(0, 3)))
    const property = fc.property(fc.array(step, { minLength: 2, maxLength: 8 }), (steps) => {
      const object = steps.reduce<unknown>((before, [path, inflation]) => inflate(before, path, inflation), sample)
      return JSON.stringify(trim(resource, object)).length < maxChars
    })
    await fc.assert(property, { numRuns: 20 })
  })

  test(`ObjectTrimmer marks nothing as truncated in an ordinary ${resource.kind}`, () => {
    assert.equal(trim(resource, sample).metadata.truncated, undefined)
  })
}

const createMap = (count: number, prefix = '') =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`${prefix}k${at}`, '']))
const createList = (count: number, item: unknown) => Array<unknown>(count).fill(item)

for (const { field, create } of [
  { field: 'metadata.labels', create: createMap },
  { field: 'metadata.annotations', create: (count: number) => createMap(count, 'metallb.io/') },
  { field: 'spec.selector', create: createMap },
  { field: 'spec.ports', create: (count: number) => createList(count, { port: 80 }) },
  { field: 'spec.loadBalancerSourceRanges', create: (count: number) => createList(count, '10.0.0.0/8') },
  { field: 'status.conditions', create: (count: number) => createList(count, { type: 'a' }) },
  { field: 'status.loadBalancer.ingress', create: (count: number) => createList(count, { ip: '192.0.2.1' }) },
] as const) {
  test(`the trimming of watched Kubernetes objects keeps ${field} intact up to its size limit and marks it as truncated beyond that`, () => {
    const path = field.split('.')
    const trimWith = (count: number) =>
      trim(
        SERVICES,
        inflate(SERVICE, path, () => create(count)),
      )
    const { items } = CACHED_FIELD_SIZE_LIMITS[field]
    assert.deepEqual(getNestedField(trimWith(items), ...path), create(items))
    assert.ok(!trimWith(items).metadata.truncated?.includes(field))
    assert.ok(trimWith(items + 1).metadata.truncated?.includes(field))
  })
}

test('ObjectTrimmer keeps MetalLB annotations among thousands of short third-party ones', () => {
  const metallbAnnotations = { 'metallb.io/address-pool': 'gold', 'fleet.metallb.io/rank': 'withdrawn' }
  const { metadata } = trim(SERVICES, { metadata: { annotations: { ...createMap(5000), ...metallbAnnotations } } })
  assert.deepEqual({ ...metadata.annotations, ...metallbAnnotations }, metadata.annotations)
  assert.equal(metadata.truncated, undefined)
})

test('ObjectTrimmer never turns an invalid address into a valid one by truncating it, and keeps a source range padded with whitespace', () => {
  const padding = ' '.repeat(1000)
  const spec = { loadBalancerIP: `192.0.2.1${padding}x`, loadBalancerSourceRanges: [`${padding}10.0.0.0/8`] }
  const trimmed = trim(SERVICES, { metadata: {}, spec })
  assert.match(String(getNestedField(trimmed, 'spec', 'loadBalancerIP')), /^192\.0\.2\.1 +…$/)
  assert.deepEqual(getNestedList(trimmed, 'spec', 'loadBalancerSourceRanges'), ['10.0.0.0/8'])
})

test('ObjectTrimmer drops nodeName from endpoints once the node names exceed the limit', () => {
  const endpoints = Array.from({ length: 1000 }, (_, at) => ({ nodeName: `${at}`.padEnd(250, 'n') }))
  const trimmed = trim(ENDPOINT_SLICES, { metadata: {}, endpoints })
  const kept = getNestedList(trimmed, 'endpoints')
  assert.equal(kept.length, 1000)
  assert.equal(
    kept.filter((one) => getNestedField(one, 'nodeName')).length,
    Math.floor(CACHED_FIELD_SIZE_LIMITS.endpoints.chars / 250),
  )
  assert.deepEqual(trimmed.metadata.truncated, ['endpoints'])
})

test('a trimmed Kubernetes object contains no substring that keeps the original long string in memory', () => {
  setFlagsFromString('--expose-gc')
  const collectGarbage: () => void = runInNewContext('gc')
  const measureHeap = () => {
    collectGarbage()
    return process.memoryUsage().heapUsed
  }
  const before = measureHeap()
  const kept = Array.from({ length: 40 }, (_, at) => {
    const spec = { loadBalancerIP: `${at}${HUGE}`, loadBalancerSourceRanges: [`192.168.100.${at}/32`.padEnd(500_000)] }
    return trim(SERVICES, JSON.parse(JSON.stringify({ metadata: {}, spec })))
  })
  const grownBytes = measureHeap() - before
  assert.ok(grownBytes < 5_000_000, `${kept.length} Services hold ${grownBytes} bytes`)
})

const trimWithSourceRanges = (count: number) =>
  trim(SERVICES, { metadata: { annotations: { [SOURCE_RANGES_ANNOTATION]: '10.0.0.0/8,'.repeat(count) } } }).metadata

test('ObjectTrimmer marks the source ranges as truncated if it drops the annotation that holds them', () => {
  assert.equal(trimWithSourceRanges(10).truncated, undefined)
  assert.deepEqual(trimWithSourceRanges(1000).truncated, ['spec.loadBalancerSourceRanges'])
})
