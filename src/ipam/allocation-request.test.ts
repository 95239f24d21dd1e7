// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildService,
  PREFER_DUAL_STACK,
  withMetallbAnnotations,
  withPorts,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import type { Service } from '../model/service/service.ts'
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
const ADDRESS_CASES: Readonly<{
  name: string
  fields: Partial<Service>
  expected: string[] | [code: string, says: RegExp]
}>[] = [
  { name: 'nothing', fields: {}, expected: [] },
  {
    name: 'one address in the annotation',
    fields: withMetallbAnnotations({ loadBalancerIPs: '192.0.2.9' }),
    expected: ['192.0.2.9'],
  },
  {
    name: 'two IP families with extra whitespace',
    fields: withMetallbAnnotations({ loadBalancerIPs: ' 2001:DB8::9 , 192.0.2.9 ' }),
    expected: ['2001:db8::9', '192.0.2.9'],
  },
  {
    name: 'the legacy annotation',
    fields: { annotations: { 'metallb.universe.tf/loadBalancerIPs': '192.0.2.8' } },
    expected: ['192.0.2.8'],
  },
  {
    name: 'the current annotation overrides the legacy one',
    fields: { annotations: withBothPrefixes('192.0.2.9', '192.0.2.8') },
    expected: ['192.0.2.9'],
  },
  {
    name: 'an empty current annotation overrides the legacy one',
    fields: { annotations: withBothPrefixes('', '192.0.2.8') },
    expected: [],
  },
  { name: 'spec.loadBalancerIP', fields: { loadBalancerIp: '192.0.2.9' }, expected: ['192.0.2.9'] },
  {
    name: 'spec.loadBalancerIP with an empty annotation',
    fields: { ...withMetallbAnnotations({ loadBalancerIPs: '' }), loadBalancerIp: '192.0.2.9' },
    expected: ['192.0.2.9'],
  },
  {
    name: 'the annotation and spec.loadBalancerIP conflict',
    fields: { ...withMetallbAnnotations({ loadBalancerIPs: '192.0.2.9' }), loadBalancerIp: '192.0.2.9' },
    expected: ['conflictingRequest', /Remove one/],
  },
  { name: 'the address of a GlobalService', fields: withFleetAddress('203.0.113.10'), expected: ['203.0.113.10'] },
  {
    name: 'a GlobalService address that the Service also requests, with a second family',
    fields: withFleetAddress('203.0.113.10', { 'metallb.io/loadBalancerIPs': '2001:db8::9,203.0.113.10' }),
    expected: ['2001:db8::9', '203.0.113.10'],
  },
  {
    name: 'a GlobalService address conflicts with the annotation',
    fields: withFleetAddress('203.0.113.10', { 'metallb.io/loadBalancerIPs': '192.0.2.9' }),
    expected: [
      'conflictingRequest',
      /GlobalService default\/web requests 203.0.113.10, but the Service itself requests 192.0.2.9\. /,
    ],
  },
  {
    name: 'a GlobalService address conflicts with spec.loadBalancerIP',
    fields: { ...withFleetAddress('203.0.113.10'), loadBalancerIp: '192.0.2.9' },
    expected: ['conflictingRequest', /itself requests 192.0.2.9/],
  },
  {
    name: 'a malformed GlobalService address is invalid',
    fields: withFleetAddress('x'),
    expected: ['invalidRequest', /"x" in annotation fleet.metallb.io\/address/],
  },
  {
    name: 'a malformed address is invalid',
    fields: withMetallbAnnotations({ loadBalancerIPs: 'web' }),
    expected: ['invalidRequest', /"web" in annotation loadBalancerIPs is not an IP/],
  },
  {
    name: 'a trailing comma is invalid',
    fields: withMetallbAnnotations({ loadBalancerIPs: '192.0.2.9,' }),
    expected: ['invalidRequest', /"" in annotation/],
  },
  {
    name: 'only whitespace is invalid',
    fields: withMetallbAnnotations({ loadBalancerIPs: ' ' }),
    expected: ['invalidRequest', /"" in annotation/],
  },
  {
    name: 'a CIDR is invalid',
    fields: withMetallbAnnotations({ loadBalancerIPs: '192.0.2.0/28' }),
    expected: ['invalidRequest', /not an IP address/],
  },
  {
    name: 'two addresses in spec.loadBalancerIP are invalid',
    fields: { loadBalancerIp: '192.0.2.9,192.0.2.8' },
    expected: ['invalidRequest', /in spec.loadBalancerIP/],
  },
  {
    name: 'three addresses are invalid',
    fields: withMetallbAnnotations({ loadBalancerIPs: '192.0.2.9,::1,::2' }),
    expected: ['invalidRequest', /There are 3 addresses/],
  },
  {
    name: 'two addresses of the same family are invalid',
    fields: withMetallbAnnotations({ loadBalancerIPs: '192.0.2.9,192.0.2.8' }),
    expected: ['invalidRequest', /192.0.2.9 and 192.0.2.8 .* same family/],
  },
  {
    name: 'a repeated address is invalid',
    fields: withMetallbAnnotations({ loadBalancerIPs: '192.0.2.9,192.0.2.9' }),
    expected: ['invalidRequest', /same family/],
  },
  {
    name: 'a very long value is truncated in the error',
    fields: withMetallbAnnotations({ loadBalancerIPs: 'x'.repeat(1e6) }),
    expected: ['invalidRequest', /^.{0,200}$/],
  },
]
for (const { name, fields, expected } of ADDRESS_CASES) {
  test(`parseAllocationRequest parses the addresses that a Service requests: ${name}`, () => {
    const { requested } = parseAllocationRequest(buildService('web', fields))
    if (requested.ok) return assert.deepEqual(requested.ips.map(formatIp), expected)
    const [code, pattern] = expected
    assert.equal(requested.error.code, code)
    assert.match(requested.error.message, new RegExp(pattern ?? 'addresses'))
  })
}

