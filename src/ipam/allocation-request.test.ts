// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildService,
  PREFER_DUAL_STACK,
  withMetallbAnnotations,
  withPorts,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import type { Service } from '../model/service.ts'
import { formatIp } from '../net/ip.ts'
import { parseAllocationRequest } from './allocation-request.ts'

const withBothPrefixes = (current: string, legacy: string) => ({
  'metallb.io/loadBalancerIPs': current,
  'metallb.universe.tf/loadBalancerIPs': legacy,
})

const withFleetAddress = (address: string, others: Record<string, string> = {}) => ({
  annotations: { 'fleet.metallb.io/address': address, ...others },
})

/** Each case expects the requested addresses, or an error code and a part of its message. */
const ADDRESS_CASES: [name: string, fields: Partial<Service>, ips: string[] | [code: string, says: RegExp]][] = [
  ['nothing', {}, []],
  ['one address in the annotation', withMetallbAnnotations({ loadBalancerIPs: '192.0.2.9' }), ['192.0.2.9']],
  [
    'two IP families with extra whitespace',
    withMetallbAnnotations({ loadBalancerIPs: ' 2001:DB8::9 , 192.0.2.9 ' }),
    ['2001:db8::9', '192.0.2.9'],
  ],
  ['the legacy annotation', { annotations: { 'metallb.universe.tf/loadBalancerIPs': '192.0.2.8' } }, ['192.0.2.8']],
  [
    'the current annotation overrides the legacy one',
    { annotations: withBothPrefixes('192.0.2.9', '192.0.2.8') },
    ['192.0.2.9'],
  ],
  ['an empty current annotation overrides the legacy one', { annotations: withBothPrefixes('', '192.0.2.8') }, []],
  ['spec.loadBalancerIP', { loadBalancerIp: '192.0.2.9' }, ['192.0.2.9']],
  [
    'spec.loadBalancerIP with an empty annotation',
    { ...withMetallbAnnotations({ loadBalancerIPs: '' }), loadBalancerIp: '192.0.2.9' },
    ['192.0.2.9'],
  ],
  [
    'the annotation and spec.loadBalancerIP conflict',
    { ...withMetallbAnnotations({ loadBalancerIPs: '192.0.2.9' }), loadBalancerIp: '192.0.2.9' },
    ['conflictingRequest', /remove one/],
  ],
  ['the address of a GlobalService', withFleetAddress('203.0.113.10'), ['203.0.113.10']],
  [
    'a GlobalService address that the Service also requests, with a second family',
    withFleetAddress('203.0.113.10', { 'metallb.io/loadBalancerIPs': '2001:db8::9,203.0.113.10' }),
    ['2001:db8::9', '203.0.113.10'],
  ],
  [
    'a GlobalService address conflicts with the annotation',
    withFleetAddress('203.0.113.10', { 'metallb.io/loadBalancerIPs': '192.0.2.9' }),
    [
      'conflictingRequest',
      /GlobalService default\/web requests 203.0.113.10, but the Service itself requests 192.0.2.9: /,
    ],
  ],
  [
    'a GlobalService address conflicts with spec.loadBalancerIP',
    { ...withFleetAddress('203.0.113.10'), loadBalancerIp: '192.0.2.9' },
    ['conflictingRequest', /itself requests 192.0.2.9/],
  ],
  [
    'a malformed GlobalService address is invalid',
    withFleetAddress('x'),
    ['invalidRequest', /"x" in annotation fleet.metallb.io\/address/],
  ],
  [
    'a malformed address is invalid',
    withMetallbAnnotations({ loadBalancerIPs: 'web' }),
    ['invalidRequest', /"web" in annotation loadBalancerIPs is not an IP/],
  ],
  [
    'a trailing comma is invalid',
    withMetallbAnnotations({ loadBalancerIPs: '192.0.2.9,' }),
    ['invalidRequest', /"" in annotation/],
  ],
  [
    'only whitespace is invalid',
    withMetallbAnnotations({ loadBalancerIPs: ' ' }),
    ['invalidRequest', /"" in annotation/],
  ],
  [
    'a CIDR is invalid',
    withMetallbAnnotations({ loadBalancerIPs: '192.0.2.0/28' }),
    ['invalidRequest', /not an IP address/],
  ],
  [
    'two addresses in spec.loadBalancerIP are invalid',
    { loadBalancerIp: '192.0.2.9,192.0.2.8' },
    ['invalidRequest', /in spec.loadBalancerIP/],
  ],
  [
    'three addresses are invalid',
    withMetallbAnnotations({ loadBalancerIPs: '192.0.2.9,::1,::2' }),
    ['invalidRequest', /has 3 addresses/],
  ],
  [
    'two addresses of the same family are invalid',
    withMetallbAnnotations({ loadBalancerIPs: '192.0.2.9,192.0.2.8' }),
    ['invalidRequest', /192.0.2.9 and 192.0.2.8 .* same family/],
  ],
  [
    'a repeated address is invalid',
    withMetallbAnnotations({ loadBalancerIPs: '192.0.2.9,192.0.2.9' }),
    ['invalidRequest', /same family/],
  ],
  [
    'a very long value is truncated in the error',
    withMetallbAnnotations({ loadBalancerIPs: 'x'.repeat(1e6) }),
    ['invalidRequest', /^.{0,200}$/],
  ],
]
for (const [name, fields, expected] of ADDRESS_CASES) {
  test(`parseAllocationRequest parses requested addresses: ${name}`, () => {
    const { requested } = parseAllocationRequest(buildService('web', fields))
    if (requested.ok) return assert.deepEqual(requested.ips.map(formatIp), expected)
    const [code, pattern] = expected
    assert.equal(requested.error.code, code)
    assert.match(requested.error.message, new RegExp(pattern ?? 'addresses'))
  })
}

