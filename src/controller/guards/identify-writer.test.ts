// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findStatusFieldManager, getDisableHint } from './identify-writer.ts'

const ADDRESSES = { 'f:status': { 'f:loadBalancer': { 'f:ingress': {} } } }
const buildEntry = (manager: string, time: string, fieldsV1: object = ADDRESSES) => ({ manager, time, fieldsV1 })

const CASES: readonly (readonly [name: string, managedFields: unknown, writer: string])[] = [
  ['no managedFields', undefined, ''],
  ['only this controller', [buildEntry('metallb-controller', '2026-12-20T10:00:00Z')], ''],
  [
    'returns the other manager even if this controller wrote later',
    [buildEntry('k3s', '2026-12-20T10:00:00Z'), buildEntry('metallb-controller', '2026-12-20T10:00:01Z')],
    'k3s',
  ],
  [
    'returns the latest of several managers',
    [buildEntry('a', '2026-12-20T10:00:00Z'), buildEntry('b', '2026-12-20T10:00:01Z')],
    'b',
  ],
  [
    'ignores a manager that writes only conditions',
    [buildEntry('c', '2026-12-20T10:00:00Z', { 'f:status': { 'f:conditions': {} } })],
    '',
  ],
  ['malformed input', [null, 7, { manager: 7, fieldsV1: ADDRESSES }], ''],
]
for (const [name, managedFields, writer] of CASES) {
  test(`findStatusFieldManager: ${name}`, () => {
    assert.equal(findStatusFieldManager({ metadata: { managedFields } }), writer)
  })
}

const HINTS = [
  ['k3s-cloud-controller-manager', /--disable=servicelb$/],
  ['rke2', /--enable-servicelb$/],
  ['cilium-operator-generic', /defaultLBServiceIPAM=none/],
  ['kube-vip', /svc_enable=false/],
  ['', /loadBalancerClass/],
] as const
for (const [manager, hint] of HINTS)
  test(`getDisableHint explains how to disable the field manager '${manager}'`, () =>
    assert.match(getDisableHint(manager), hint))
