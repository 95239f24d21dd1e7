// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  DEFAULT_CHECK_OPTIONS,
  runWarningCases,
  toLoadedManifests,
  type WarningCase,
} from '../../../test/framework/builders/check/warning-fixture.ts'
import { buildCoreObject, buildPeerObject } from '../../../test/framework/builders/model/kube-objects.ts'
import { collectProblems } from './collect-problems.ts'

const buildAnnotatedService = (annotations: Record<string, string>, type = 'LoadBalancer') => [
  buildCoreObject('Service', 's', { spec: { type } }, { annotations }),
]
const formatDeprecationWarning = (name: string) =>
  `Service/s metadata.annotations["metallb.universe.tf/${name}"] deprecatedAnnotation`
const buildConfigMap = (config: string) => buildCoreObject('ConfigMap', 'config', { data: { config } })
const CONFIG_MAP = 'ConfigMap/config data.config legacyConfigMap'

const CASES: readonly WarningCase[] = [
  ['check accepts a metallb.io annotation', buildAnnotatedService({ 'metallb.io/address-pool': 'a' }), []],
  [
    'check warns about a legacy metallb.universe.tf annotation',
    buildAnnotatedService({ 'metallb.universe.tf/address-pool': 'a' }),
    [formatDeprecationWarning('address-pool')],
  ],
  [
    'check warns about a legacy annotation that is also set in its current form',
    buildAnnotatedService({ 'metallb.universe.tf/address-pool': 'a', 'metallb.io/address-pool': 'a' }),
    [formatDeprecationWarning('address-pool')],
  ],
  [
    'check warns about each of two legacy annotations',
    buildAnnotatedService({ 'metallb.universe.tf/address-pool': 'a', 'metallb.universe.tf/allow-shared-ip': 'k' }),
    [formatDeprecationWarning('address-pool'), formatDeprecationWarning('allow-shared-ip')],
  ],
  [
    "check accepts the legacy annotation that MetalLB's controller writes",
    buildAnnotatedService({ 'metallb.universe.tf/ip-allocated-from-pool': 'a' }),
    [],
  ],
  [
    'check does not report a truncated legacy annotation as deprecated',
    buildAnnotatedService({ 'metallb.universe.tf/allow-shared': 'k' }),
    [],
  ],
  [
    'check ignores a legacy annotation on a ClusterIP Service',
    buildAnnotatedService({ 'metallb.universe.tf/address-pool': 'a' }, 'ClusterIP'),
    [],
  ],
  [
    'check ignores an annotation with an unrelated prefix',
    buildAnnotatedService({ 'example.com/metallb.universe.tf': 'a' }),
    [],
  ],
  ['check accepts BGPPeer v1beta2', [buildPeerObject('p')], []],
  [
    'check warns that BGPPeer v1beta1 is deprecated',
    [{ ...buildPeerObject('p'), apiVersion: 'metallb.io/v1beta1' }],
    ['BGPPeer/p apiVersion deprecatedVersion'],
  ],
  [
    'check warns about the legacy ConfigMap of MetalLB 0.12',
    [buildConfigMap('address-pools:\n- name: a\n')],
    [CONFIG_MAP],
  ],
  [
    'check warns about a legacy ConfigMap that lists only peers',
    [buildConfigMap('# routers\npeers: []\n')],
    [CONFIG_MAP],
  ],
  [
    'check ignores the ConfigMap of another application',
    [buildConfigMap('upstream: x'), buildCoreObject('ConfigMap', 'b', { data: 7 })],
    [],
  ],
]
runWarningCases(collectProblems, ['deprecatedAnnotation', 'deprecatedVersion', 'legacyConfigMap'], { cases: CASES })

const getFirstMessage = (annotations: Record<string, string>) =>
  collectProblems(toLoadedManifests(buildAnnotatedService(annotations)), DEFAULT_CHECK_OPTIONS).map(
    ({ message }) => message,
  )[0] ?? ''

/** Test cases: annotation key and the expected hint, which is empty if the key is valid. */
const KEYS: readonly (readonly [string, string])[] = [
  ['metallb.io/adress-pool', 'did you mean metallb.io/address-pool?'],
  ['metallb.io/addressPool', 'did you mean metallb.io/address-pool?'],
  ['metallb.io/loadBalancerIP', 'did you mean metallb.io/loadBalancerIPs?'],
  ['metallb.universe.tf/loadBalancerISP', 'did you mean metallb.io/loadBalancerIPs?'],
  ['metallb.universe.tf/allow-shared', 'did you mean metallb.io/allow-shared-ip?'],
  ['metallb.io/helthCheckNodePort', 'did you mean metallb.io/healthCheckNodePort?'],
  [
    'metallb.io/team',
    'available annotations: metallb.io/address-pool, metallb.io/allow-shared-ip, metallb.io/loadBalancerIPs and 1 more',
  ],
  ['metallb.io/ip-allocated-from-pool', ''],
  ['metallb.io/allow-shared-ip', ''],
  ['other.metallb.io/adress-pool', ''],
]
for (const [key, hint] of KEYS) {
  test(`check validates the annotation key ${key} and suggests a correction if it is unknown`, () => {
    assert.equal(getFirstMessage({ [key]: 'a' }), hint === '' ? '' : `there is no annotation "${key}"; ${hint}`)
  })
}

test('the deprecated annotation warning names the replacement annotation', () => {
  const legacy = { 'metallb.universe.tf/loadBalancerIPs': '192.0.2.1' }
  assert.match(getFirstMessage(legacy), /use metallb\.io\/loadBalancerIPs instead$/)
  assert.match(
    getFirstMessage({ ...legacy, 'metallb.io/loadBalancerIPs': '192.0.2.1' }),
    /remove it, because \S+ is also set and takes precedence$/,
  )
})
