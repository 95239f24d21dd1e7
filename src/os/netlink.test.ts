// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildLink } from '../../test/framework/fake/link-builder.ts'
import type { Link } from '../net/links.ts'
import { decodeHex, encodeHex } from '../net/mac-and-hex.ts'
import { decodeLinks, dropDumpOfOtherFamily, LINK_DUMP_REQUESTS } from './netlink.ts'

const header = (length: string, type: string) => `${length} ${type} 0200 01000000 00000000`
const info = (hardware: string, index: string, flags: string) => `00 00 ${hardware} ${index} ${flags} 00000000`
const name = (hex: string) => `${(4 + hex.length / 2).toString(16).padStart(2, '0')}00 0300 ${hex}`

// These vectors follow rtnetlink(7). The bond member and the VLAN match what a kernel with those features sends.
const ETH0 = `${header('38000000', '1000')} ${info('0100', '02000000', '43100100')} ${name('6574683000')} 000000 0a00 0100 020000000001 0000`
const BOND_MEMBER = `${header('40000000', '1000')} ${info('0100', '03000000', '43180100')} ${name('6574683100')} 000000 0a00 0100 020000000001 0000 0800 0a00 09000000`
const TUNNEL = `${header('34000000', '1000')} ${info('0003', '04000000', 'c1000000')} ${name('74756e3000')} 000000 0800 0100 c6336401`
const DONE = `${header('14000000', '0300')} 00000000`

const ETHERNET = buildLink({ mtu: 0 })

/** Encodes an rtattr in hex: length, type, value and padding. */
const attribute = (type: number, hex: string) => {
  const value = encodeHex(decodeHex(hex))
  const length = 4 + value.length / 2
  const padding = '00'.repeat((4 - (length % 4)) % 4)
  return `${length.toString(16).padStart(2, '0')}00${type.toString(16).padStart(2, '0')}00${value}${padding}`
}
const textHex = (text: string) => encodeHex(new TextEncoder().encode(`${text}\0`))
/** Encodes IFLA_LINKINFO with IFLA_INFO_KIND and, for a member link, IFLA_INFO_SLAVE_KIND. */
const kind = (linkKind: string, memberOf = '') =>
  attribute(18, (linkKind && attribute(1, textHex(linkKind))) + (memberOf && attribute(4, textHex(memberOf))))
/** Encodes IFLA_LINKINFO whose IFLA_INFO_DATA has the attribute 2, which is IFLA_BOND_ACTIVE_SLAVE for a bond. */
const kindWithData = (linkKind: string) =>
  attribute(18, attribute(1, textHex(linkKind)) + attribute(2, attribute(2, '03000000')))
/** Encodes the IFLA_LINKINFO of a bond with IFLA_BOND_MODE. */
const bondInMode = (mode: string) => attribute(18, attribute(1, textHex('bond')) + attribute(2, attribute(1, mode)))
const linkMessage = (index: string, flags: string, attributes: string) => {
  const length = (32 + decodeHex(attributes).length).toString(16).padStart(2, '0')
  return `${header(`${length}000000`, '1000')} ${info('0100', index, flags)} ${attributes}`
}
const ON_LINK_2 = attribute(5, '02000000')
const IN_LINK_9 = attribute(10, '09000000')
const MAC = attribute(1, '020000000001')
const named = (text: string) => attribute(3, textHex(text))

/**
 * Links that are stacked on or enslaved to other links. The vectors were written by hand from linux/if_link.h, because
 * the test kernels have no 802.1Q, bonding or VRF support.
 */
