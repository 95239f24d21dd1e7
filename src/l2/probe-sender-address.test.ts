// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { linkOf } from '../../test/framework/fake/speaker-cluster.ts'
import type { Link } from '../net/links.ts'
import { selectProbeSource } from './probe-sender-address.ts'

const NODE = '192.0.2.11'
const SERVICE = '192.0.2.120'

type Case = Readonly<{
  name: string
  /** Addresses with their prefix length, in the kernel's order. A trailing `?` sets `mayFloat`. */
  addresses?: readonly string[]
  link?: Partial<Link>
  target?: string
  expected: string | null
}>

const CASES: readonly Case[] = [
  { name: 'uses the address of the Node', addresses: [`${NODE}/24`], expected: NODE },
  { name: 'uses the address of the Node even if it is a /32', addresses: [`${NODE}/32`], expected: NODE },
  { name: 'uses the address of the Node while a VRRP daemon runs', addresses: [`${NODE}/24?`], expected: NODE },
  { name: 'uses the only address of a second interface', addresses: ['192.0.2.12/24'], expected: '192.0.2.12' },
  { name: 'skips a /32 that is listed first', addresses: ['192.0.2.9/32', '192.0.2.12/24'], expected: '192.0.2.12' },
  { name: 'skips a secondary address', addresses: ['192.0.2.12/24', '192.0.2.9/24'], expected: '192.0.2.12' },
  { name: 'skips a VIP that was promoted to primary', addresses: ['192.0.2.9/24', `${NODE}/24`], expected: NODE },
  {
    name: "skips a /32 VIP that the kubelet has mistaken for the Node's address",
    addresses: [`${NODE}/32`, '192.0.2.12/24'],
    expected: '192.0.2.12',
  },
  {
    name: "skips a deprecated VIP that the kubelet has mistaken for the Node's address",
    addresses: ['192.0.2.12/24', `${NODE}/24?`],
    expected: '192.0.2.12',
  },
  {
    name: 'keeps the /32 address of the Node if the other address in its subnet may float',
    addresses: [`${NODE}/32?`, '192.0.2.9/24?'],
    expected: NODE,
  },
  { name: 'skips a VIP with a longer prefix', addresses: [`${NODE}/24`, '192.0.2.99/28'], expected: NODE },
  {
    name: 'skips a VIP with a shorter prefix, even if only its subnet has the target',
    addresses: [`${NODE}/28`, '192.0.2.99/24'],
    expected: NODE,
  },
  {
    name: 'prefers the subnet of the target',
    addresses: [`${NODE}/24`, '198.51.100.1/24'],
    target: '198.51.100.7',
    expected: '198.51.100.1',
  },
  {
    name: 'skips an address in the subnet of the target if it may float',
    addresses: [`${NODE}/24?`, '198.51.100.1/24?'],
    target: '198.51.100.7',
    expected: NODE,
  },
  { name: 'returns null for a link without addresses', expected: null },
  { name: 'returns null if the only address is a /32 of unknown origin', addresses: ['192.0.2.9/32'], expected: null },
  { name: 'returns null if the only address may be floating', addresses: ['192.0.2.9/24?'], expected: null },
  { name: 'returns null if the only address belongs to a Service', addresses: [`${SERVICE}/24`], expected: null },
  {
    name: 'returns null for an IPv4 target if the link has only an IPv6 address',
    addresses: ['2001:db8::1/64'],
    expected: null,
  },
  {
    name: 'does not fall back to a secondary address if the target is the primary one',
    addresses: [`${NODE}/24`, '192.0.2.9/24'],
    target: NODE,
    expected: null,
  },
  {
    name: 'uses the link-local address for an IPv6 target',
    link: { linkLocal: 'fe80::1' },
    target: '2001:db8::9',
    expected: 'fe80::1',
  },
  {
    name: 'returns null while the link-local address is tentative',
    addresses: ['2001:db8::1/64'],
    target: '2001:db8::9',
    expected: null,
  },
  {
    name: 'returns null if the link-local address may be floating',
    link: { linkLocal: 'fe80::1', linkLocalMayFloat: true },
    target: '2001:db8::9',
    expected: null,
  },
  {
    name: "returns null if the target is the link's own link-local address",
    link: { linkLocal: 'fe80::1' },
    target: 'fe80::1',
    expected: null,
  },
]

for (const { name, addresses: texts = [], link, target = '192.0.2.100', expected } of CASES) {
  test(`when choosing the source address of an ARP/NDP probe, selectProbeSource ${name}`, () => {
    const addresses = texts.map((text) => {
      const [address = '', bits] = text.split(/[/?]/)
      return { address, prefixBits: Number(bits), mayFloat: text.endsWith('?') }
    })
    const roles = { nodeAddress: NODE, isServiceAddress: (address: string) => address === SERVICE }
    assert.equal(selectProbeSource(linkOf(0, { name: 'eth0', addresses, ...link }, 0), target, roles), expected)
  })
}

test('the source address of ARP/NDP probes follows a changed Node address even if the link is unchanged', () => {
  const link = linkOf(0, { name: 'eth0', addresses: [{ address: NODE, prefixBits: 32 }] }, 0)
  const sources = [null, NODE].map((nodeAddress) =>
    selectProbeSource(link, '192.0.2.100', { nodeAddress, isServiceAddress: () => false }),
  )
  assert.deepEqual(sources, [null, NODE])
})
