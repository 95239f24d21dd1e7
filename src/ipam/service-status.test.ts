// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeObject } from '../lib/kube-object.ts'
import { ALLOCATED_FROM_POOL_ANNOTATION } from './converge-service.ts'
import {
  ADDRESS_ASSIGNED_CONDITION,
  buildDesiredStatus,
  buildStatusWrite,
  needsStatusUpdate,
  parseServiceStatus,
  type ServiceStatusFields,
} from './service-status.ts'

const NONE: ServiceStatusFields = { ips: [], pool: null, condition: null, announced: null }
const ASSIGNED = { status: 'True', reason: 'Assigned', message: 'from pool a' } as const
const FULL = { status: 'False', reason: 'poolExhausted', message: 'pool a is full' } as const
const NOT_ANNOUNCED = { status: 'False', reason: 'notOwner', message: 'no endpoint is ready' } as const
const ANNOUNCED_AGAIN = { status: 'True', reason: 'Announced', message: '' } as const
const WITH_ADDRESS: ServiceStatusFields = { ips: ['192.0.2.1'], pool: 'a', condition: ASSIGNED, announced: null }

const UPDATE_CASES: Readonly<{
  name: string
  current: ServiceStatusFields
  desired: ServiceStatusFields
  expected: boolean
}>[] = [
  { name: 'is false for two empty statuses', current: NONE, desired: NONE, expected: false },
  { name: 'is true for a new address', current: NONE, desired: WITH_ADDRESS, expected: true },
  { name: 'is false for an unchanged status', current: WITH_ADDRESS, desired: WITH_ADDRESS, expected: false },
  {
    name: 'is true if the address order changes',
    current: { ...WITH_ADDRESS, ips: ['a', 'b'] },
    desired: { ...WITH_ADDRESS, ips: ['b', 'a'] },
    expected: true,
  },
  {
    name: 'is true if the pool was renamed',
    current: WITH_ADDRESS,
    desired: { ...WITH_ADDRESS, pool: 'b', condition: { ...ASSIGNED, message: 'from pool b' } },
    expected: true,
  },
  {
    name: 'is true if the pool of an address from MetalLB was renamed',
    current: { ...WITH_ADDRESS, pool: 'old', condition: null },
    desired: WITH_ADDRESS,
    expected: true,
  },
  {
    name: 'is false for a status from MetalLB that only lacks the condition',
    current: { ...WITH_ADDRESS, condition: null },
    desired: WITH_ADDRESS,
    expected: false,
  },
  {
    name: 'is true for a first allocation failure',
    current: NONE,
    desired: { ...NONE, condition: FULL },
    expected: true,
  },
  {
    name: 'is false for a repeated allocation failure',
    current: { ...NONE, condition: FULL },
    desired: { ...NONE, condition: FULL },
    expected: false,
  },
  {
    name: 'is true if the failure reason changes',
    current: { ...NONE, condition: FULL },
    desired: { ...NONE, condition: { ...FULL, reason: 'unknownPool' } },
    expected: true,
  },
  {
    name: 'is true if an allocation failure is resolved',
    current: { ...WITH_ADDRESS, condition: FULL },
    desired: WITH_ADDRESS,
    expected: true,
  },
  {
    name: 'is true if the Service becomes unannounced',
    current: WITH_ADDRESS,
    desired: { ...WITH_ADDRESS, announced: NOT_ANNOUNCED },
    expected: true,
  },
  {
    name: 'is false if the Service stays unannounced',
    current: { ...WITH_ADDRESS, announced: NOT_ANNOUNCED },
    desired: { ...WITH_ADDRESS, announced: NOT_ANNOUNCED },
    expected: false,
  },
  {
    name: 'is true if the Service is announced again',
    current: { ...WITH_ADDRESS, announced: NOT_ANNOUNCED },
    desired: { ...WITH_ADDRESS, announced: ANNOUNCED_AGAIN },
    expected: true,
  },
  {
    name: 'is true if the ingress also contains a hostname',
    current: { ...WITH_ADDRESS, hasUnusableIngress: true },
    desired: WITH_ADDRESS,
    expected: true,
  },
  {
    name: 'is true if the Service is no longer a LoadBalancer',
    current: { ...NONE, condition: FULL },
    desired: NONE,
    expected: true,
  },
]
for (const { name, current, desired, expected } of UPDATE_CASES) {
  test(`the check whether a Service's status must be rewritten (needsStatusUpdate) ${name}`, () =>
    assert.equal(needsStatusUpdate(current, desired), expected))
}

const buildService = (status: unknown, annotations: Record<string, string> = {}): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name: 'web', namespace: 'default', labels: {}, annotations },
  status,
})

