// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ALLOCATED_FROM_POOL } from '../../ipam/converge.ts'
import type { KubeObject } from '../../lib/object.ts'
import { CONDITION, desiredOf, differs, type Holding, holdingOf, writeOf } from './holding.ts'

const NONE: Holding = { ips: [], pool: null, condition: null, announced: null }
const ASSIGNED = { status: 'True', reason: 'Assigned', message: 'from pool a' } as const
const FULL = { status: 'False', reason: 'poolExhausted', message: 'pool a is full' } as const
const SILENT = { status: 'False', reason: 'notOwner', message: 'no endpoint is ready' } as const
const HEARD = { status: 'True', reason: 'Announced', message: '' } as const
const HELD: Holding = { ips: ['192.0.2.1'], pool: 'a', condition: ASSIGNED, announced: null }

const DIFFERENCES: [string, Holding, Holding, boolean][] = [
  ['is false for two empty statuses', NONE, NONE, false],
  ['is true for a new address', NONE, HELD, true],
  ['is false for an unchanged status', HELD, HELD, false],
  ['is true if the address order changes', { ...HELD, ips: ['a', 'b'] }, { ...HELD, ips: ['b', 'a'] }, true],
  ['is true if the pool was renamed', HELD, { ...HELD, pool: 'b' }, true],
  ['is false for a status from MetalLB that only lacks the condition', { ...HELD, condition: null }, HELD, false],
  ['is true for a first allocation failure', NONE, { ...NONE, condition: FULL }, true],
  ['is false for a repeated allocation failure', { ...NONE, condition: FULL }, { ...NONE, condition: FULL }, false],
  [
    'is true if the failure reason changes',
    { ...NONE, condition: FULL },
    { ...NONE, condition: { ...FULL, reason: 'unknownPool' } },
    true,
  ],
  ['is true if an allocation failure is resolved', { ...HELD, condition: FULL }, HELD, true],
  ['is true if the Service becomes unannounced', HELD, { ...HELD, announced: SILENT }, true],
  ['is false if the Service stays unannounced', { ...HELD, announced: SILENT }, { ...HELD, announced: SILENT }, false],
  ['is true if the Service is announced again', { ...HELD, announced: SILENT }, { ...HELD, announced: HEARD }, true],
  ['is true if the ingress also contains a hostname', { ...HELD, isMixed: true }, HELD, true],
  ['is true if the Service is no longer a LoadBalancer', { ...NONE, condition: FULL }, NONE, true],
]
for (const [name, held, desired, expected] of DIFFERENCES) {
  test(`needsStatusUpdate ${name}`, () => assert.equal(differs(held, desired), expected))
}

const service = (status: unknown, annotations: Record<string, string> = {}): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name: 'web', namespace: 'default', labels: {}, annotations },
  status,
})

const HOLDINGS: [string, KubeObject, Holding][] = [
  ['handles a missing status', service(undefined), NONE],
  ['treats a status of the wrong type as empty', service('broken'), NONE],
  [
    'skips and flags a hostname entry next to an address',
    service({ loadBalancer: { ingress: [{ hostname: 'x' }, { ip: '192.0.2.1' }] } }),
    { ...NONE, ips: ['192.0.2.1'], isMixed: true },
  ],
  [
    'finds no address if the ingress has only hostnames',
    service({ loadBalancer: { ingress: [{ hostname: 'x' }] } }),
    NONE,
  ],
  [
    'finds the AddressAssigned condition among others',
    service(
      {
        conditions: [
          { type: 'Other', status: 'True' },
          { type: CONDITION, ...FULL },
        ],
      },
      { [ALLOCATED_FROM_POOL]: 'a' },
    ),
    { ...NONE, pool: 'a', condition: FULL },
  ],
]
for (const [name, object, expected] of HOLDINGS) {
  test(`parseServiceStatus ${name}`, () => assert.deepEqual(holdingOf(object), expected))
}

test('buildDesiredStatus keeps AddressAssigned True, with the error as reason, for an invalid request that keeps its address', () => {
  const refusal = { code: 'invalidRequest', message: 'not an address' } as const
  const verdict = { lease: { pool: 'a', ips: ['192.0.2.1'] }, refusal, events: [], waitsFor: [], freed: [] }
  assert.deepEqual(desiredOf(verdict).condition, {
    status: 'True',
    reason: 'invalidRequest',
    message: 'not an address',
  })
})

test('buildStatusWrite preserves other conditions and updates lastTransitionTime only when the status changes', () => {
  const other = { type: 'Other', status: 'True' }
  const object = service({ conditions: [other, { type: CONDITION, ...FULL, lastTransitionTime: 'then' }] })
  const still = writeOf(object, { ...NONE, condition: { ...FULL, message: 'still full' } }, 'now')
  assert.deepEqual(still.status['conditions'], [
    other,
    { type: CONDITION, ...FULL, message: 'still full', lastTransitionTime: 'then' },
  ])
  const cured = writeOf(object, HELD, 'now')
  assert.deepEqual(cured.status['conditions'], [other, { type: CONDITION, ...ASSIGNED, lastTransitionTime: 'now' }])
  assert.deepEqual(cured.status['loadBalancer'], { ingress: [{ ip: '192.0.2.1' }] })
  assert.deepEqual(cured.annotations, { [ALLOCATED_FROM_POOL]: 'a' })
})

test('parseServiceStatus round-trips the output of buildStatusWrite', () => {
  const write = writeOf(service({}), HELD, 'now')
  assert.deepEqual(holdingOf(service(write.status, { [ALLOCATED_FROM_POOL]: 'a' })), HELD)
})
