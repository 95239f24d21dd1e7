// SPDX-License-Identifier: Apache-2.0

import {
  DEFAULT_CHECK_OPTIONS,
  runWarningCases,
  type WarningCase,
} from '../../../test/framework/builders/check/warning-fixture.ts'
import {
  buildCoreObject,
  buildNamespaceObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { ALLOCATION_ERROR_CODES } from '../../ipam/allocation-error.ts'
import { collectProblems } from './collect-problems.ts'

type Annotations = Readonly<Record<string, string>>
const buildService = (name: string, annotations: Annotations = {}, spec: object = {}) =>
  buildCoreObject(
    'Service',
    name,
    { spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec } },
    { namespace: 'default', annotations },
  )
const requestIps = (ips: string) => ({ 'metallb.io/loadBalancerIPs': ips })
const shareIp = (ip: string, key: string) => ({ ...requestIps(ip), 'metallb.io/allow-shared-ip': key })
const IPS = 'metadata.annotations["metallb.io/loadBalancerIPs"]'
const POOL = 'metadata.annotations["metallb.io/address-pool"]'
const poolA = buildPoolObject('a', ['192.0.2.0/28'])
const byNamespaceLabel = buildPoolObject('a', ['192.0.2.0/28'], {
  serviceAllocation: { namespaceSelectors: [{ matchLabels: { team: 'x' } }] },
})

const ALLOCATION_ERROR_CASES: readonly WarningCase[] = [
  ['check accepts a Service without an address request', [poolA, buildService('s')], []],
  ['check accepts a request for an address in the pool', [poolA, buildService('s', requestIps('192.0.2.15'))], []],
  [
    'check warns about a request for the first address after the pool',
    [poolA, buildService('s', requestIps('192.0.2.16'))],
    [`Service/s ${IPS} addressInNoPool`],
  ],
  [
    'check warns about a spec.loadBalancerIP outside the pool',
    [poolA, buildService('s', {}, { loadBalancerIP: '192.0.2.16' })],
    ['Service/s spec.loadBalancerIP addressInNoPool'],
  ],
  [
    'check warns about a request for an unknown pool',
    [poolA, buildService('s', { 'metallb.io/address-pool': 'b' })],
    [`Service/s ${POOL} unknownPool`],
  ],
  [
    'check warns about an unknown pool requested with the legacy annotation',
    [poolA, buildService('s', { 'metallb.universe.tf/address-pool': 'b' })],
    ['Service/s metadata.annotations["metallb.universe.tf/address-pool"] unknownPool'],
  ],
  [
    'check does not report an unknown pool when the manifests contain no pools',
    [buildService('s', { 'metallb.io/address-pool': 'b' })],
    [],
  ],
  [
    'check does not report an unknown pool when a pool is invalid',
    [buildPoolObject('a', ['x']), buildService('s', { 'metallb.io/address-pool': 'b' })],
    [],
  ],
  [
    'check warns about a request that is not an IP address',
    [poolA, buildService('s', requestIps('web'))],
    [`Service/s ${IPS} invalidRequest`],
  ],
  [
    'check warns about a request that is not an IP address even without pools',
    [buildService('s', {}, { loadBalancerIP: 'web' })],
    ['Service/s spec.loadBalancerIP invalidRequest'],
  ],
  [
    'check warns when both the loadBalancerIPs annotation and spec.loadBalancerIP are set',
    [poolA, buildService('s', requestIps('192.0.2.1'), { loadBalancerIP: '192.0.2.1' })],
    [`Service/s ${IPS} conflictingRequest`],
  ],
  [
    'check warns about an IP family that no pool provides',
    [poolA, buildService('s', {}, { ipFamilies: ['IPv6'] })],
    ['Service/s spec.type poolLacksFamily'],
  ],
  [
    'check warns about a requested address of the wrong IP family',
    [poolA, buildService('s', requestIps('192.0.2.1'), { ipFamilies: ['IPv6'] })],
    [`Service/s ${IPS} familyMismatch`],
  ],
  [
    'check warns when all pools have autoAssign disabled',
    [buildPoolObject('a', ['192.0.2.0/28'], { autoAssign: false }), buildService('s')],
    ['Service/s spec.type autoAssignOff'],
  ],
  [
    'check ignores the request of a Service with another loadBalancerClass',
    [poolA, buildService('s', requestIps('192.0.2.16'), { loadBalancerClass: 'x.io/y' })],
    [],
  ],
  [
    'check ignores the request of a ClusterIP Service',
    [poolA, buildService('s', requestIps('192.0.2.16'), { type: 'ClusterIP' })],
    [],
  ],
  [
    'check does not evaluate a namespace selector when the Namespace is not in the manifests',
    [byNamespaceLabel, buildService('s')],
    [],
  ],
  [
    "check warns when the Namespace does not match the pool's namespace selector",
    [byNamespaceLabel, buildNamespaceObject('default'), buildService('s')],
    ['Service/s spec.type noAvailablePool'],
  ],
  [
    "check accepts a Namespace that matches the pool's namespace selector",
    [byNamespaceLabel, buildNamespaceObject('default', { team: 'x' }), buildService('s')],
    [],
  ],
  [
    'check accepts more Services than addresses, because each is checked in isolation',
    [buildPoolObject('a', ['192.0.2.0/32']), buildService('s'), buildService('t')],
    [],
  ],
]
runWarningCases(collectProblems, ALLOCATION_ERROR_CODES, { cases: ALLOCATION_ERROR_CASES })

