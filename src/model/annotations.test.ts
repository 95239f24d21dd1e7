// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { unknownAnnotations } from './annotations.ts'

const POOL = 'metallb.io/address-pool'
const CASES: [annotation: string, label: string, said: RegExp | null][] = [
  [POOL, '', null],
  ['metallb.universe.tf/address-pool', '', null],
  [
    'metalb.io/address-pool',
    '',
    /^there is no annotation "metalb.io\/address-pool"; did you mean metallb.io\/address-pool\?$/,
  ],
  ['metallb.org/loadbalancerIP', '', /did you mean metallb.io\/loadBalancerIPs\?$/],
  ['metallb.universe.io/allow-shared-ip', '', /did you mean metallb.io\/allow-shared-ip\?$/],
  ['metal3.io/address-pool', '', null],
  ['mylab.example/owner', '', null],
  [
    '',
    POOL,
    /^the label "metallb.io\/address-pool" has no effect; did you mean the annotation metallb.io\/address-pool\?$/,
  ],
  ['', 'metalb.io/adress-pool', /did you mean the annotation metallb.io\/address-pool\?$/],
  [POOL, POOL, null],
  ['', 'metallb.io/zone', null],
]
for (const [annotation, label, said] of CASES) {
  test(`annotation ${annotation || 'none'}, label ${label || 'none'}: ${said ? 'a mistake' : 'no mistake'}`, () => {
    const found = unknownAnnotations({ annotations: { [annotation]: 'a' }, labels: { [label]: 'a' } })
    assert.match(found.map(({ message }) => message).join(), said ?? /^$/)
  })
}
