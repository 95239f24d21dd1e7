// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  areVersionsCompatible,
  formatMemberAddress,
  getMaxProtocolVersion,
  isUnicastAddress,
  isValidMemberName,
  MEMBERLIST_VERSIONS,
  parseMemberAddress,
} from './member.ts'

const ADDRESSES: readonly (readonly [string, readonly number[], string, boolean])[] = [
  ['IPv4', [10, 0, 0, 1], '10.0.0.1', true],
  ["IPv4 in Go's 16-byte form", [...zeros(10), 255, 255, 10, 0, 0, 1], '10.0.0.1', true],
  ['IPv6', [0x20, 0x01, 0x0d, 0xb8, ...zeros(11), 1], '2001:db8::1', true],
  ['link-local IPv6', [0xfe, 0x80, ...zeros(13), 1], 'fe80::1', true],
  ['loopback, as used by tests', [127, 0, 0, 1], '127.0.0.1', true],
  ['unspecified IPv4', [0, 0, 0, 0], '0.0.0.0', false],
  ['IPv4 in 0.0.0.0/8', [0, 1, 2, 3], '0.1.2.3', false],
  ['unspecified IPv6', zeros(16), '::', false],
  ['multicast', [224, 0, 0, 1], '224.0.0.1', false],
  ['broadcast', [255, 255, 255, 255], '255.255.255.255', false],
  ['IPv4-mapped broadcast', [...zeros(10), 255, 255, 255, 255, 255, 255], '255.255.255.255', false],
  ['IPv6 multicast', [0xff, 0x02, ...zeros(13), 1], 'ff02::1', false],
  ['nothing', [], '', false],
  ['an invalid length of 5 bytes', [1, 2, 3, 4, 5], '', false],
]

function zeros(count: number): number[] {
  return Array.from({ length: count }, () => 0)
}

for (const [name, bytes, text, usable] of ADDRESSES) {
  test(`formatMemberAddress and isUnicastAddress format and classify an address: ${name}`, () => {
    const address = Uint8Array.from(bytes)
    assert.deepEqual([formatMemberAddress(address), isUnicastAddress(address)], [text, usable])
    if (usable) assert.equal(formatMemberAddress(parseMemberAddress(text) ?? new Uint8Array(0)), text)
  })
}

test('parseMemberAddress rejects unspecified and invalid addresses', () => {
  for (const text of ['0.0.0.0', '::', 'node1', '', '10.0.0.256'])
    assert.equal(parseMemberAddress(text), undefined, text)
})

const LOCAL_VERSIONS = MEMBERLIST_VERSIONS
const VERSIONS: readonly (readonly [string, readonly number[], boolean])[] = [
  ["accepts MetalLB's memberlist versions", [1, 5, 2, 0, 0, 0], true],
  ['accepts an old member that sends no versions', [], true],
  ['accepts a newer member that supports the local version', [1, 9, 2, 0, 0, 0], true],
  ['accepts a member that uses a locally supported version', [1, 5, 5, 0, 0, 0], true],
  ['rejects a member that uses a locally unsupported version', [1, 9, 6, 0, 0, 0], false],
  ['rejects a member that no longer supports the local version', [3, 5, 3, 0, 0, 0], false],
  ['rejects the delegate versions of another application', [1, 5, 2, 2, 5, 4], false],
  ['rejects a minimum version of 0', [0, 5, 2, 0, 0, 0], false],
  ['rejects a maximum version of 0', [1, 0, 2, 0, 0, 0], false],
  ['rejects a minimum version above the maximum', [5, 1, 2, 0, 0, 0], false],
  ['rejects a list of five version numbers', [1, 5, 2, 0, 0], false],
]

for (const [name, remoteVersions, isCompatible] of VERSIONS) {
  test(`areVersionsCompatible ${name}`, () => {
    assert.equal(areVersionsCompatible(Uint8Array.from(remoteVersions), LOCAL_VERSIONS), isCompatible)
    assert.equal(getMaxProtocolVersion({ versions: Uint8Array.from(remoteVersions) }), remoteVersions[1] ?? 0)
  })
}

test('isValidMemberName accepts names of 1 to 253 bytes in UTF-8', () => {
  const names = ['', 'a', 'a'.repeat(253), 'a'.repeat(254), 'é'.repeat(126), 'é'.repeat(127)]
  assert.deepEqual(names.map(isValidMemberName), [false, true, true, false, true, false])
})
