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
  { name: 'check accepts a Service without an address request', objects: [poolA, buildService('s')], expected: [] },
  {
    name: 'check accepts a request for an address in the pool',
    objects: [poolA, buildService('s', requestIps('192.0.2.15'))],
    expected: [],
  },
  {
    name: 'check warns about a request for the first address after the pool',
    objects: [poolA, buildService('s', requestIps('192.0.2.16'))],
    expected: [`Service/s ${IPS} addressInNoPool`],
  },
  {
    name: 'check warns about a spec.loadBalancerIP outside the pool',
    objects: [poolA, buildService('s', {}, { loadBalancerIP: '192.0.2.16' })],
    expected: ['Service/s spec.loadBalancerIP addressInNoPool'],
  },
  {
    name: 'check warns about a request for an unknown pool',
    objects: [poolA, buildService('s', { 'metallb.io/address-pool': 'b' })],
    expected: [`Service/s ${POOL} unknownPool`],
  },
  {
    name: 'check warns about an unknown pool requested with the legacy annotation',
    objects: [poolA, buildService('s', { 'metallb.universe.tf/address-pool': 'b' })],
    expected: ['Service/s metadata.annotations["metallb.universe.tf/address-pool"] unknownPool'],
  },
  {
    name: 'check does not report an unknown pool when the manifests contain no pools',
    objects: [buildService('s', { 'metallb.io/address-pool': 'b' })],
    expected: [],
  },
  {
    name: 'check does not report an unknown pool when a pool is invalid',
    objects: [buildPoolObject('a', ['x']), buildService('s', { 'metallb.io/address-pool': 'b' })],
    expected: [],
  },
  {
    name: 'check warns about a request that is not an IP address',
    objects: [poolA, buildService('s', requestIps('web'))],
    expected: [`Service/s ${IPS} invalidRequest`],
  },
  {
    name: 'check warns about a request that is not an IP address even without pools',
    objects: [buildService('s', {}, { loadBalancerIP: 'web' })],
    expected: ['Service/s spec.loadBalancerIP invalidRequest'],
  },
  {
    name: 'check warns when both the loadBalancerIPs annotation and spec.loadBalancerIP are set',
    objects: [poolA, buildService('s', requestIps('192.0.2.1'), { loadBalancerIP: '192.0.2.1' })],
    expected: [`Service/s ${IPS} conflictingRequest`],
  },
  {
    name: 'check warns about an IP family that no pool provides',
    objects: [poolA, buildService('s', {}, { ipFamilies: ['IPv6'] })],
    expected: ['Service/s spec.type poolLacksFamily'],
  },
  {
    name: 'check warns about a requested address of the wrong IP family',
    objects: [poolA, buildService('s', requestIps('192.0.2.1'), { ipFamilies: ['IPv6'] })],
    expected: [`Service/s ${IPS} familyMismatch`],
  },
  {
    name: 'check warns when all pools have autoAssign disabled',
    objects: [buildPoolObject('a', ['192.0.2.0/28'], { autoAssign: false }), buildService('s')],
    expected: ['Service/s spec.type autoAssignOff'],
  },
  {
    name: 'check ignores the request of a Service with another loadBalancerClass',
    objects: [poolA, buildService('s', requestIps('192.0.2.16'), { loadBalancerClass: 'x.io/y' })],
    expected: [],
  },
  {
    name: 'check ignores the request of a ClusterIP Service',
    objects: [poolA, buildService('s', requestIps('192.0.2.16'), { type: 'ClusterIP' })],
    expected: [],
  },
  {
    name: 'check does not evaluate a namespace selector when the Namespace is not in the manifests',
    objects: [byNamespaceLabel, buildService('s')],
    expected: [],
  },
  {
    name: "check warns when the Namespace does not match the pool's namespace selector",
    objects: [byNamespaceLabel, buildNamespaceObject('default'), buildService('s')],
    expected: ['Service/s spec.type noAvailablePool'],
  },
  {
    name: "check accepts a Namespace that matches the pool's namespace selector",
    objects: [byNamespaceLabel, buildNamespaceObject('default', { team: 'x' }), buildService('s')],
    expected: [],
  },
  {
    name: 'check accepts more Services than addresses, because each is checked in isolation',
    objects: [buildPoolObject('a', ['192.0.2.0/32']), buildService('s'), buildService('t')],
    expected: [],
  },
]
runWarningCases(collectProblems, ALLOCATION_ERROR_CODES, { cases: ALLOCATION_ERROR_CASES })

