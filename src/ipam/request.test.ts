// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asks, dual, ports, service } from '../../test/ipam/objects.ts'
import { formatIp } from '../lib/ip.ts'
import type { Service } from '../model/service.ts'
import { requestOf } from './request.ts'

const both = (current: string, legacy: string) => ({
  'metallb.io/loadBalancerIPs': current,
  'metallb.universe.tf/loadBalancerIPs': legacy,
})

const shares = (address: string, others: Record<string, string> = {}) => ({
  annotations: { 'fleet.metallb.io/address': address, ...others },
})

/** Each case expects the requested addresses, or an error code and a part of its message. */
const WANTED: [name: string, fields: Partial<Service>, ips: string[] | [code: string, says: RegExp]][] = [
  ['nothing', {}, []],
  ['one address in the annotation', asks({ loadBalancerIPs: '192.0.2.9' }), ['192.0.2.9']],
  [
    'two IP families with extra whitespace',
    asks({ loadBalancerIPs: ' 2001:DB8::9 , 192.0.2.9 ' }),
    ['2001:db8::9', '192.0.2.9'],
  ],
  ['the legacy annotation', { annotations: { 'metallb.universe.tf/loadBalancerIPs': '192.0.2.8' } }, ['192.0.2.8']],
  ['the current annotation overrides the legacy one', { annotations: both('192.0.2.9', '192.0.2.8') }, ['192.0.2.9']],
  ['an empty current annotation overrides the legacy one', { annotations: both('', '192.0.2.8') }, []],
  ['spec.loadBalancerIP', { loadBalancerIp: '192.0.2.9' }, ['192.0.2.9']],
  [
    'spec.loadBalancerIP with an empty annotation',
    { ...asks({ loadBalancerIPs: '' }), loadBalancerIp: '192.0.2.9' },
    ['192.0.2.9'],
  ],
  [
    'the annotation and spec.loadBalancerIP conflict',
    { ...asks({ loadBalancerIPs: '192.0.2.9' }), loadBalancerIp: '192.0.2.9' },
    ['conflictingRequest', /remove one/],
  ],
  ['the address of a GlobalService', shares('203.0.113.10'), ['203.0.113.10']],
  [
    'a GlobalService address that the Service also requests, with a second family',
    shares('203.0.113.10', { 'metallb.io/loadBalancerIPs': '2001:db8::9,203.0.113.10' }),
    ['2001:db8::9', '203.0.113.10'],
  ],
  [
    'a GlobalService address conflicts with the annotation',
    shares('203.0.113.10', { 'metallb.io/loadBalancerIPs': '192.0.2.9' }),
    ['conflictingRequest', /GlobalService default\/web asks for 203.0.113.10, but the Service itself for 192.0.2.9: /],
  ],
  [
    'a GlobalService address conflicts with spec.loadBalancerIP',
    { ...shares('203.0.113.10'), loadBalancerIp: '192.0.2.9' },
    ['conflictingRequest', /for 192.0.2.9/],
  ],
  [
    'a malformed GlobalService address is invalid',
    shares('x'),
    ['invalidRequest', /"x" in annotation fleet.metallb.io\/address/],
  ],
  [
    'a malformed address is invalid',
    asks({ loadBalancerIPs: 'web' }),
    ['invalidRequest', /"web" in annotation loadBalancerIPs is not an IP/],
  ],
  ['a trailing comma is invalid', asks({ loadBalancerIPs: '192.0.2.9,' }), ['invalidRequest', /"" in annotation/]],
  ['only whitespace is invalid', asks({ loadBalancerIPs: ' ' }), ['invalidRequest', /"" in annotation/]],
  ['a CIDR is invalid', asks({ loadBalancerIPs: '192.0.2.0/28' }), ['invalidRequest', /not an IP address/]],
  [
    'two addresses in spec.loadBalancerIP are invalid',
    { loadBalancerIp: '192.0.2.9,192.0.2.8' },
    ['invalidRequest', /in spec.loadBalancerIP/],
  ],
  [
    'three addresses are invalid',
    asks({ loadBalancerIPs: '192.0.2.9,::1,::2' }),
    ['invalidRequest', /has 3 addresses/],
  ],
  [
    'two addresses of the same family are invalid',
    asks({ loadBalancerIPs: '192.0.2.9,192.0.2.8' }),
    ['invalidRequest', /192.0.2.9 and 192.0.2.8 .* same family/],
  ],
  [
    'a repeated address is invalid',
    asks({ loadBalancerIPs: '192.0.2.9,192.0.2.9' }),
    ['invalidRequest', /same family/],
  ],
  [
    'a very long value is truncated in the error',
    asks({ loadBalancerIPs: 'x'.repeat(1e6) }),
    ['invalidRequest', /^.{0,200}$/],
  ],
]
for (const [name, fields, expected] of WANTED) {
  test(`parseAllocationRequest parses requested addresses: ${name}`, () => {
    const { wanted } = requestOf(service('web', fields))
    if (wanted.ok) return assert.deepEqual(wanted.ips.map(formatIp), expected)
    const [code, says] = expected
    assert.equal(wanted.refusal.code, code)
    assert.match(wanted.refusal.message, new RegExp(says ?? 'addresses'))
  })
}

