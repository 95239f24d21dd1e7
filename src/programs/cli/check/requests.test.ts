// SPDX-License-Identifier: Apache-2.0

import { type Case, OPTIONS, testCases } from '../../../../test/check/warnings.ts'
import { core, namespace, pool } from '../../../../test/model/objects.ts'
import { REFUSAL_CODES } from '../../../ipam/refusal.ts'
import { collectProblems } from './collect.ts'

type Annotations = Readonly<Record<string, string>>
const service = (name: string, annotations: Annotations = {}, spec: object = {}) =>
  core(
    'Service',
    name,
    { spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec } },
    { namespace: 'default', annotations },
  )
const asks = (ips: string) => ({ 'metallb.io/loadBalancerIPs': ips })
const shares = (ip: string, key: string) => ({ ...asks(ip), 'metallb.io/allow-shared-ip': key })
const IPS = 'metadata.annotations["metallb.io/loadBalancerIPs"]'
const POOL = 'metadata.annotations["metallb.io/address-pool"]'
const a = pool('a', ['192.0.2.0/28'])
const byNamespaceLabel = pool('a', ['192.0.2.0/28'], {
  serviceAllocation: { namespaceSelectors: [{ matchLabels: { team: 'x' } }] },
})

const REFUSED: readonly Case[] = [
  ['check accepts a Service without an address request', [a, service('s')], []],
  ['check accepts a request for an address in the pool', [a, service('s', asks('192.0.2.15'))], []],
  [
    'check warns about a request for the first address after the pool',
    [a, service('s', asks('192.0.2.16'))],
    [`Service/s ${IPS} addressInNoPool`],
  ],
  [
    'check warns about a spec.loadBalancerIP outside the pool',
    [a, service('s', {}, { loadBalancerIP: '192.0.2.16' })],
    ['Service/s spec.loadBalancerIP addressInNoPool'],
  ],
  [
    'check warns about a request for an unknown pool',
    [a, service('s', { 'metallb.io/address-pool': 'b' })],
    [`Service/s ${POOL} unknownPool`],
  ],
  [
    'check warns about an unknown pool requested with the legacy annotation',
    [a, service('s', { 'metallb.universe.tf/address-pool': 'b' })],
    ['Service/s metadata.annotations["metallb.universe.tf/address-pool"] unknownPool'],
  ],
  [
    'check does not report an unknown pool when the manifests contain no pools',
    [service('s', { 'metallb.io/address-pool': 'b' })],
    [],
  ],
  [
    'check does not report an unknown pool when a pool is invalid',
    [pool('a', ['x']), service('s', { 'metallb.io/address-pool': 'b' })],
    [],
  ],
  [
    'check warns about a request that is not an IP address',
    [a, service('s', asks('web'))],
    [`Service/s ${IPS} invalidRequest`],
  ],
  [
    'check warns about a request that is not an IP address even without pools',
    [service('s', {}, { loadBalancerIP: 'web' })],
    ['Service/s spec.loadBalancerIP invalidRequest'],
  ],
  [
    'check warns when both the loadBalancerIPs annotation and spec.loadBalancerIP are set',
    [a, service('s', asks('192.0.2.1'), { loadBalancerIP: '192.0.2.1' })],
    [`Service/s ${IPS} conflictingRequest`],
  ],
  [
    'check warns about an IP family that no pool provides',
    [a, service('s', {}, { ipFamilies: ['IPv6'] })],
    ['Service/s spec.type poolLacksFamily'],
  ],
  [
    'check warns about a requested address of the wrong IP family',
    [a, service('s', asks('192.0.2.1'), { ipFamilies: ['IPv6'] })],
    [`Service/s ${IPS} familyMismatch`],
  ],
  [
    'check warns when all pools have autoAssign disabled',
    [pool('a', ['192.0.2.0/28'], { autoAssign: false }), service('s')],
    ['Service/s spec.type autoAssignOff'],
  ],
  [
    'check ignores the request of a Service with another loadBalancerClass',
    [a, service('s', asks('192.0.2.16'), { loadBalancerClass: 'x.io/y' })],
    [],
  ],
  [
    'check ignores the request of a ClusterIP Service',
    [a, service('s', asks('192.0.2.16'), { type: 'ClusterIP' })],
    [],
  ],
  [
    'check does not evaluate a namespace selector when the Namespace is not in the manifests',
    [byNamespaceLabel, service('s')],
    [],
  ],
  [
    "check warns when the Namespace does not match the pool's namespace selector",
    [byNamespaceLabel, namespace('default'), service('s')],
    ['Service/s spec.type noAvailablePool'],
  ],
  [
    "check accepts a Namespace that matches the pool's namespace selector",
    [byNamespaceLabel, namespace('default', { team: 'x' }), service('s')],
    [],
  ],
  [
    'check accepts more Services than addresses, because each is checked in isolation',
    [pool('a', ['192.0.2.0/32']), service('s'), service('t')],
    [],
  ],
]
testCases(collectProblems, REFUSAL_CODES, { cases: REFUSED })