const STACKED: Readonly<{ title: string; hex: string; expected: Link }>[] = [
  {
    title: 'the MTU of a link',
    hex: linkMessage('02000000', '43100100', `${named('eth0')}${MAC}${attribute(4, '28230000')}`),
    expected: { ...ETHERNET, mtu: 9000 },
  },
  {
    title: 'a VLAN on an Ethernet link as a separate link',
    hex: linkMessage('05000000', '43100100', `${named('eth0.5')}${MAC}${ON_LINK_2}${kind('vlan')}`),
    expected: { ...ETHERNET, index: 5, name: 'eth0.5' },
  },
  {
    title: 'a VLAN whose parent link has lost carrier',
    hex: linkMessage('05000000', '03100000', `${named('eth0.5')}${MAC}${ON_LINK_2}${kind('vlan')}`),
    expected: { ...ETHERNET, index: 5, name: 'eth0.5', carrier: false },
  },
  {
    title: 'a bond as an ordinary Ethernet link',
    hex: linkMessage('09000000', '43140100', `${named('bond0')}${MAC}${kind('bond')}`),
    expected: { ...ETHERNET, index: 9, name: 'bond0' },
  },
  {
    title: 'a bond with its active slave',
    hex: linkMessage('09000000', '43140100', `${named('bond0')}${MAC}${kindWithData('bond')}`),
    expected: { ...ETHERNET, index: 9, name: 'bond0', activeSlave: 3 },
  },
  {
    title: 'a bond in the mode balance-alb',
    hex: linkMessage('09000000', '43140100', `${named('bond0')}${MAC}${bondInMode('06')}`),
    expected: { ...ETHERNET, index: 9, name: 'bond0', isAlbBond: true },
  },
  {
    title: 'a bond in the mode balance-tlb as an ordinary Ethernet link',
    hex: linkMessage('09000000', '43140100', `${named('bond0')}${MAC}${bondInMode('05')}`),
    expected: { ...ETHERNET, index: 9, name: 'bond0' },
  },
  {
    title: 'no active slave for a link of another kind',
    hex: linkMessage('09000000', '43100100', `${named('br0')}${MAC}${kindWithData('bridge')}`),
    expected: { ...ETHERNET, index: 9, name: 'br0', isHostOnly: true },
  },
  {
    title: 'a bond without members as having no carrier',
    hex: linkMessage('09000000', '03140000', `${named('bond0')}${MAC}${kind('bond')}`),
    expected: { ...ETHERNET, index: 9, name: 'bond0', carrier: false },
  },
  {
    title: 'a bond member with its master',
    hex: linkMessage('03000000', '43180100', `${named('eth1')}${MAC}${IN_LINK_9}${kind('', 'bond')}`),
    expected: { ...ETHERNET, index: 3, name: 'eth1', hasMaster: true, master: 9 },
  },
  {
    title: 'a VLAN that is a bridge port',
    hex: linkMessage(
      '05000000',
      '43110100',
      `${named('eth0.5')}${MAC}${ON_LINK_2}${IN_LINK_9}${kind('vlan', 'bridge')}`,
    ),
    expected: { ...ETHERNET, index: 5, name: 'eth0.5', hasMaster: true, master: 9 },
  },
  {
    title: 'a macvlan link with its parent',
    hex: linkMessage('06000000', '43100100', `${named('mv0')}${MAC}${ON_LINK_2}${kind('macvlan')}`),
    expected: { ...ETHERNET, index: 6, name: 'mv0', macvlanParent: 2 },
  },
  {
    title: 'a VRF member with its master',
    hex: linkMessage('03000000', '43100100', `${named('eth1')}${MAC}${IN_LINK_9}${kind('', 'vrf')}`),
    expected: { ...ETHERNET, index: 3, name: 'eth1', hasMaster: true, master: 9, isVrfMember: true },
  },
  {
    title: 'a VRF device with the NOARP flag',
    hex: linkMessage('09000000', 'c1040100', `${named('red')}${MAC}${kind('vrf')}`),
    expected: { ...ETHERNET, index: 9, name: 'red', isVrf: true, broadcast: false, multicast: false, noArp: true },
  },
]
for (const { title, hex, expected } of STACKED) {
  test(`decodeLinks parses from the kernel's netlink link messages ${title}`, () =>
    assert.deepEqual(decodeLinks(decodeHex(hex)), [expected]))
}

