// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asFiles, type Case, OPTIONS, testCases } from '../../../../test/check/warnings.ts'
import { core, peer } from '../../../../test/model/objects.ts'
import { collectProblems } from './collect.ts'

const annotated = (annotations: Record<string, string>, type = 'LoadBalancer') => [
  core('Service', 's', { spec: { type } }, { annotations }),
]
const old = (name: string) => `Service/s metadata.annotations["metallb.universe.tf/${name}"] deprecatedAnnotation`
const configMap = (config: string) => core('ConfigMap', 'config', { data: { config } })
const CONFIG_MAP = 'ConfigMap/config data.config oldConfiguration'

const CASES: readonly Case[] = [
  ['check accepts a metallb.io annotation', annotated({ 'metallb.io/address-pool': 'a' }), []],
  [
    'check warns about a legacy metallb.universe.tf annotation',
    annotated({ 'metallb.universe.tf/address-pool': 'a' }),
    [old('address-pool')],
  ],
  [
    'both',
    annotated({ 'metallb.universe.tf/address-pool': 'a', 'metallb.io/address-pool': 'a' }),
    [old('address-pool')],
  ],
  [
    'check warns about each of two legacy annotations',
    annotated({ 'metallb.universe.tf/address-pool': 'a', 'metallb.universe.tf/allow-shared-ip': 'k' }),
    [old('address-pool'), old('allow-shared-ip')],
  ],
  [
    "check accepts the legacy annotation that MetalLB's controller writes",
    annotated({ 'metallb.universe.tf/ip-allocated-from-pool': 'a' }),
    [],
  ],
  [
    'check does not report a truncated legacy annotation as deprecated',
    annotated({ 'metallb.universe.tf/allow-shared': 'k' }),
    [],
  ],
  [
    'check ignores a legacy annotation on a ClusterIP Service',
    annotated({ 'metallb.universe.tf/address-pool': 'a' }, 'ClusterIP'),
    [],
  ],
  ['check ignores an annotation with an unrelated prefix', annotated({ 'example.com/metallb.universe.tf': 'a' }), []],
  ['check accepts BGPPeer v1beta2', [peer('p')], []],
  [
    'check warns that BGPPeer v1beta1 is deprecated',
    [{ ...peer('p'), apiVersion: 'metallb.io/v1beta1' }],
    ['BGPPeer/p apiVersion deprecatedVersion'],
  ],
  ['check warns about the legacy ConfigMap of MetalLB 0.12', [configMap('address-pools:\n- name: a\n')], [CONFIG_MAP]],
  ['check warns about a legacy ConfigMap that lists only peers', [configMap('# routers\npeers: []\n')], [CONFIG_MAP]],
  [
    'check ignores the ConfigMap of another application',
    [configMap('upstream: x'), core('ConfigMap', 'b', { data: 7 })],
    [],
  ],
]
testCases(collectProblems, ['deprecatedAnnotation', 'deprecatedVersion', 'oldConfiguration'], { cases: CASES })

const said = (annotations: Record<string, string>) =>
  collectProblems(asFiles(annotated(annotations)), OPTIONS).map(({ message }) => message)[0] ?? ''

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
    'the annotations there are: metallb.io/address-pool, metallb.io/allow-shared-ip, metallb.io/loadBalancerIPs and 1 more',
  ],
  ['metallb.io/ip-allocated-from-pool', ''],
  ['metallb.io/allow-shared-ip', ''],
  ['other.metallb.io/adress-pool', ''],
]
for (const [key, advice] of KEYS) {
  test(`check validates the annotation key ${key} and suggests a correction if it is unknown`, () => {
    assert.equal(said({ [key]: 'a' }), advice === '' ? '' : `there is no annotation "${key}"; ${advice}`)
  })
}

test('the deprecated annotation warning names the replacement annotation', () => {
  const legacy = { 'metallb.universe.tf/loadBalancerIPs': '192.0.2.1' }
  assert.match(said(legacy), /write metallb\.io\/loadBalancerIPs$/)
  assert.match(said({ ...legacy, 'metallb.io/loadBalancerIPs': '192.0.2.1' }), /counts, so remove this one$/)
})