const OF_POOL: [name: string, annotations: Record<string, string>, pool: string][] = [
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
for (const [name, annotations, pool] of OF_POOL) {
  test(`parseAllocationRequest parses the requested pool: ${name}`, () =>
    assert.equal(requestOf(service('web', { annotations })).pool, pool))
}

const STACKS: [name: string, fields: Partial<Service>, stack: string | null][] = [
  ['IPv4', {}, 'ipv4'],
  ['IPv6', { clusterFamilies: ['ipv6'] }, 'ipv6'],
  ['one of each family', dual, 'dual'],
  ['one of each family, IPv6 first', { ...dual, clusterFamilies: ['ipv6', 'ipv4'] }, 'dual'],
  ['two of the same family', { clusterFamilies: ['ipv4', 'ipv4'] }, null],
  ['three', { clusterFamilies: ['ipv4', 'ipv6', 'ipv4'] }, null],
  ['none', { clusterFamilies: [] }, null],
  ['headless', { headless: true }, null],
]
for (const [name, fields, stack] of STACKS) {
  test(`parseAllocationRequest derives the family set from the cluster IPs: ${name}`, () =>
    assert.equal(requestOf(service('web', fields)).stack, stack))
}

const local = (podSelector: Record<string, string>) =>
  ({ ...asks({ 'allow-shared-ip': 'k' }), externalTrafficPolicy: 'Local', podSelector }) as const

/** Each case has two Services, and whether their combined keys allow them to share an address. */
const KEYS: [name: string, one: Partial<Service>, other: Partial<Service>, equal: boolean][] = [
  ['equal keys match', asks({ 'allow-shared-ip': 'k' }), asks({ 'allow-shared-ip': 'k' }), true],
  ['keys that differ in case do not match', asks({ 'allow-shared-ip': 'k' }), asks({ 'allow-shared-ip': 'K' }), false],
  [
    'the current and the legacy annotation match',
    asks({ 'allow-shared-ip': 'k' }),
    { annotations: { 'metallb.universe.tf/allow-shared-ip': 'k' } },
    true,
  ],
  [
    'Cluster policy matches regardless of the Pod selector',
    asks({ 'allow-shared-ip': 'k' }),
    { ...asks({ 'allow-shared-ip': 'k' }), podSelector: { app: 'x' } },
    true,
  ],
  ['Local policy matches with equal selectors', local({ app: 'x', tier: 'y' }), local({ tier: 'y', app: 'x' }), true],
  ['Local policy does not match with different selectors', local({ app: 'x' }), local({ app: 'y' }), false],
  ['Local policy does not match Cluster policy', local({ app: 'x' }), asks({ 'allow-shared-ip': 'k' }), false],
  ['Local policy without a selector matches Cluster policy', local({}), asks({ 'allow-shared-ip': 'k' }), true],
  [
    'a key does not match the concatenation of another key and selector',
    local({ k: 'v' }),
    asks({ 'allow-shared-ip': 'kk=v' }),
    false,
  ],
]
for (const [name, one, other, equal] of KEYS) {
  test(`parseAllocationRequest builds the sharing key: ${name}`, () => {
    const [a, b] = [requestOf(service('a', one)).terms, requestOf(service('b', other)).terms]
    assert.notEqual(a.key, '')
    assert.equal(a.key === b.key, equal)
  })
}

test('parseAllocationRequest builds an empty sharing key when the annotation is missing or empty', () => {
  assert.equal(requestOf(service('a')).terms.key, '')
  assert.equal(
    requestOf(service('a', { ...asks({ 'allow-shared-ip': '' }), externalTrafficPolicy: 'Local' })).terms.key,
    '',
  )
})

test('parseAllocationRequest lists ports as deduplicated protocol/number pairs', () => {
  const { terms } = requestOf(service('a', ports('TCP/80', 'UDP/80', 'TCP/80', 'TCP/443')))
  assert.deepEqual(terms.ports, ['TCP/80', 'UDP/80', 'TCP/443'])
})