const handledClassCases: readonly WarningCase[] = [
  {
    name: 'check validates the request of a Service whose class is listed in --lb-class',
    objects: [poolA, buildService('s', requestIps('192.0.2.16'), { loadBalancerClass: 'x.io/y' })],
    expected: [`Service/s ${IPS} addressInNoPool`],
  },
]
runWarningCases(collectProblems, ALLOCATION_ERROR_CODES, {
  cases: handledClassCases,
  options: { ...DEFAULT_CHECK_OPTIONS, classes: ['x.io/y'] },
})

const udp = { ports: [{ port: 80, protocol: 'UDP' }] }
const DUPLICATE_REQUEST_CASES: readonly WarningCase[] = [
  {
    name: 'check accepts two Services that request different addresses',
    objects: [buildService('s', requestIps('192.0.2.1')), buildService('t', requestIps('192.0.2.2'))],
    expected: [],
  },
  {
    name: 'check warns about two Services that request the same address',
    objects: [buildService('s', requestIps('192.0.2.1')), buildService('t', requestIps('192.0.2.1'))],
    expected: [`Service/t ${IPS} duplicateAddressRequest`],
  },
  {
    name: 'check detects the same IPv6 address in two notations',
    objects: [buildService('s', requestIps('2001:db8::1')), buildService('t', requestIps('2001:DB8:0::1'))],
    expected: [`Service/t ${IPS} duplicateAddressRequest`],
  },
  {
    name: 'check accepts a shared address with the same sharing key and different ports',
    objects: [buildService('s', shareIp('192.0.2.1', 'k')), buildService('t', shareIp('192.0.2.1', 'k'), udp)],
    expected: [],
  },
  {
    name: 'check warns about a shared address with the same sharing key and the same port',
    objects: [buildService('s', shareIp('192.0.2.1', 'k')), buildService('t', shareIp('192.0.2.1', 'k'))],
    expected: [`Service/t ${IPS} duplicateAddressRequest`],
  },
  {
    name: 'check warns about a shared address with different sharing keys',
    objects: [buildService('s', shareIp('192.0.2.1', 'k')), buildService('t', shareIp('192.0.2.1', 'l'), udp)],
    expected: [`Service/t ${IPS} duplicateAddressRequest`],
  },
  {
    name: 'check warns about a shared address when only one Service has a sharing key',
    objects: [buildService('s', requestIps('192.0.2.1')), buildService('t', shareIp('192.0.2.1', 'l'), udp)],
    expected: [`Service/t ${IPS} duplicateAddressRequest`],
  },
  {
    name: 'check warns about a shared address with different external traffic policies',
    objects: [
      buildService('s', shareIp('192.0.2.1', 'k')),
      buildService('t', shareIp('192.0.2.1', 'k'), { ...udp, externalTrafficPolicy: 'Local', selector: { app: 'x' } }),
    ],
    expected: [`Service/t ${IPS} duplicateAddressRequest`],
  },
  {
    name: 'check detects the same address in the annotation and in spec.loadBalancerIP',
    objects: [buildService('s', requestIps('192.0.2.1')), buildService('t', {}, { loadBalancerIP: '192.0.2.1' })],
    expected: ['Service/t spec.loadBalancerIP duplicateAddressRequest'],
  },
]
runWarningCases(collectProblems, ['duplicateAddressRequest'], { cases: DUPLICATE_REQUEST_CASES })
