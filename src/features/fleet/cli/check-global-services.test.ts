// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  DEFAULT_CHECK_OPTIONS,
  runWarningCases,
  toLoadedManifests,
  type WarningCase,
} from '../../../../test/framework/builders/check/warning-fixture.ts'
import {
  buildBgpAdvertisement,
  buildCoreObject,
  buildGlobalService,
  buildL2Advertisement,
  buildPoolObject as poolOf,
} from '../../../../test/framework/builders/model/kube-objects.ts'
import { collectProblems } from '../../../cli/check/collect-problems.ts'
import type { KubeObject } from '../../../lib/kube-object.ts'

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
  {
    name: 'check accepts a GlobalService with a Service, a shared pool and a BGPAdvertisement',
    objects: [globalWeb, buildWebService(), sharedPool, buildBgpAdvertisement('b')],
    expected: [],
  },
  {
    name: 'check warns about a GlobalService without a Service',
    objects: [globalWeb, sharedPool, buildBgpAdvertisement('b')],
    expected: [`${GLOBAL} metadata.name memberMissing`],
  },
  {
    name: 'check warns about a GlobalService whose Service is in another namespace',
    objects: [globalWeb, buildCoreObject('Service', 'web', { spec: {} }), sharedPool, buildBgpAdvertisement('b')],
    expected: [`${GLOBAL} metadata.name memberMissing`],
  },
  {
    name: 'check warns about a GlobalService whose Service is not a LoadBalancer',
    objects: [globalWeb, buildWebService({ type: 'ClusterIP' }), sharedPool, buildBgpAdvertisement('b')],
    expected: [`${GLOBAL} metadata.name memberWithoutAddress`],
  },
  {
    name: 'check warns about a GlobalService address outside all pools',
    objects: [globalWeb, buildWebService(), poolOf('lan', ['192.0.2.0/24']), buildBgpAdvertisement('b')],
    expected: [`${GLOBAL} spec.address addressInNoPool`],
  },
  {
    name: 'check warns about a GlobalService address in a pool that is not marked as shared',
    objects: [globalWeb, buildWebService(), poolOf('lan', ['203.0.113.0/24']), buildBgpAdvertisement('b')],
    expected: [`${GLOBAL} spec.address poolNotShared`],
  },
  {
    name: 'check treats a pool as not shared unless its shared annotation is "true"',
    objects: [globalWeb, buildWebService(), buildAnnotatedPool('yes'), buildBgpAdvertisement('b')],
    expected: [`${GLOBAL} spec.address poolNotShared`],
  },
  {
    name: 'check warns about a GlobalService address that has only an L2Advertisement',
    objects: [globalWeb, buildWebService(), sharedPool, buildL2Advertisement('l')],
    expected: [`${GLOBAL} spec.address sharedByClusters`],
  },
  {
    name: 'check warns about a GlobalService address when the BGPAdvertisement selects another pool',
    objects: [globalWeb, buildWebService(), sharedPool, buildBgpAdvertisement('b', { ipAddressPools: ['lan'] })],
    expected: [`${GLOBAL} spec.address sharedByClusters`],
  },
  {
    name: 'check warns about a shared pool with autoAssign enabled',
    objects: [buildAnnotatedPool('true', true)],
    expected: ['IPAddressPool/anycast spec.autoAssign sharedPoolAutoAssign'],
  },
  {
    name: 'check skips the GlobalService validates when the manifests contain no pools',
    objects: [globalWeb],
    expected: [],
  },
  {
    name: 'check accepts a GlobalService without an address',
    objects: [buildGlobalService('web'), buildWebService(), poolOf('lan', ['192.0.2.0/24']), buildL2Advertisement('l')],
    expected: [],
  },
  {
    name: 'check warns when the GlobalService address and the Service have different IP families',
    objects: [globalWeb, buildWebService({ ipFamilies: ['IPv6'] }), sharedPool, buildBgpAdvertisement('b')],
    expected: ['Service/web spec.type familyMismatch'],
  },
  {
    name: 'check reports a schema error for a GlobalService address that is not an IP address',
    objects: [buildGlobalService('web', { address: 'web.example.com' }), buildWebService()],
    expected: [`error ${GLOBAL} spec.address schema`],
  },
]
const CODES = [
  'memberMissing',
  'memberWithoutAddress',
  'addressInNoPool',
  'poolNotShared',
  'sharedPoolAutoAssign',
  'sharedByClusters',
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
    /^IPAddressPool lan contains 203.0.113.10, .*\. Set its annotation fleet.metallb.io\/shared to "true"\.$/,
  )
})
