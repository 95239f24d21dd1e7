// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  DEFAULT_CHECK_OPTIONS,
  runWarningCases,
  toLoadedManifests,
  type WarningCase,
} from '../../../test/framework/builders/check/warning-fixture.ts'
import {
  buildBgpAdvertisement,
  buildCoreObject,
  buildGlobalService,
  buildL2Advertisement,
  buildPoolObject as poolOf,
} from '../../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { collectProblems } from './collect-problems.ts'

const buildWebService = (spec: object = {}) => {
  return buildCoreObject(
    'Service',
    'web',
    { spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec } },
    { namespace: 'default' },
  )
}
const buildAnnotatedPool = (value: string, autoAssign = false): KubeObject => {
  const { metadata, ...rest } = poolOf('anycast', ['203.0.113.0/28'], { autoAssign })
  return { ...rest, metadata: { ...metadata, annotations: { 'fleet.metallb.io/shared': value } } }
}
const sharedPool = buildAnnotatedPool('true')
const globalWeb = buildGlobalService('web', { address: '203.0.113.10' })
const GLOBAL = 'GlobalService/web'

const CASES: readonly WarningCase[] = [
  [
    'check accepts a GlobalService with a Service, a shared pool and a BGPAdvertisement',
    [globalWeb, buildWebService(), sharedPool, buildBgpAdvertisement('b')],
    [],
  ],
  [
    'check warns about a GlobalService without a Service',
    [globalWeb, sharedPool, buildBgpAdvertisement('b')],
    [`${GLOBAL} metadata.name memberMissing`],
  ],
  [
    'check warns about a GlobalService whose Service is in another namespace',
    [globalWeb, buildCoreObject('Service', 'web', { spec: {} }), sharedPool, buildBgpAdvertisement('b')],
    [`${GLOBAL} metadata.name memberMissing`],
  ],
  [
    'check warns about a GlobalService whose Service is not a LoadBalancer',
    [globalWeb, buildWebService({ type: 'ClusterIP' }), sharedPool, buildBgpAdvertisement('b')],
    [`${GLOBAL} metadata.name memberWithoutAddress`],
  ],
  [
    'check warns about a GlobalService address outside all pools',
    [globalWeb, buildWebService(), poolOf('lan', ['192.0.2.0/24']), buildBgpAdvertisement('b')],
    [`${GLOBAL} spec.address addressInNoPool`],
  ],
  [
    'check warns about a GlobalService address in a pool that is not marked as shared',
    [globalWeb, buildWebService(), poolOf('lan', ['203.0.113.0/24']), buildBgpAdvertisement('b')],
    [`${GLOBAL} spec.address poolNotShared`],
  ],
  [
    'check treats a pool as not shared unless its shared annotation is "true"',
    [globalWeb, buildWebService(), buildAnnotatedPool('yes'), buildBgpAdvertisement('b')],
    [`${GLOBAL} spec.address poolNotShared`],
  ],
  [
    'check warns about a GlobalService address that has only an L2Advertisement',
    [globalWeb, buildWebService(), sharedPool, buildL2Advertisement('l')],
    [`${GLOBAL} spec.address needsBgp`],
  ],
  [
    'check warns about a GlobalService address when the BGPAdvertisement selects another pool',
    [globalWeb, buildWebService(), sharedPool, buildBgpAdvertisement('b', { ipAddressPools: ['lan'] })],
    [`${GLOBAL} spec.address needsBgp`],
  ],
  [
    'check warns about a shared pool with autoAssign enabled',
    [buildAnnotatedPool('true', true)],
    ['IPAddressPool/anycast spec.autoAssign sharedPoolAutoAssign'],
  ],
  ['check skips the GlobalService validates when the manifests contain no pools', [globalWeb], []],
  [
    'check accepts a GlobalService without an address',
    [buildGlobalService('web'), buildWebService(), poolOf('lan', ['192.0.2.0/24']), buildL2Advertisement('l')],
    [],
  ],
  [
    'check warns when the GlobalService address and the Service have different IP families',
    [globalWeb, buildWebService({ ipFamilies: ['IPv6'] }), sharedPool, buildBgpAdvertisement('b')],
    ['Service/web spec.type familyMismatch'],
  ],
  [
    'check reports a schema error for a GlobalService address that is not an IP address',
    [buildGlobalService('web', { address: 'web.example.com' }), buildWebService()],
    [`error ${GLOBAL} spec.address schema`],
  ],
]
const CODES = [
  'memberMissing',
  'memberWithoutAddress',
  'addressInNoPool',
  'poolNotShared',
  'sharedPoolAutoAssign',
  'needsBgp',
  'familyMismatch',
  'schema',
]
runWarningCases(collectProblems, CODES, { cases: CASES })

test('the poolNotShared warning names the annotation to set', () => {
  const found = collectProblems(
    toLoadedManifests([globalWeb, buildWebService(), poolOf('lan', ['203.0.113.0/24']), buildBgpAdvertisement('b')]),
    DEFAULT_CHECK_OPTIONS,
  )
  const { message = '' } = found.find(({ code }) => code === 'poolNotShared') ?? {}
  assert.match(
    message,
    /^IPAddressPool lan contains 203.0.113.10, .*; set its annotation fleet.metallb.io\/shared: "true"$/,
  )
})