const link = (fields: Partial<Link>): Link => ({ ...ETHERNET, ...fields })

/** Encodes an RTM_NEWADDR message, by default for link 2, from the header flags, the scope and the attributes. */
const address = (flags: string, scope: string, attributes: string, index = '02000000', family = '0a') => {
  const bytes = (16 + 8 + decodeHex(attributes).length).toString(16).padStart(2, '0')
  return `${header(`${bytes}000000`, '1400')} ${family} 40 ${flags} ${scope} ${index} ${attributes}`
}
const ip6 = (type: string, hex: string) => `1400 ${type} ${hex}`
const allFlags = (hex: string) => `0800 0800 ${hex}`
const ip4 = (type: string, hex: string) => `0800 ${type} ${hex}`
/** Encodes an IPv4 address message for link 2 from the prefix length, the header flags and the attributes. */
const address4 = (bits: string, flags: string, attributes: string) =>
  address(flags, '00', attributes, '02000000', '02').replace(' 02 40 ', ` 02 ${bits} `)
const GLOBAL_1 = '20010db8000000000000000000000001'
const GLOBAL_2 = '20010db8000000010000000000000002'
const FE80_1 = 'fe800000000000000000000000000001'
const FE80_2 = 'fe800000000000000000000000000002'

/** Address messages for ETH0, each with the expected link-local address. */
const ADDRESSES: Readonly<{ title: string; hex: string; linkLocal: string | null }>[] = [
  {
    title: 'uses a permanent address',
    hex: address('80', 'fd', `${ip6('0100', FE80_2)} ${allFlags('80000000')}`),
    linkLocal: 'fe80::2',
  },
  {
    title: 'uses an address without the IFA_FLAGS attribute',
    hex: address('80', 'fd', ip6('0100', FE80_2)),
    linkLocal: 'fe80::2',
  },
  {
    title: 'ignores a tentative address',
    hex: address('c0', 'fd', `${ip6('0100', FE80_2)} ${allFlags('c0000000')}`),
    linkLocal: null,
  },
  {
    title: 'ignores an address that the header flags mark as tentative',
    hex: address('40', 'fd', ip6('0100', FE80_2)),
    linkLocal: null,
  },
  {
    title: 'ignores an address that failed duplicate address detection',
    hex: address('88', 'fd', `${ip6('0100', FE80_2)} ${allFlags('88000000')}`),
    linkLocal: null,
  },
  {
    title: 'uses a deprecated address',
    hex: address('a0', 'fd', `${ip6('0100', FE80_2)} ${allFlags('a0000000')}`),
    linkLocal: 'fe80::2',
  },
  {
    title: 'ignores a global address',
    hex: address('80', '00', ip6('0100', '20010db8000000000000000000000001')),
    linkLocal: null,
  },
  {
    title: 'uses the local end of a point-to-point address',
    hex: address('80', 'fd', `${ip6('0100', FE80_1)} ${ip6('0200', FE80_2)}`),
    linkLocal: 'fe80::2',
  },
  {
    title: 'uses the lower of two addresses, regardless of their order',
    hex: `${address('80', 'fd', ip6('0100', FE80_2))} ${address('80', 'fd', ip6('0100', FE80_1))}`,
    linkLocal: 'fe80::1',
  },
  {
    title: 'uses the higher of two addresses if the lower one is tentative',
    hex: `${address('80', 'fd', ip6('0100', FE80_2))} ${address('40', 'fd', ip6('0100', FE80_1))}`,
    linkLocal: 'fe80::2',
  },
  {
    title: 'ignores an address of another link',
    hex: address('80', 'fd', ip6('0100', FE80_2), '03000000'),
    linkLocal: null,
  },
  {
    title: 'ignores an IPv4 address',
    hex: address('80', 'fd', '0800 0100 a9fe0001', '02000000', '02'),
    linkLocal: null,
  },
  { title: 'ignores an IPv6 address of four bytes', hex: address('80', 'fd', '0800 0100 fe800001'), linkLocal: null },
  { title: 'ignores a message without an address', hex: address('80', 'fd', ''), linkLocal: null },
]
for (const { title, hex, linkLocal } of ADDRESSES) {
  test(`when selecting an interface's link-local address from netlink messages, decodeLinks ${title}`, () => {
    const [decoded] = decodeLinks(decodeHex(ETH0 + hex))
    assert.equal(decoded?.linkLocal, linkLocal)
  })
}

