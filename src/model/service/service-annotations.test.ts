// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findUnknownAnnotations } from './service-annotations.ts'

const POOL = 'metallb.io/address-pool'
const CASES: Readonly<{ annotation: string; label: string; expectedMessage: RegExp | null }>[] = [
  { annotation: POOL, label: '', expectedMessage: null },
  { annotation: 'metallb.universe.tf/address-pool', label: '', expectedMessage: null },
  {
    annotation: 'metalb.io/address-pool',
    label: '',
    expectedMessage:
      /^The annotation "metalb.io\/address-pool" is unknown and has no effect\. Did you mean metallb.io\/address-pool\?$/,
  },
  {
    annotation: 'metallb.org/loadbalancerIP',
    label: '',
    expectedMessage: /Did you mean metallb.io\/loadBalancerIPs\?$/,
  },
  {
    annotation: 'metallb.universe.io/allow-shared-ip',
    label: '',
    expectedMessage: /Did you mean metallb.io\/allow-shared-ip\?$/,
  },
  { annotation: 'metallb.io/reservation', label: '', expectedMessage: /Did you mean ipam.metallb.io\/reservation\?$/ },
  { annotation: 'ipam.metallb.io/reservation', label: '', expectedMessage: null },
  {
    annotation: 'ipam.metallb.io/resevation',
    label: '',
    expectedMessage: /Did you mean ipam.metallb.io\/reservation\?$/,
  },
  {
    annotation: 'ipam.metalb.io/reservation',
    label: '',
    expectedMessage: /Did you mean ipam.metallb.io\/reservation\?$/,
  },
  {
    annotation: 'ipam.metallb.io/address-pool',
    label: '',
    expectedMessage: /Did you mean metallb.io\/address-pool\?$/,
  },
  {
    annotation: 'ipam.metallb.io/name',
    label: '',
    expectedMessage:
      /^The annotation "ipam.metallb.io\/name" is unknown and has no effect\. Did you mean ipam.metallb.io\/reservation\?$/,
  },
  {
    annotation: '',
    label: 'ipam.metallb.io/reservation',
    expectedMessage: /has no effect\. Did you mean the annotation ipam.metallb.io\/reservation\?$/,
  },
  { annotation: 'ipam.metallb.io/reservation', label: 'ipam.metallb.io/reservation', expectedMessage: null },
  { annotation: 'metal3.io/address-pool', label: '', expectedMessage: null },
  { annotation: 'mylab.example/owner', label: '', expectedMessage: null },
  {
    annotation: '',
    label: POOL,
    expectedMessage:
      /^The label "metallb.io\/address-pool" has no effect\. Did you mean the annotation metallb.io\/address-pool\?$/,
  },
  {
    annotation: '',
    label: 'metalb.io/adress-pool',
    expectedMessage: /Did you mean the annotation metallb.io\/address-pool\?$/,
  },
  { annotation: POOL, label: POOL, expectedMessage: null },
  { annotation: '', label: 'metallb.io/zone', expectedMessage: null },
]
for (const { annotation, label, expectedMessage } of CASES) {
  test(`findUnknownAnnotations with annotation ${annotation || 'none'} and label ${label || 'none'} reports ${expectedMessage ? 'a mistake' : 'nothing'}`, () => {
    const found = findUnknownAnnotations({ annotations: { [annotation]: 'a' }, labels: { [label]: 'a' } })
    assert.match(found.map(({ message }) => message).join(), expectedMessage ?? /^$/)
  })
}