const handledClassCases: readonly WarningCase[] = [
  [
    'check validates the request of a Service whose class is listed in --lb-class',
    [poolA, buildService('s', requestIps('192.0.2.16'), { loadBalancerClass: 'x.io/y' })],
    [`Service/s ${IPS} addressInNoPool`],
  ],
]
runWarningCases(collectProblems, ALLOCATION_ERROR_CODES, {
  cases: handledClassCases,
  options: { ...DEFAULT_CHECK_OPTIONS, classes: ['x.io/y'] },
})

const udp = { ports: [{ port: 80, protocol: 'UDP' }] }
const DUPLICATE_REQUEST_CASES: readonly WarningCase[] = [
  [
    'check accepts two Services that request different addresses',
    [buildService('s', requestIps('192.0.2.1')), buildService('t', requestIps('192.0.2.2'))],
    [],
  ],
  [
    'check warns about two Services that request the same address',
    [buildService('s', requestIps('192.0.2.1')), buildService('t', requestIps('192.0.2.1'))],
    [`Service/t ${IPS} duplicateAddressRequest`],
  ],
  [
    'check detects the same IPv6 address in two notations',
    [buildService('s', requestIps('2001:db8::1')), buildService('t', requestIps('2001:DB8:0::1'))],
    [`Service/t ${IPS} duplicateAddressRequest`],
  ],
  [
    'check accepts a shared address with the same sharing key and different ports',
    [buildService('s', shareIp('192.0.2.1', 'k')), buildService('t', shareIp('192.0.2.1', 'k'), udp)],
    [],
  ],
  [
    'check warns about a shared address with the same sharing key and the same port',
    [buildService('s', shareIp('192.0.2.1', 'k')), buildService('t', shareIp('192.0.2.1', 'k'))],
    [`Service/t ${IPS} duplicateAddressRequest`],
  ],
  [
    'check warns about a shared address with different sharing keys',
    [buildService('s', shareIp('192.0.2.1', 'k')), buildService('t', shareIp('192.0.2.1', 'l'), udp)],
    [`Service/t ${IPS} duplicateAddressRequest`],
  ],
  [
    'check warns about a shared address when only one Service has a sharing key',
    [buildService('s', requestIps('192.0.2.1')), buildService('t', shareIp('192.0.2.1', 'l'), udp)],
    [`Service/t ${IPS} duplicateAddressRequest`],
  ],
  [
    'check warns about a shared address with different external traffic policies',
    [
      buildService('s', shareIp('192.0.2.1', 'k')),
      buildService('t', shareIp('192.0.2.1', 'k'), { ...udp, externalTrafficPolicy: 'Local', selector: { app: 'x' } }),
    ],
    [`Service/t ${IPS} duplicateAddressRequest`],
  ],
  [
    'check detects the same address in the annotation and in spec.loadBalancerIP',
    [buildService('s', requestIps('192.0.2.1')), buildService('t', {}, { loadBalancerIP: '192.0.2.1' })],
    ['Service/t spec.loadBalancerIP duplicateAddressRequest'],
  ],
]
runWarningCases(collectProblems, ['duplicateAddressRequest'], { cases: DUPLICATE_REQUEST_CASES })