/** Address messages for ETH0, each with the expected addresses other than IPv6 link-local. */
const OTHER_ADDRESS_CASES: Readonly<{
  title: string
  hex: string
  expected: readonly (readonly [string, number])[]
}>[] = [
  { title: 'none', hex: '', expected: [] },
  {
    title: 'IPv4',
    hex: address4('18', '80', `${ip4('0100', 'c0000201')} ${ip4('0200', 'c0000201')}`),
    expected: [['192.0.2.1', 24]],
  },
  {
    title: 'includes a secondary IPv4 address',
    hex: address4('18', '81', ip4('0200', 'c0000201')),
    expected: [['192.0.2.1', 24]],
  },
  {
    title: 'omits an IPv4 address that failed duplicate address detection',
    hex: address4('18', '88', ip4('0200', 'c0000201')),
    expected: [],
  },
  {
    title: 'includes an IPv4 link-local address',
    hex: address4('10', '80', ip4('0200', 'a9fe0001')),
    expected: [['169.254.0.1', 16]],
  },
  {
    title: 'keeps the prefix length of an IPv4 address whose peer is in the same subnet',
    hex: address4('1f', '80', `${ip4('0100', 'c0000201')} ${ip4('0200', 'c0000200')}`),
    expected: [['192.0.2.0', 31]],
  },
  {
    title: 'uses /32 for an IPv4 address whose peer is in another subnet',
    hex: address4('18', '80', `${ip4('0100', 'c6336401')} ${ip4('0200', 'c0000201')}`),
    expected: [['192.0.2.1', 32]],
  },
  {
    title: 'uses /32 for an invalid IPv4 prefix length of 33',
    hex: address4('21', '80', ip4('0200', 'c0000201')),
    expected: [['192.0.2.1', 32]],
  },
  { title: 'IPv6', hex: address('80', '00', ip6('0100', GLOBAL_1)), expected: [['2001:db8::1', 64]] },
  {
    title: 'uses /128 for an IPv6 address whose peer is in another subnet',
    hex: address('80', '00', `${ip6('0100', GLOBAL_1)} ${ip6('0200', GLOBAL_2)}`),
    expected: [['2001:db8:0:1::2', 128]],
  },
  { title: 'omits a tentative IPv6 address', hex: address('c0', '00', ip6('0100', GLOBAL_1)), expected: [] },
  {
    title: 'omits an IPv6 address that failed duplicate address detection',
    hex: address('88', '00', ip6('0100', GLOBAL_1)),
    expected: [],
  },
  { title: 'omits an IPv6 link-local address', hex: address('80', 'fd', ip6('0100', FE80_1)), expected: [] },
  {
    title: 'omits an address of another link',
    hex: address('80', '00', ip6('0100', GLOBAL_1), '03000000'),
    expected: [],
  },
  {
    title: 'omits an address of an unknown family',
    hex: address('80', '00', ip6('0100', GLOBAL_1), '02000000', '1c'),
    expected: [],
  },
  { title: 'omits an IPv4 address of 16 bytes', hex: address4('18', '80', ip6('0200', GLOBAL_1)), expected: [] },
  {
    title: "preserves the kernel's order",
    hex: [
      address4('18', '80', ip4('0200', 'c0000202')),
      address4('18', '80', ip4('0200', 'c0000201')),
      address('80', '00', ip6('0100', GLOBAL_2)),
      address('80', '00', ip6('0100', GLOBAL_1)),
    ].join(' '),
    expected: [
      ['192.0.2.2', 24],
      ['192.0.2.1', 24],
      ['2001:db8:0:1::2', 64],
      ['2001:db8::1', 64],
    ],
  },
]
for (const { title, hex, expected } of OTHER_ADDRESS_CASES) {
  test(`when listing an interface's addresses from netlink messages, decodeLinks ${title}`, () => {
    const [decoded] = decodeLinks(decodeHex(ETH0 + hex))
    assert.deepEqual(
      decoded?.addresses.map((one) => [one.address, one.prefixBits]),
      expected,
    )
  })
}

