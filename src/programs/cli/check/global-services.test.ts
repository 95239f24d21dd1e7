// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asFiles, type Case, OPTIONS, testCases } from '../../../../test/check/warnings.ts'
import { bgp, core, globalService, l2, pool as poolOf } from '../../../../test/model/objects.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { collectProblems } from './collect.ts'

const web = (spec: object = {}) => {
  return core(
    'Service',
    'web',
    { spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec } },
    { namespace: 'default' },
  )
}
const marked = (value: string, autoAssign = false): KubeObject => {
  const { metadata, ...rest } = poolOf('anycast', ['203.0.113.0/28'], { autoAssign })
  return { ...rest, metadata: { ...metadata, annotations: { 'fleet.metallb.io/shared': value } } }
}
const shared = marked('true')
const one = globalService('web', { address: '203.0.113.10' })
const GLOBAL = 'GlobalService/web'

const CASES: readonly Case[] = [
  [
    'check accepts a GlobalService with a Service, a shared pool and a BGPAdvertisement',
    [one, web(), shared, bgp('b')],
    [],
  ],
  [
    'check warns about a GlobalService without a Service',
    [one, shared, bgp('b')],
    [`${GLOBAL} metadata.name memberMissing`],
  ],
  [
    'check warns about a GlobalService whose Service is in another namespace',
    [one, core('Service', 'web', { spec: {} }), shared, bgp('b')],
    [`${GLOBAL} metadata.name memberMissing`],
  ],
  [
    'check warns about a GlobalService whose Service is not a LoadBalancer',
    [one, web({ type: 'ClusterIP' }), shared, bgp('b')],
    [`${GLOBAL} metadata.name memberWithoutAddress`],
  ],
  [
    'check warns about a GlobalService address outside all pools',
    [one, web(), poolOf('lan', ['192.0.2.0/24']), bgp('b')],
    [`${GLOBAL} spec.address addressInNoPool`],
  ],
  [
    'check warns about a GlobalService address in a pool that is not marked as shared',
    [one, web(), poolOf('lan', ['203.0.113.0/24']), bgp('b')],
    [`${GLOBAL} spec.address poolNotShared`],
  ],
  [
    'check treats a pool as not shared unless its shared annotation is "true"',
    [one, web(), marked('yes'), bgp('b')],
    [`${GLOBAL} spec.address poolNotShared`],
  ],
  [
    'check warns about a GlobalService address that has only an L2Advertisement',
    [one, web(), shared, l2('l')],
    [`${GLOBAL} spec.address needsBgp`],
  ],
  [
    'check warns about a GlobalService address when the BGPAdvertisement selects another pool',
    [one, web(), shared, bgp('b', { ipAddressPools: ['lan'] })],
    [`${GLOBAL} spec.address needsBgp`],
  ],
  [
    'check warns about a shared pool with autoAssign enabled',
    [marked('true', true)],
    ['IPAddressPool/anycast spec.autoAssign sharedPoolAssigns'],
  ],
  ['check skips the GlobalService validates when the manifests contain no pools', [one], []],
  [
    'check accepts a GlobalService without an address',
    [globalService('web'), web(), poolOf('lan', ['192.0.2.0/24']), l2('l')],
    [],
  ],
  [
    'check warns when the GlobalService address and the Service have different IP families',
    [one, web({ ipFamilies: ['IPv6'] }), shared, bgp('b')],
    ['Service/web spec.type familyMismatch'],
  ],
  [
    'check reports a schema error for a GlobalService address that is not an IP address',
    [globalService('web', { address: 'web.example.com' }), web()],
    [`error ${GLOBAL} spec.address schema`],
  ],
]
const CODES = [
  'memberMissing',
  'memberWithoutAddress',
  'addressInNoPool',
  'poolNotShared',
  'sharedPoolAssigns',
  'needsBgp',
  'familyMismatch',
  'schema',
]
testCases(collectProblems, CODES, { cases: CASES })

test('the poolNotShared warning names the annotation to set', () => {
  const found = collectProblems(asFiles([one, web(), poolOf('lan', ['203.0.113.0/24']), bgp('b')]), OPTIONS)
  const { message = '' } = found.find(({ code }) => code === 'poolNotShared') ?? {}
  assert.match(
    message,
    /^IPAddressPool lan contains 203.0.113.10, .*; set its annotation fleet.metallb.io\/shared: "true"$/,
  )
})