const PARSE_CASES: Readonly<{ name: string; object: KubeObject; expected: ServiceStatusFields }>[] = [
  { name: 'handles a missing status', object: buildService(undefined), expected: NONE },
  { name: 'treats a status of the wrong type as empty', object: buildService('broken'), expected: NONE },
  {
    name: 'skips and flags a hostname entry next to an address',
    object: buildService({ loadBalancer: { ingress: [{ hostname: 'x' }, { ip: '192.0.2.1' }] } }),
    expected: { ...NONE, ips: ['192.0.2.1'], hasUnusableIngress: true },
  },
  {
    name: 'flags an address with ipMode Proxy',
    object: buildService({ loadBalancer: { ingress: [{ ip: '192.0.2.1', ipMode: 'Proxy' }] } }),
    expected: { ...NONE, ips: ['192.0.2.1'], hasUnusableIngress: true },
  },
  {
    name: 'finds no address if the ingress has only hostnames',
    object: buildService({ loadBalancer: { ingress: [{ hostname: 'x' }] } }),
    expected: NONE,
  },
  {
    name: 'finds the AddressAssigned condition among others',
    object: buildService(
      {
        conditions: [
          { type: 'Other', status: 'True' },
          { type: ADDRESS_ASSIGNED_CONDITION, ...FULL },
        ],
      },
      { [ALLOCATED_FROM_POOL_ANNOTATION]: 'a' },
    ),
    expected: { ...NONE, pool: 'a', condition: FULL },
  },
]
for (const { name, object, expected } of PARSE_CASES) {
  test(`when reading the status of a Service, parseServiceStatus ${name}`, () =>
    assert.deepEqual(parseServiceStatus(object), expected))
}

test('buildDesiredStatus keeps AddressAssigned True, with the error as reason, for an invalid request that keeps its address', () => {
  const error = { code: 'invalidRequest', message: 'not an address' } as const
  const result = { allocation: { pool: 'a', ips: ['192.0.2.1'] }, error, events: [], waitsFor: [], freed: [] }
  assert.deepEqual(buildDesiredStatus(result).condition, {
    status: 'True',
    reason: 'invalidRequest',
    message: 'not an address',
  })
})

test('buildStatusWrite preserves other conditions and updates lastTransitionTime only when the status changes', () => {
  const other = { type: 'Other', status: 'True' }
  const object = buildService({
    conditions: [other, { type: ADDRESS_ASSIGNED_CONDITION, ...FULL, lastTransitionTime: 'then' }],
  })

  const still = buildStatusWrite(object, { ...NONE, condition: { ...FULL, message: 'still full' } }, 'now')
  assert.deepEqual(still.status['conditions'], [
    other,
    {
      type: ADDRESS_ASSIGNED_CONDITION,
      ...FULL,
      reason: 'PoolExhausted',
      message: 'still full',
      lastTransitionTime: 'then',
    },
  ])

  const recovered = buildStatusWrite(object, WITH_ADDRESS, 'now')
  assert.deepEqual(recovered.status['conditions'], [
    other,
    { type: ADDRESS_ASSIGNED_CONDITION, ...ASSIGNED, lastTransitionTime: 'now' },
  ])
  assert.deepEqual(recovered.status['loadBalancer'], { ingress: [{ ip: '192.0.2.1' }] })
  assert.deepEqual(recovered.annotations, { [ALLOCATED_FROM_POOL_ANNOTATION]: 'a' })
})

test('buildStatusWrite keeps the ports that kube-vip has written for an address that stays', () => {
  const ports = [{ port: 80, protocol: 'TCP' }]
  const ingress = ['192.0.2.1', '192.0.2.2'].map((ip) => ({ ip, ports, ipMode: 'Proxy' }))
  const desired = { ...WITH_ADDRESS, ips: ['192.0.2.1', '2001:db8::1'] }
  const { status } = buildStatusWrite(buildService({ loadBalancer: { ingress } }), desired, 'now')
  assert.deepEqual(status['loadBalancer'], { ingress: [{ ip: '192.0.2.1', ports }, { ip: '2001:db8::1' }] })
})

test('parseServiceStatus reads back the Service status that buildStatusWrite produces', () => {
  const write = buildStatusWrite(buildService({}), WITH_ADDRESS, 'now')
  assert.deepEqual(
    parseServiceStatus(buildService(write.status, { [ALLOCATED_FROM_POOL_ANNOTATION]: 'a' })),
    WITH_ADDRESS,
  )
})

test('buildStatusWrite replaces the control characters in a condition, and the result needs no further write', () => {
  const metadata = { name: 'web', namespace: 'default', labels: {}, annotations: {} }
  const object = { apiVersion: 'v1', kind: 'Service', metadata }
  const desired = { ...NONE, condition: { ...FULL, message: 'a\u0007b\u009bc\u202ed' } }

  const { status } = buildStatusWrite(object, desired, '2026-01-01T00:00:00Z')
  const stored = parseServiceStatus({ ...object, status })

  assert.equal(stored.condition?.message, 'a b c d')
  assert.equal(needsStatusUpdate(stored, desired), false)
})
