// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BgpPeerSecurity } from '../net/bgp-sockets.ts'
import { collectMd5Keys, findPeerAccessRule, parsePeerAccessRules } from './bgp-peer-access-rules.ts'

const PEERS: ReadonlyMap<string, BgpPeerSecurity> = new Map([
  ['10.0.0.0/8', { md5: 'wide' }],
  ['10.1.0.0/16', { md5: 'narrow', minTtl: 254 }],
  ['10.1.2.3', { md5: 'one' }],
  ['2001:DB8::/32', {}],
  ['fe80::1%eth0', { md5: 'left' }],
  ['fe80::2', { md5: 'any link' }],
])

const LOOKUP_CASES: readonly Readonly<{ address: string; expected: string | null }>[] = [
  { address: '10.9.9.9', expected: 'wide' },
  { address: '10.1.9.9', expected: 'narrow' },
  { address: '10.1.2.3', expected: 'one' },
  { address: '::ffff:10.1.2.3', expected: 'one' },
  { address: '11.0.0.1', expected: null },
  { address: '2001:db8::7', expected: 'no password' },
  { address: '2001:db9::7', expected: null },
  { address: 'fe80::1%eth0', expected: 'left' },
  { address: 'fe80::1%eth1', expected: null },
  { address: 'fe80::2%eth1', expected: 'any link' },
]
for (const { address, expected } of LOOKUP_CASES) {
  test(`findPeerAccessRule selects the most specific BGP peer rule, if any, for the remote address ${address}`, () => {
    const rule = findPeerAccessRule(parsePeerAccessRules(PEERS), address)
    const password = rule?.key ? new TextDecoder().decode(rule.key) : 'no password'
    assert.equal(rule ? password : null, expected)
  })
}

test('findPeerAccessRule selects the same TCP rule for a BGP peer address regardless of the order of the rules', () => {
  const rules = parsePeerAccessRules(new Map([...PEERS].toReversed()))
  assert.equal(findPeerAccessRule(rules, '10.1.2.3')?.minTtl, 0)
  assert.equal(findPeerAccessRule(rules, '10.1.9.9')?.minTtl, 254)
})

test('parsePeerAccessRules merges two spellings of a BGP peer prefix, and collectMd5Keys returns only the TCP MD5 keys of one IP family', () => {
  const rules = parsePeerAccessRules(new Map([...PEERS, ['10.7.7.7/8', { md5: 'later' }]]))
  assert.equal(rules.size, PEERS.size)
  assert.deepEqual([...collectMd5Keys(rules, ['ipv4']).keys()], ['10.0.0.0/8', '10.1.0.0/16', '10.1.2.3/32'])
  assert.deepEqual([...collectMd5Keys(rules, ['ipv6']).keys()], ['fe80::1/128', 'fe80::2/128'])
})

const INVALID_CASES: readonly Readonly<{ address: string; peer: BgpPeerSecurity; message: RegExp }>[] = [
  { address: '10.0.0.0/33', peer: {}, message: /^'10\.0\.0\.0\/33' is not an IP prefix$/ },
  { address: '::ffff:10.0.0.0/104', peer: {}, message: /is not an IP prefix$/ },
  { address: 'router', peer: {}, message: /^'router' is not an IP address$/ },
  { address: '10.0.0.1', peer: { md5: '' }, message: /^the password cannot be used: it is empty$/ },
  { address: '10.0.0.1', peer: { md5: 'ü'.repeat(41) }, message: /it has 82 bytes, and TCP MD5 allows at most 80$/ },
]
for (const { address, peer, message } of INVALID_CASES) {
  test(`parsePeerAccessRules rejects an invalid BGP peer entry with the error ${message.source}`, () => {
    assert.throws(() => parsePeerAccessRules(new Map([[address, peer]])), { name: 'OperationalError', message })
  })
}
