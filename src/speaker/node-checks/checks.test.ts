// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
  loadTestConfig,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { buildLink } from '../../../test/framework/fake/link-builder.ts'
import { formatRemediation } from '../../diagnostics/finding.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import type { Link } from '../../net/links.ts'
import { type NodeCheckInput, type PeerSpeakerInfo, runNodeChecks } from './checks.ts'

const makeLink = (name: string, address: string, mtu = 1500): Link =>
  buildLink({ name, mtu, addresses: [{ address, prefixBits: 24 }] })
const ETH0 = makeLink('eth0', '192.168.1.11')
const ETH1 = makeLink('eth1', '10.0.5.11')

const makePeerSpeaker = (fields: Partial<PeerSpeakerInfo> = {}): PeerSpeakerInfo => ({
  name: 'n2',
  address: '192.168.1.12',
  mtu: 1500,
  isBfdUp: true,
  isUdpBlocked: false,
  ...fields,
})
const withPeerSpeaker = (peerSpeaker: Partial<PeerSpeakerInfo> = {}, unreachable: readonly string[] = []) => ({
  memberlist: {
    address: '192.168.1.11',
    port: 7946,
    bfdPort: 7947,
    peerSpeakers: [makePeerSpeaker(peerSpeaker)],
    unreachable,
  },
})
const KERNEL = { strictLinks: new Set<string>(), defaultLink: 'eth0' }
const withStrictFilter = (...links: readonly string[]) => ({ kernel: { ...KERNEL, strictLinks: new Set(links) } })
const makeNode = (name: string, address: string, conditions: readonly object[] = []) =>
  buildNodeObject(name, {}, { addresses: [{ type: 'InternalIP', address }], conditions })
const LOST = [{ type: 'Ready', status: 'Unknown' }]

const HEALTHY: Omit<NodeCheckInput, 'model'> = {
  node: 'n1',
  links: [ETH0],
  ...withPeerSpeaker(),
  kernel: KERNEL,
  bgpConflicts: new Map(),
  bgpConflictCheckFailure: null,
}
const LAN = buildPoolObject('lan', ['192.168.1.100-192.168.1.110'])
const FAR = buildPoolObject('far', ['203.0.113.0/28'])

/**
 * A test case: name, differences from a healthy node, objects in addition to the Nodes, and the expected messages by
 * finding code.
 */
