// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findUnknownAnnotations } from './annotations.ts'

const POOL = 'metallb.io/address-pool'
const CASES: [annotation: string, label: string, message: RegExp | null][] = [
  [POOL, '', null],
  ['metallb.universe.tf/address-pool', '', null],
  [
    'metalb.io/address-pool',
    '',
    /^there is no annotation "metalb.io\/address-pool"; did you mean metallb.io\/address-pool\?$/,
  ],
  ['metallb.org/loadbalancerIP', '', /did you mean metallb.io\/loadBalancerIPs\?$/],
  ['metallb.universe.io/allow-shared-ip', '', /did you mean metallb.io\/allow-shared-ip\?$/],
  ['metallb.io/reservation', '', /did you mean ipam.metallb.io\/reservation\?$/],
  ['ipam.metallb.io/reservation', '', null],
  ['ipam.metallb.io/resevation', '', /did you mean ipam.metallb.io\/reservation\?$/],
  ['ipam.metalb.io/reservation', '', /did you mean ipam.metallb.io\/reservation\?$/],
  ['ipam.metallb.io/address-pool', '', /did you mean metallb.io\/address-pool\?$/],
  [
    'ipam.metallb.io/name',
    '',
    /^there is no annotation "ipam.metallb.io\/name"; did you mean ipam.metallb.io\/reservation\?$/,
  ],
  ['', 'ipam.metallb.io/reservation', /has no effect; did you mean the annotation ipam.metallb.io\/reservation\?$/],
  ['ipam.metallb.io/reservation', 'ipam.metallb.io/reservation', null],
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
for (const [annotation, label, expectedMessage] of CASES) {
  test(`findUnknownAnnotations with annotation ${annotation || 'none'} and label ${label || 'none'} reports ${expectedMessage ? 'a mistake' : 'nothing'}`, () => {
    const found = findUnknownAnnotations({ annotations: { [annotation]: 'a' }, labels: { [label]: 'a' } })
    assert.match(found.map(({ message }) => message).join(), expectedMessage ?? /^$/)
  })
}

const HOSTILE = {
  'many keys': (at: number) => `mlb/loadBalanxxxxxxxx${at}`,
  'long prefixes': (at: number) => `m${'lb'.repeat(120)}0/a${at}`,
}

/** Returns the CPU time in µs to check 3,000 labels with these keys, as the minimum of three runs. */
function measureCpuUs(buildKey: (at: number) => string): number {
  const labels = Object.fromEntries(Array.from({ length: 3000 }, (_, at) => [buildKey(at), '']))
  const runs = [1, 2, 3].map(() => {
    const start = process.cpuUsage()
    findUnknownAnnotations({ annotations: {}, labels })
    return process.cpuUsage(start).user
  })
  return Math.min(...runs)
}

for (const [name, buildKey] of Object.entries(HOSTILE)) {
  test(`findUnknownAnnotations takes little extra CPU time for hostile labels with ${name}`, () => {
    const [hostile, harmless] = [measureCpuUs(buildKey), measureCpuUs((at) => `x${buildKey(at)}`)]
    assert.ok(hostile < 10 * harmless + 20_000, `${hostile} µs against ${harmless} µs`)
  })
}