const POOL_CASES: [name: string, annotations: Record<string, string>, pool: string][] = [
  ['none', {}, ''],
  ['the current annotation', { 'metallb.io/address-pool': 'a' }, 'a'],
  ['the legacy annotation', { 'metallb.universe.tf/address-pool': 'b' }, 'b'],
  [
    'the current annotation overrides the legacy one',
    { 'metallb.io/address-pool': 'a', 'metallb.universe.tf/address-pool': 'b' },
    'a',
  ],
  [
    'an empty current annotation overrides the legacy one',
    { 'metallb.io/address-pool': '', 'metallb.universe.tf/address-pool': 'b' },
    '',
  ],
  ['a __proto__ key is ignored', JSON.parse('{"__proto__": "a"}'), ''],
]
for (const [name, annotations, pool] of POOL_CASES) {
  test(`parseAllocationRequest parses the requested pool: ${name}`, () =>
    assert.equal(parseAllocationRequest(buildService('web', { annotations })).pool, pool))
}

const FAMILY_CASES: [name: string, fields: Partial<Service>, stack: string | null][] = [
  ['IPv4', {}, 'ipv4'],
  ['IPv6', { clusterFamilies: ['ipv6'] }, 'ipv6'],
  ['one of each family', PREFER_DUAL_STACK, 'dual'],
  ['one of each family, IPv6 first', { ...PREFER_DUAL_STACK, clusterFamilies: ['ipv6', 'ipv4'] }, 'dual'],
  ['two of the same family', { clusterFamilies: ['ipv4', 'ipv4'] }, null],
  ['three', { clusterFamilies: ['ipv4', 'ipv6', 'ipv4'] }, null],
  ['none', { clusterFamilies: [] }, null],
  ['headless', { headless: true }, null],
]
for (const [name, fields, familySet] of FAMILY_CASES) {
  test(`parseAllocationRequest derives the family set from the cluster IPs: ${name}`, () =>
    assert.equal(parseAllocationRequest(buildService('web', fields)).familySet, familySet))
}

const withLocalPolicy = (podSelector: Record<string, string>) =>
  ({ ...withMetallbAnnotations({ 'allow-shared-ip': 'k' }), externalTrafficPolicy: 'Local', podSelector }) as const

/** Each case has two Services, and whether their combined keys allow them to share an address. */
const SHARING_KEY_CASES: [name: string, one: Partial<Service>, other: Partial<Service>, equal: boolean][] = [
  [
    'equal keys match',
    withMetallbAnnotations({ 'allow-shared-ip': 'k' }),
    withMetallbAnnotations({ 'allow-shared-ip': 'k' }),
    true,
  ],
  [
    'keys that differ in case do not match',
    withMetallbAnnotations({ 'allow-shared-ip': 'k' }),
    withMetallbAnnotations({ 'allow-shared-ip': 'K' }),
    false,
  ],
  [
    'the current and the legacy annotation match',
    withMetallbAnnotations({ 'allow-shared-ip': 'k' }),
    { annotations: { 'metallb.universe.tf/allow-shared-ip': 'k' } },
    true,
  ],
  [
    'Cluster policy matches regardless of the Pod selector',
    withMetallbAnnotations({ 'allow-shared-ip': 'k' }),
    { ...withMetallbAnnotations({ 'allow-shared-ip': 'k' }), podSelector: { app: 'x' } },
    true,
  ],
  [
    'Local policy matches with equal selectors',
    withLocalPolicy({ app: 'x', tier: 'y' }),
    withLocalPolicy({ tier: 'y', app: 'x' }),
    true,
  ],
  [
    'Local policy does not match with different selectors',
    withLocalPolicy({ app: 'x' }),
    withLocalPolicy({ app: 'y' }),
    false,
  ],
  [
    'Local policy does not match Cluster policy',
    withLocalPolicy({ app: 'x' }),
    withMetallbAnnotations({ 'allow-shared-ip': 'k' }),
    false,
  ],
  [
    'Local policy without a selector matches Cluster policy',
    withLocalPolicy({}),
    withMetallbAnnotations({ 'allow-shared-ip': 'k' }),
    true,
  ],
  [
    'a key does not match the concatenation of another key and selector',
    withLocalPolicy({ k: 'v' }),
    withMetallbAnnotations({ 'allow-shared-ip': 'kk=v' }),
    false,
  ],
]
for (const [name, first, second, equal] of SHARING_KEY_CASES) {
  test(`parseAllocationRequest builds the sharing key: ${name}`, () => {
    const [a, b] = [
      parseAllocationRequest(buildService('a', first)).sharing,
      parseAllocationRequest(buildService('b', second)).sharing,
    ]
    assert.notEqual(a.key, '')
    assert.equal(a.key === b.key, equal)
  })
}

test('parseAllocationRequest builds an empty sharing key when the annotation is missing or empty', () => {
  assert.equal(parseAllocationRequest(buildService('a')).sharing.key, '')
  assert.equal(
    parseAllocationRequest(
      buildService('a', { ...withMetallbAnnotations({ 'allow-shared-ip': '' }), externalTrafficPolicy: 'Local' }),
    ).sharing.key,
    '',
  )
})

test('parseAllocationRequest lists ports as deduplicated protocol/number pairs', () => {
  const { sharing } = parseAllocationRequest(buildService('a', withPorts('TCP/80', 'UDP/80', 'TCP/80', 'TCP/443')))
  assert.deepEqual(sharing.ports, ['TCP/80', 'UDP/80', 'TCP/443'])
})