type Case = readonly [string, Partial<NodeCheckInput>, readonly KubeObject[], Readonly<Record<string, RegExp>>]
const CASES: readonly Case[] = [
  ['a healthy node', {}, [LAN, buildL2Advertisement('lan')], {}],
  [
    "noCarrier if the link to a pool's network has no carrier",
    { links: [{ ...ETH0, carrier: false }, ETH1] },
    [LAN, buildL2Advertisement('lan')],
    { noCarrier: /^there is no carrier on eth0, so clients of pool lan do not reach this node; check the cable/ },
  ],
  [
    'noCarrier if the interface named by an L2Advertisement has no carrier',
    { links: [ETH0, { ...ETH1, carrier: false }] },
    [LAN, buildL2Advertisement('lan', { interfaces: ['eth1'] })],
    { noCarrier: /^there is no carrier on eth1,/ },
  ],
  [
    'nothing if a link that no pool uses has no carrier',
    { links: [ETH0, { ...ETH1, carrier: false }] },
    [LAN, buildL2Advertisement('lan')],
    {},
  ],
  [
    'hostPortInUse with both of two conflicting ports',
    { portConflicts: ['port 1', 'port 2'] },
    [],
    { hostPortInUse: /^port 1; port 2$/ },
  ],
  ['nothing if the memberlist is disabled', { memberlist: null }, [], {}],
  [
    'speakerUnreachable for speakers missing from the memberlist',
    withPeerSpeaker({}, ['192.168.1.12', '192.168.1.99']),
    [],
    {
      speakerUnreachable:
        /^no speaker answers on n2 and 192\.168\.1\.99; check .* Pod runs there, then open port 7946 \(TCP and UDP\)/,
    },
  ],
  [
    'a key mismatch for a missing speaker if undecryptable gossip arrives',
    { memberlist: { ...withPeerSpeaker({}, ['192.168.1.12']).memberlist, hasKeyMismatch: true } },
    [],
    { speakerUnreachable: /^no speaker answers on n2; .*another key arrive: restart the speakers/ },
  ],
  [
    'nothing for a missing speaker whose Node has Ready=Unknown',
    withPeerSpeaker({}, ['192.168.1.13']),
    [makeNode('n3', '192.168.1.13', LOST)],
    {},
  ],
  [
    'speakerUnreachable for a speaker that responds only over TCP',
    withPeerSpeaker({ isUdpBlocked: true }),
    [],
    { speakerUnreachable: /n2 answer.* 7946\/UDP/ },
  ],
  [
    'speakerBfdDown for a speaker whose BFD session is down',
    withPeerSpeaker({ isBfdUp: false }),
    [],
    { speakerBfdDown: /from n2, .*7947\/UDP/ },
  ],
  ['nothing for a speaker with which no BFD session is expected', withPeerSpeaker({ isBfdUp: null }), [], {}],
  [
    'a strict rp_filter on a second interface',
    { links: [ETH0, ETH1], ...withStrictFilter('eth0', 'eth1') },
    [],
    {
      reversePathFilter:
        /filter of eth1 is strict.* reached by eth0: run sysctl -w net\.ipv4\.conf\.eth1\.rp_filter=2$/,
    },
  ],
  ['nothing for a strict rp_filter on the only interface', withStrictFilter('eth0'), [], {}],
  ['nothing for a loose rp_filter on a second interface', { links: [ETH0, ETH1] }, [], {}],
  [
    'a strict rp_filter on a VLAN with its escaped sysctl name',
    { links: [ETH0, makeLink('eth0.5', '10.0.5.11')], ...withStrictFilter('eth0.5') },
    [],
    { reversePathFilter: / net\.ipv4\.conf\.eth0\/5\.rp_filter=2$/ },
  ],
  [
    "mtuMismatch if the local MTU is larger than another node's",
    { links: [makeLink('eth0', '192.168.1.11', 9000)] },
    [],
    { mtuMismatch: /up to 9000 bytes, and n2 .* 1500 at most: run ip link set dev eth0 mtu 1500$/ },
  ],
  ["nothing if the local MTU is smaller than another node's", withPeerSpeaker({ mtu: 9000 }), [], {}],
  ["nothing if another node's MTU is unknown", withPeerSpeaker({ mtu: 0 }), [], {}],
  [
    'nothing for a smaller MTU on a node behind a router',
    withPeerSpeaker({ mtu: 1400, address: '192.168.2.12' }),
    [],
    {},
  ],
  [
    'conflicting sessions of another BGP daemon',
    {
      bgpConflicts: new Map([
        ['tor', 'first'],
        ['tor%2', 'second'],
        ['spine', 'third'],
      ]),
    },
    [],
    { bgpSessionConflict: /^BGPPeer tor and spine: first$/ },
  ],
  [
    'a failure to check for conflicting BGP sessions',
    { bgpConflictCheckFailure: 'why' },
    [],
    { bgpSessionsNotChecked: /^why$/ },
  ],
  [
    'interfaceMissing if an L2Advertisement names an absent interface',
    {},
    [LAN, buildL2Advertisement('lan', { interfaces: ['eth9'] })],
    { interfaceMissing: /^L2Advertisement lan is only for interface eth9, .* it has eth0$/ },
  ],
  [
    'the absent interfaces of two L2Advertisements in one finding',
    {},
    [LAN, buildL2Advertisement('dmz', { interfaces: ['eth8'] }), buildL2Advertisement('lan', { interfaces: ['eth9'] })],
    { interfaceMissing: /^L2Advertisement dmz and lan is only for interface eth8 and eth9, / },
  ],
  [
    'interfaceMissing if the named interface is a bridge port',
    {
      unusable: [
        { protocol: 'arp', name: 'eth0', reason: 'port', master: 'br0', replacement: 'br0', isNodeWide: false },
      ],
    },
    [LAN, buildL2Advertisement('lan', { interfaces: ['eth0'] })],
    {
      interfaceMissing:
        /^this node cannot answer ARP for L2Advertisement lan: eth0 is a port of br0; name br0 in spec\.interfaces instead$/,
    },
  ],
  [
    'nothing if one of several named interfaces exists',
    {},
    [LAN, buildL2Advertisement('lan', { interfaces: ['eth9', 'eth0'] })],
    {},
  ],
  [
    'a Layer 2 pool outside all local networks',
    {},
    [LAN, FAR, buildL2Advertisement('all')],
    { poolOutsideNetworks: /^pool far is .* no network of this node contains it \(192\.168\.1\.0\/24\)/ },
  ],
  [
    'nothing for an off-link Layer 2 pool that only other nodes announce',
    {},
    [FAR, buildL2Advertisement('all', { nodeSelectors: [{ matchLabels: { rack: '2' } }] })],
    {},
  ],
  [
    'a BGP-only pool inside a local network',
    {},
    [LAN, FAR, buildBgpAdvertisement('all')],
    { poolInsideNetwork: /^pool lan is announced by BGP only and lies in 192\.168\.1\.0\/24,/ },
  ],
  [
    'nothing for an on-link pool announced by both Layer 2 and BGP',
    {},
    [LAN, buildL2Advertisement('lan'), buildBgpAdvertisement('lan')],
    {},
  ],
]
for (const [name, fields, objects, expected] of CASES) {
  test(`runNodeChecks reports ${name}`, () => {
    const { model } = loadTestConfig(makeNode('n1', '192.168.1.11'), makeNode('n2', '192.168.1.12'), ...objects)
    const found = new Map(
      runNodeChecks({ ...HEALTHY, model, ...fields }).map((one) => [one.code, formatRemediation(one)]),
    )
    assert.deepEqual([...found.keys()], Object.keys(expected))
    for (const [code, message] of found) assert.match(message, expected[code] ?? /^$/)
  })
}
