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

const ADDRESSES: readonly Readonly<{ name: string; bytes: readonly number[]; text: string; usable: boolean }>[] = [
  { name: 'IPv4', bytes: [10, 0, 0, 1], text: '10.0.0.1', usable: true },
  { name: "IPv4 in Go's 16-byte form", bytes: [...zeros(10), 255, 255, 10, 0, 0, 1], text: '10.0.0.1', usable: true },
  { name: 'IPv6', bytes: [0x20, 0x01, 0x0d, 0xb8, ...zeros(11), 1], text: '2001:db8::1', usable: true },
  { name: 'link-local IPv6', bytes: [0xfe, 0x80, ...zeros(13), 1], text: 'fe80::1', usable: true },
  { name: 'loopback, as used by tests', bytes: [127, 0, 0, 1], text: '127.0.0.1', usable: true },
  { name: 'unspecified IPv4', bytes: [0, 0, 0, 0], text: '0.0.0.0', usable: false },
  { name: 'IPv4 in 0.0.0.0/8', bytes: [0, 1, 2, 3], text: '0.1.2.3', usable: false },
  { name: 'unspecified IPv6', bytes: zeros(16), text: '::', usable: false },
  { name: 'multicast', bytes: [224, 0, 0, 1], text: '224.0.0.1', usable: false },
  { name: 'broadcast', bytes: [255, 255, 255, 255], text: '255.255.255.255', usable: false },
  {
    name: 'IPv4-mapped broadcast',
    bytes: [...zeros(10), 255, 255, 255, 255, 255, 255],
    text: '255.255.255.255',
    usable: false,
  },
  { name: 'IPv6 multicast', bytes: [0xff, 0x02, ...zeros(13), 1], text: 'ff02::1', usable: false },
  { name: 'nothing', bytes: [], text: '', usable: false },
  { name: 'an invalid length of 5 bytes', bytes: [1, 2, 3, 4, 5], text: '', usable: false },
]

function zeros(count: number): number[] {
  return Array.from({ length: count }, () => 0)
}

for (const { name, bytes, text, usable } of ADDRESSES) {
  test(`formatMemberAddress and isUnicastAddress format and classify a memberlist member's address: ${name}`, () => {
    const address = Uint8Array.from(bytes)
    assert.deepEqual([formatMemberAddress(address), isUnicastAddress(address)], [text, usable])
    if (usable) assert.equal(formatMemberAddress(parseMemberAddress(text) ?? new Uint8Array(0)), text)
  })
}

test('parseMemberAddress rejects unspecified and invalid addresses', () => {
  for (const text of ['0.0.0.0', '::', 'node1', '', '10.0.0.256']) {
    assert.equal(parseMemberAddress(text), undefined, text)
  }
})

const LOCAL_VERSIONS = MEMBERLIST_VERSIONS
const VERSIONS: readonly Readonly<{ name: string; remoteVersions: readonly number[]; isCompatible: boolean }>[] = [
  { name: "accepts MetalLB's memberlist versions", remoteVersions: [1, 5, 2, 0, 0, 0], isCompatible: true },
  { name: 'accepts an old member that sends no versions', remoteVersions: [], isCompatible: true },
  {
    name: 'accepts a newer member that supports the local version',
    remoteVersions: [1, 9, 2, 0, 0, 0],
    isCompatible: true,
  },
  {
    name: 'accepts a member that uses a locally supported version',
    remoteVersions: [1, 5, 5, 0, 0, 0],
    isCompatible: true,
  },
  {
    name: 'rejects a member that uses a locally unsupported version',
    remoteVersions: [1, 9, 6, 0, 0, 0],
    isCompatible: false,
  },
  {
    name: 'rejects a member that no longer supports the local version',
    remoteVersions: [3, 5, 3, 0, 0, 0],
    isCompatible: false,
  },
  {
    name: 'rejects the delegate versions of another application',
    remoteVersions: [1, 5, 2, 2, 5, 4],
    isCompatible: false,
  },
  { name: 'rejects a minimum version of 0', remoteVersions: [0, 5, 2, 0, 0, 0], isCompatible: false },
  { name: 'rejects a maximum version of 0', remoteVersions: [1, 0, 2, 0, 0, 0], isCompatible: false },
  { name: 'rejects a minimum version above the maximum', remoteVersions: [5, 1, 2, 0, 0, 0], isCompatible: false },
  { name: 'rejects a list of five version numbers', remoteVersions: [1, 5, 2, 0, 0], isCompatible: false },
]

for (const { name, remoteVersions, isCompatible } of VERSIONS) {
  test(`the compatibility check of memberlist protocol versions ${name}`, () => {
    assert.equal(areVersionsCompatible(Uint8Array.from(remoteVersions), LOCAL_VERSIONS), isCompatible)
    assert.equal(getMaxProtocolVersion({ versions: Uint8Array.from(remoteVersions) }), remoteVersions[1] ?? 0)
  })
}

test('isValidMemberName accepts names of 1 to 253 bytes in UTF-8', () => {
  const names = ['', 'a', 'a'.repeat(253), 'a'.repeat(254), 'é'.repeat(126), 'é'.repeat(127)]
  assert.deepEqual(names.map(isValidMemberName), [false, true, true, false, true, false])
})
