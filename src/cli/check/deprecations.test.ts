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
const CONFIG_MAP = 'ConfigMap/config data.config obsoleteKind'

const CASES: readonly WarningCase[] = [
  {
    name: 'check accepts a metallb.io annotation',
    objects: buildAnnotatedService({ 'metallb.io/address-pool': 'a' }),
    expected: [],
  },
  {
    name: 'check warns about a legacy metallb.universe.tf annotation',
    objects: buildAnnotatedService({ 'metallb.universe.tf/address-pool': 'a' }),
    expected: [formatDeprecationWarning('address-pool')],
  },
  {
    name: 'check warns about a legacy annotation that is also set in its current form',
    objects: buildAnnotatedService({ 'metallb.universe.tf/address-pool': 'a', 'metallb.io/address-pool': 'a' }),
    expected: [formatDeprecationWarning('address-pool')],
  },
  {
    name: 'check warns about each of two legacy annotations',
    objects: buildAnnotatedService({
      'metallb.universe.tf/address-pool': 'a',
      'metallb.universe.tf/allow-shared-ip': 'k',
    }),
    expected: [formatDeprecationWarning('address-pool'), formatDeprecationWarning('allow-shared-ip')],
  },
  {
    name: "check accepts the legacy annotation that MetalLB's controller writes",
    objects: buildAnnotatedService({ 'metallb.universe.tf/ip-allocated-from-pool': 'a' }),
    expected: [],
  },
  {
    name: 'check does not report a truncated legacy annotation as deprecated',
    objects: buildAnnotatedService({ 'metallb.universe.tf/allow-shared': 'k' }),
    expected: [],
  },
  {
    name: 'check ignores a legacy annotation on a ClusterIP Service',
    objects: buildAnnotatedService({ 'metallb.universe.tf/address-pool': 'a' }, 'ClusterIP'),
    expected: [],
  },
  {
    name: 'check ignores an annotation with an unrelated prefix',
    objects: buildAnnotatedService({ 'example.com/metallb.universe.tf': 'a' }),
    expected: [],
  },
  { name: 'check accepts BGPPeer v1beta2', objects: [buildPeerObject('p')], expected: [] },
  {
    name: 'check warns that BGPPeer v1beta1 is deprecated',
    objects: [{ ...buildPeerObject('p'), apiVersion: 'metallb.io/v1beta1' }],
    expected: ['BGPPeer/p apiVersion deprecatedVersion'],
  },
  {
    name: 'check warns about the legacy ConfigMap of MetalLB 0.12',
    objects: [buildConfigMap('address-pools:\n- name: a\n')],
    expected: [CONFIG_MAP],
  },
  {
    name: 'check warns about a legacy ConfigMap that lists only peers',
    objects: [buildConfigMap('# routers\npeers: []\n')],
    expected: [CONFIG_MAP],
  },
  {
    name: 'check ignores the ConfigMap of another application',
    objects: [buildConfigMap('upstream: x'), buildCoreObject('ConfigMap', 'b', { data: 7 })],
    expected: [],
  },
]
runWarningCases(collectProblems, ['deprecatedAnnotation', 'deprecatedVersion', 'obsoleteKind'], { cases: CASES })

const buildRequestingService = (spec: object) => [
  buildCoreObject('Service', 's', { spec }, { annotations: { 'metallb.io/loadBalancerIPs': '192.0.2.1' } }),
]
const PORTS = { ports: [{ port: 80 }] }
const WRONG_TYPE = ['Service/s spec.type notLoadBalancer']
const TYPE_CASES: readonly WarningCase[] = [
  { name: 'check warns about a request without a type', objects: buildRequestingService(PORTS), expected: WRONG_TYPE },
  {
    name: 'check warns about a request of a NodePort Service',
    objects: buildRequestingService({ ...PORTS, type: 'NodePort' }),
    expected: WRONG_TYPE,
  },
  {
    name: 'check accepts a request of a Service with externalIPs',
    objects: buildRequestingService({ ...PORTS, externalIPs: ['192.0.2.1'] }),
    expected: [],
  },
  { name: 'check accepts a patch that adds only a request', objects: buildRequestingService({}), expected: [] },
]
runWarningCases(collectProblems, ['notLoadBalancer'], { cases: TYPE_CASES })

const getFirstMessage = (annotations: Record<string, string>) =>
  collectProblems(toLoadedManifests(buildAnnotatedService(annotations)), DEFAULT_CHECK_OPTIONS).map(
    ({ message }) => message,
  )[0] ?? ''

/** Test cases: annotation key and the expected hint, which is empty if the key is valid. */
const KEYS: readonly Readonly<{ key: string; hint: string }>[] = [
  { key: 'metallb.io/adress-pool', hint: 'Did you mean metallb.io/address-pool?' },
  { key: 'metallb.io/addressPool', hint: 'Did you mean metallb.io/address-pool?' },
  { key: 'metallb.io/loadBalancerIP', hint: 'Did you mean metallb.io/loadBalancerIPs?' },
  { key: 'metallb.universe.tf/loadBalancerISP', hint: 'Did you mean metallb.io/loadBalancerIPs?' },
  { key: 'metallb.universe.tf/allow-shared', hint: 'Did you mean metallb.io/allow-shared-ip?' },
  { key: 'metallb.io/helthCheckNodePort', hint: 'Did you mean metallb.io/healthCheckNodePort?' },
  {
    key: 'metallb.io/team',
    hint: 'Use one of the available annotations: metallb.io/address-pool, metallb.io/allow-shared-ip, metallb.io/loadBalancerIPs and 4 more.',
  },
  { key: 'metallb.io/ip-allocated-from-pool', hint: '' },
  { key: 'metallb.io/allow-shared-ip', hint: '' },
  { key: 'other.metallb.io/adress-pool', hint: '' },
]
for (const { key, hint } of KEYS) {
  test(`check validates the annotation key ${key} and suggests a correction if it is unknown`, () => {
    assert.equal(
      getFirstMessage({ [key]: 'a' }),
      hint === '' ? '' : `The annotation "${key}" is unknown and has no effect. ${hint}`,
    )
  })
}

test('the deprecated annotation warning names the replacement annotation', () => {
  const legacy = { 'metallb.universe.tf/loadBalancerIPs': '192.0.2.1' }
  assert.match(getFirstMessage(legacy), /Use metallb\.io\/loadBalancerIPs instead\.$/)
  assert.match(
    getFirstMessage({ ...legacy, 'metallb.io/loadBalancerIPs': '192.0.2.1' }),
    /Remove it, because \S+ is also set and takes precedence\.$/,
  )
})

const OPT_IN = 'metallb.io/allow-different-backends'
runWarningCases(collectProblems, ['annotationNotHonored'], {
  cases: [
    { value: 'True', hasKey: true, isReported: false },
    { value: 'false', hasKey: false, isReported: false },
    { value: 'yes', hasKey: true, isReported: true },
    { value: 'true', hasKey: false, isReported: true },
  ].map(({ value, hasKey, isReported }) => ({
    name: `check ${isReported ? 'warns about' : 'accepts'} ${OPT_IN}: ${value} ${hasKey ? 'with' : 'without'} a sharing key`,
    objects: buildAnnotatedService({ [OPT_IN]: value, ...(hasKey && { 'metallb.io/allow-shared-ip': 'k' }) }),
    expected: isReported ? [`Service/s metadata.annotations["${OPT_IN}"] annotationNotHonored`] : [],
  })),
})