test('decodeLinks ignores a truncated netlink address message without throwing', () => {
  const whole = decodeHex(ETH0 + address('80', 'fd', ip6('0100', FE80_2)))
  for (let length = decodeHex(ETH0).length; length < whole.length; length++) {
    assert.deepEqual(decodeLinks(whole.subarray(0, length)), [link({})])
  }
})

const VECTORS: Readonly<{ title: string; hex: string; expected: Link[] }>[] = [
  { title: 'parses an Ethernet link with carrier', hex: ETH0, expected: [link({})] },
  {
    title: 'parses a bond member',
    hex: BOND_MEMBER,
    expected: [link({ index: 3, name: 'eth1', hasMaster: true, master: 9 })],
  },
  {
    title: 'parses a tunnel without a MAC address and with NOARP',
    hex: TUNNEL,
    expected: [
      link({ index: 4, name: 'tun0', mac: null, carrier: false, broadcast: false, noArp: true, multicast: false }),
    ],
  },
  {
    title: 'parses consecutive messages and skips the final NLMSG_DONE',
    hex: `${ETH0}${TUNNEL}${DONE}`,
    expected: [
      link({}),
      link({ index: 4, name: 'tun0', mac: null, carrier: false, broadcast: false, noArp: true, multicast: false }),
    ],
  },
  { title: 'nothing', hex: '', expected: [] },
  { title: 'stops at a message with length 0', hex: header('00000000', '1000'), expected: [] },
  {
    title: 'stops at an attribute with length 0',
    hex: `${header('24000000', '1000')} ${info('0100', '02000000', '43100100')} 0000 0300`,
    expected: [],
  },
]
for (const { title, hex, expected } of VECTORS) {
  test(`when decoding the kernel's netlink link messages, decodeLinks ${title}`, () =>
    assert.deepEqual(decodeLinks(decodeHex(hex)), expected))
}

test('decodeLinks ignores a truncated netlink link message without throwing', () => {
  const whole = decodeHex(ETH0)
  for (let length = 0; length < whole.length; length++) assert.deepEqual(decodeLinks(whole.subarray(0, length)), [])
})

/** Encodes struct ifa_cacheinfo with a one-byte creation time in hundredths of a second. */
const encodeCacheInfo = (hex: string) => `1400 0600 ffffffff ffffffff ${hex}000000 ${hex}000000`