const asksOfOurs: readonly Case[] = [
  [
    'check validates the request of a Service whose class is listed in --lb-class',
    [a, service('s', asks('192.0.2.16'), { loadBalancerClass: 'x.io/y' })],
    [`Service/s ${IPS} addressInNoPool`],
  ],
]
testCases(collectProblems, REFUSAL_CODES, { cases: asksOfOurs, options: { ...OPTIONS, classes: ['x.io/y'] } })

const udp = { ports: [{ port: 80, protocol: 'UDP' }] }
const TWICE: readonly Case[] = [
  [
    'check accepts two Services that request different addresses',
    [service('s', asks('192.0.2.1')), service('t', asks('192.0.2.2'))],
    [],
  ],
  [
    'check warns about two Services that request the same address',
    [service('s', asks('192.0.2.1')), service('t', asks('192.0.2.1'))],
    [`Service/t ${IPS} addressAskedTwice`],
  ],
  [
    'check detects the same IPv6 address in two notations',
    [service('s', asks('2001:db8::1')), service('t', asks('2001:DB8:0::1'))],
    [`Service/t ${IPS} addressAskedTwice`],
  ],
  [
    'check accepts a shared address with the same sharing key and different ports',
    [service('s', shares('192.0.2.1', 'k')), service('t', shares('192.0.2.1', 'k'), udp)],
    [],
  ],
  [
    'check warns about a shared address with the same sharing key and the same port',
    [service('s', shares('192.0.2.1', 'k')), service('t', shares('192.0.2.1', 'k'))],
    [`Service/t ${IPS} addressAskedTwice`],
  ],
  [
    'check warns about a shared address with different sharing keys',
    [service('s', shares('192.0.2.1', 'k')), service('t', shares('192.0.2.1', 'l'), udp)],
    [`Service/t ${IPS} addressAskedTwice`],
  ],
  [
    'check warns about a shared address when only one Service has a sharing key',
    [service('s', asks('192.0.2.1')), service('t', shares('192.0.2.1', 'l'), udp)],
    [`Service/t ${IPS} addressAskedTwice`],
  ],
  [
    'check warns about a shared address with different external traffic policies',
    [
      service('s', shares('192.0.2.1', 'k')),
      service('t', shares('192.0.2.1', 'k'), { ...udp, externalTrafficPolicy: 'Local', selector: { app: 'x' } }),
    ],
    [`Service/t ${IPS} addressAskedTwice`],
  ],
  [
    'check detects the same address in the annotation and in spec.loadBalancerIP',
    [service('s', asks('192.0.2.1')), service('t', {}, { loadBalancerIP: '192.0.2.1' })],
    ['Service/t spec.loadBalancerIP addressAskedTwice'],
  ],
]
testCases(collectProblems, ['addressAskedTwice'], { cases: TWICE })