const POOL_CASES: Readonly<{ name: string; annotations: Record<string, string>; pool: string }>[] = [
  { name: 'none', annotations: {}, pool: '' },
  { name: 'the current annotation', annotations: { 'metallb.io/address-pool': 'a' }, pool: 'a' },
  { name: 'the legacy annotation', annotations: { 'metallb.universe.tf/address-pool': 'b' }, pool: 'b' },
  {
    name: 'the current annotation overrides the legacy one',
    annotations: { 'metallb.io/address-pool': 'a', 'metallb.universe.tf/address-pool': 'b' },
    pool: 'a',
  },
  {
    name: 'an empty current annotation overrides the legacy one',
    annotations: { 'metallb.io/address-pool': '', 'metallb.universe.tf/address-pool': 'b' },
    pool: '',
  },
  { name: 'a __proto__ key is ignored', annotations: JSON.parse('{"__proto__": "a"}'), pool: '' },
]
for (const { name, annotations, pool } of POOL_CASES) {
  test(`parseAllocationRequest reads which pool a Service requests: ${name}`, () =>
    assert.equal(parseAllocationRequest(buildService('web', { annotations })).pool, pool))
}

const FAMILY_CASES: Readonly<{ name: string; fields: Partial<Service>; familySet: string | null }>[] = [
  { name: 'IPv4', fields: {}, familySet: 'ipv4' },
  { name: 'IPv6', fields: { clusterFamilies: ['ipv6'] }, familySet: 'ipv6' },
  { name: 'one of each family', fields: PREFER_DUAL_STACK, familySet: 'dual' },
  {
    name: 'one of each family, IPv6 first',
    fields: { ...PREFER_DUAL_STACK, clusterFamilies: ['ipv6', 'ipv4'] },
    familySet: 'dual',
  },
  { name: 'two of the same family', fields: { clusterFamilies: ['ipv4', 'ipv4'] }, familySet: null },
  { name: 'three', fields: { clusterFamilies: ['ipv4', 'ipv6', 'ipv4'] }, familySet: null },
  { name: 'none', fields: { clusterFamilies: [] }, familySet: null },
  { name: 'headless', fields: { headless: true }, familySet: null },
]
for (const { name, fields, familySet } of FAMILY_CASES) {
  test(`parseAllocationRequest derives a Service's IP families from its cluster IPs: ${name}`, () =>
    assert.equal(parseAllocationRequest(buildService('web', fields)).familySet, familySet))
}

const withLocalPolicy = (podSelector: Record<string, string>) =>
  ({ ...withMetallbAnnotations({ 'allow-shared-ip': 'k' }), externalTrafficPolicy: 'Local', podSelector }) as const

/** Each case has two Services, and whether their combined keys allow them to share an address. */
const SHARING_KEY_CASES: Readonly<{
  name: string
  first: Partial<Service>
  second: Partial<Service>
  isEqual: boolean
}>[] = [
  {
    name: 'equal keys match',
    first: withMetallbAnnotations({ 'allow-shared-ip': 'k' }),
    second: withMetallbAnnotations({ 'allow-shared-ip': 'k' }),
    isEqual: true,
  },
  {
    name: 'keys that differ in case do not match',
    first: withMetallbAnnotations({ 'allow-shared-ip': 'k' }),
    second: withMetallbAnnotations({ 'allow-shared-ip': 'K' }),
    isEqual: false,
  },
  {
    name: 'the current and the legacy annotation match',
    first: withMetallbAnnotations({ 'allow-shared-ip': 'k' }),
    second: { annotations: { 'metallb.universe.tf/allow-shared-ip': 'k' } },
    isEqual: true,
  },
  {
    name: 'Cluster policy matches regardless of the Pod selector',
    first: withMetallbAnnotations({ 'allow-shared-ip': 'k' }),
    second: { ...withMetallbAnnotations({ 'allow-shared-ip': 'k' }), podSelector: { app: 'x' } },
    isEqual: true,
  },
  {
    name: 'Local policy matches with equal selectors',
    first: withLocalPolicy({ app: 'x', tier: 'y' }),
    second: withLocalPolicy({ tier: 'y', app: 'x' }),
    isEqual: true,
  },
  {
    name: 'Local policy does not match with different selectors',
    first: withLocalPolicy({ app: 'x' }),
    second: withLocalPolicy({ app: 'y' }),
    isEqual: false,
  },
  {
    name: 'Local policy does not match Cluster policy',
    first: withLocalPolicy({ app: 'x' }),
    second: withMetallbAnnotations({ 'allow-shared-ip': 'k' }),
    isEqual: false,
  },
  {
    name: 'Local policy without a selector matches Cluster policy',
    first: withLocalPolicy({}),
    second: withMetallbAnnotations({ 'allow-shared-ip': 'k' }),
    isEqual: true,
  },
  {
    name: 'a key does not match the concatenation of another key and selector',
    first: withLocalPolicy({ k: 'v' }),
    second: withMetallbAnnotations({ 'allow-shared-ip': 'kk=v' }),
    isEqual: false,
  },
]
for (const { name, first, second, isEqual } of SHARING_KEY_CASES) {
  test(`parseAllocationRequest builds a Service's key for address sharing: ${name}`, () => {
    const [a, b] = [
      parseAllocationRequest(buildService('a', first)).sharing,
      parseAllocationRequest(buildService('b', second)).sharing,
    ]
    assert.notEqual(a.key, '')
    assert.equal(a.key === b.key, isEqual)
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