for (const { title, hex, hasVrrp = false, expected } of [
  {
    title: 'prefers a link-local address that passed duplicate address detection',
    hex: `${address('82', 'fd', ip6('0100', FE80_1))} ${address('80', 'fd', ip6('0100', FE80_2))}`,
    hasVrrp: true,
    expected: { linkLocal: 'fe80::2' },
  },
  {
    title: 'prefers the older link-local address',
    hex: `${address('80', 'fd', `${ip6('0100', FE80_1)} ${encodeCacheInfo('09')}`)} ${address('80', 'fd', `${ip6('0100', FE80_2)} ${encodeCacheInfo('01')}`)}`,
    expected: { linkLocal: 'fe80::2' },
  },
  {
    title: 'marks a nodad link-local address as possibly floating while a VRRP daemon runs',
    hex: address('82', 'fd', ip6('0100', FE80_1)),
    hasVrrp: true,
    expected: { linkLocal: 'fe80::1', linkLocalMayFloat: true },
  },
  {
    title: 'marks a deprecated address as possibly floating',
    hex: address4('18', 'a0', ip4('0200', 'c0000201')),
    expected: { addresses: [{ address: '192.0.2.1', prefixBits: 24, mayFloat: true }] },
  },
  {
    title: 'marks a static address as possibly floating while a VRRP daemon runs',
    hex: address4('18', '80', ip4('0200', 'c0000201')),
    hasVrrp: true,
    expected: { addresses: [{ address: '192.0.2.1', prefixBits: 24, mayFloat: true }] },
  },
  {
    title: 'does not mark a DHCP address as floating while a VRRP daemon runs',
    hex: address4('18', '00', ip4('0200', 'c0000201')),
    hasVrrp: true,
    expected: { addresses: [{ address: '192.0.2.1', prefixBits: 24 }] },
  },
]) {
  test(`when decoding the kernel's interface addresses from netlink, decodeLinks ${title}`, () =>
    assert.deepEqual(decodeLinks(decodeHex(ETH0 + hex), { hasVrrp }), [link(expected)]))
}

const [WITH_CARRIER, WITHOUT_CARRIER] = ['43100100', '03100000']

/** `ports` has the flags of each port by name. The kernel reports a carrier for the bridge in all cases. */
const BRIDGE_CASES: readonly Readonly<{
  title: string
  ports: Record<string, string>
  carrier: boolean
  isHostOnly?: boolean
}>[] = [
  { title: 'a working uplink', ports: { eno1: WITH_CARRIER, tap100i0: WITH_CARRIER }, carrier: true },
  { title: 'one of two uplinks', ports: { eno1: WITHOUT_CARRIER, bond0: WITH_CARRIER }, carrier: true },
  { title: 'only guests', ports: { veth1: WITH_CARRIER, vnet0: WITHOUT_CARRIER }, carrier: true, isHostOnly: true },
  {
    title: 'guests but no working uplink',
    ports: {
      eno1: WITHOUT_CARRIER,
      tap1: WITH_CARRIER,
      vnet0: WITH_CARRIER,
      veth1: WITH_CARRIER,
      fwpr1p0: WITH_CARRIER,
    },
    carrier: false,
  },
]
for (const { title, ports, carrier, isHostOnly } of BRIDGE_CASES) {
  test(`decodeLinks reports ${carrier ? 'a' : 'no'} carrier for a bridge with ${title}, and for its VLAN`, () => {
    const onBridge = `${attribute(5, '09000000')}${kind('vlan')}`
    const messages = [
      linkMessage('09000000', WITH_CARRIER, `${named('vmbr0')}${kind('bridge')}`),
      linkMessage('0a000000', WITH_CARRIER, `${named('vmbr0.5')}${onBridge}`),
      linkMessage('0b000000', WITH_CARRIER, `${named('foreign')}${onBridge}${attribute(37, '00000000')}`),
      ...Object.entries(ports).map(([port, flags], at) => linkMessage(`1${at}000000`, flags, named(port) + IN_LINK_9)),
    ]
    const links = decodeLinks(decodeHex(messages.join(' ')))

    const carriers = links.map((one) => one.carrier)
    assert.deepEqual(carriers.slice(0, 3), [carrier, carrier, true])
    assert.equal(links[0]?.isHostOnly, isHostOnly)
  })
}

test('dropDumpOfOtherFamily drops the IPv4 addresses with which a kernel without IPv6 answers the request for IPv6', () => {
  const dump = decodeHex(`${header('20000000', '1400')} 02 18 80 00 02000000 ${attribute(2, 'c0000201')}`)

  const lengths = LINK_DUMP_REQUESTS.map((request) => dropDumpOfOtherFamily(dump, request).length)

  assert.deepEqual(lengths, [0, dump.length, 0])
})
