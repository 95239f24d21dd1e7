// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bgp, l2, load, node, pool } from '../../../../test/model/objects.ts'
import { buildLink } from '../../../../test/sim/link-builder.ts'
import { sentenceFor } from '../../../advice/finding.ts'
import type { Link } from '../../../lib/net.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { type Companion, type NodeScene, nodeFindings } from './node-findings.ts'

const link = (name: string, address: string, mtu = 1500): Link =>
  buildLink({ name, mtu, addresses: [{ address, prefixBits: 24 }] })
const ETH0 = link('eth0', '192.168.1.11')
const ETH1 = link('eth1', '10.0.5.11')

const other = (fields: Partial<Companion> = {}): Companion => ({
  name: 'n2',
  address: '192.168.1.12',
  mtu: 1500,
  isWatched: true,
  isDeafToUdp: false,
  ...fields,
})
const ring = (companion: Partial<Companion> = {}, unreached: readonly string[] = []) => ({
  ring: { address: '192.168.1.11', port: 7946, watchPort: 7947, companions: [other(companion)], unreached },
})
const KERNEL = { strictLinks: new Set<string>(), defaultLink: 'eth0' }
const strict = (...links: readonly string[]) => ({ kernel: { ...KERNEL, strictLinks: new Set(links) } })
const at = (name: string, address: string, conditions: readonly object[] = []) =>
  node(name, {}, { addresses: [{ type: 'InternalIP', address }], conditions })
const LOST = [{ type: 'Ready', status: 'Unknown' }]

const BARE: Omit<NodeScene, 'model'> = {
  node: 'n1',
  links: [ETH0],
  ...ring(),
  kernel: KERNEL,
  bgpConflicts: new Map(),
  bgpConflictCheckFailure: null,
}
const LAN = pool('lan', ['192.168.1.100-192.168.1.110'])
const FAR = pool('far', ['203.0.113.0/28'])

/**
 * A test case: name, differences from a healthy node, objects in addition to the Nodes, and the expected messages by
 * finding code.
 */
type Case = readonly [string, Partial<NodeScene>, readonly KubeObject[], Readonly<Record<string, RegExp>>]
const CASES: readonly Case[] = [
  ['nothing', {}, [LAN, l2('lan')], {}],
  [
    "noCarrier if the link to a pool's network has no carrier",
    { links: [{ ...ETH0, carrier: false }, ETH1] },
    [LAN, l2('lan')],
    { noCarrier: /^there is no carrier on eth0, so clients of pool lan do not reach this node; check the cable/ },
  ],
  [
    'noCarrier if the interface named by an L2Advertisement has no carrier',
    { links: [ETH0, { ...ETH1, carrier: false }] },
    [LAN, l2('lan', { interfaces: ['eth1'] })],
    { noCarrier: /^there is no carrier on eth1,/ },
  ],
  [
    'nothing if a link that no pool uses has no carrier',
    { links: [ETH0, { ...ETH1, carrier: false }] },
    [LAN, l2('lan')],
    {},
  ],
  [
    'hostPortInUse with both of two conflicting ports',
    { portConflicts: ['port 1', 'port 2'] },
    [],
    { hostPortInUse: /^port 1; port 2$/ },
  ],
  ['nothing if the memberlist is disabled', { ring: null }, [], {}],
  [
    'speakerUnreachable for speakers missing from the memberlist',
    ring({}, ['192.168.1.12', '192.168.1.99']),
    [],
    {
      speakerUnreached:
        /^no speaker answers on n2 and 192\.168\.1\.99; check .* Pod runs there, then open port 7946 \(TCP and UDP\)/,
    },
  ],
  [
    'a key mismatch for a missing speaker if undecryptable gossip arrives',
    { ring: { ...ring({}, ['192.168.1.12']).ring, hearsOtherKey: true } },
    [],
    { speakerUnreached: /^no speaker answers on n2; .*another key: restart the speakers/ },
  ],
  [
    'nothing for a missing speaker whose Node has Ready=Unknown',
    ring({}, ['192.168.1.13']),
    [at('n3', '192.168.1.13', LOST)],
    {},
  ],
  [
    'speakerUnreachable for a speaker that responds only over TCP',
    ring({ isDeafToUdp: true }),
    [],
    { speakerUnreached: /n2 answer.* 7946\/UDP/ },
  ],
  [
    'speakerBfdDown for a speaker whose BFD session is down',
    ring({ isWatched: false }),
    [],
    { speakerUnwatched: /from n2, .*7947\/UDP/ },
  ],
  ['nothing for a speaker with which no BFD session is expected', ring({ isWatched: null }), [], {}],
  [
    'a strict rp_filter on a second interface',
    { links: [ETH0, ETH1], ...strict('eth0', 'eth1') },
    [],
    {
      reversePathFilter:
        /filter of eth1 is strict.* reached by eth0: run sysctl -w net\.ipv4\.conf\.eth1\.rp_filter=2$/,
    },
  ],
  ['nothing for a strict rp_filter on the only interface', strict('eth0'), [], {}],
  ['nothing for a loose rp_filter on a second interface', { links: [ETH0, ETH1] }, [], {}],
  [
    'a strict rp_filter on a VLAN with its escaped sysctl name',
    { links: [ETH0, link('eth0.5', '10.0.5.11')], ...strict('eth0.5') },
    [],
    { reversePathFilter: / net\.ipv4\.conf\.eth0\/5\.rp_filter=2$/ },
  ],
  [
    "mtuMismatch if the local MTU is larger than another node's",
    { links: [link('eth0', '192.168.1.11', 9000)] },
    [],
    { mtuDiffers: /up to 9000 bytes, and n2 .* 1500 at most: run ip link set dev eth0 mtu 1500$/ },
  ],
  ["nothing if the local MTU is smaller than another node's", ring({ mtu: 9000 }), [], {}],
  ["nothing if another node's MTU is unknown", ring({ mtu: 0 }), [], {}],
  ['nothing for a smaller MTU on a node behind a router', ring({ mtu: 1400, address: '192.168.2.12' }), [], {}],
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
    [LAN, l2('lan', { interfaces: ['eth9'] })],
    { interfaceMissing: /^L2Advertisement lan is only for interface eth9, .* it has eth0$/ },
  ],
  [
    'the absent interfaces of two L2Advertisements in one finding',
    {},
    [LAN, l2('dmz', { interfaces: ['eth8'] }), l2('lan', { interfaces: ['eth9'] })],
    { interfaceMissing: /^L2Advertisement dmz and lan is only for interface eth8 and eth9, / },
  ],
  [
    'interfaceMissing if the named interface is a bridge port',
    {
      unusable: [
        { protocol: 'arp', name: 'eth0', reason: 'port', master: 'br0', replacement: 'br0', isNodeWide: false },
      ],
    },
    [LAN, l2('lan', { interfaces: ['eth0'] })],
    {
      interfaceMissing:
        /^this node cannot answer ARP for L2Advertisement lan: eth0 is a port of br0; name br0 in spec\.interfaces instead$/,
    },
  ],
  ['nothing if one of several named interfaces exists', {}, [LAN, l2('lan', { interfaces: ['eth9', 'eth0'] })], {}],
  [
    'a Layer 2 pool outside all local networks',
    {},
    [LAN, FAR, l2('all')],
    { poolOutsideNetworks: /^pool far is .* no network of this node contains it \(192\.168\.1\.0\/24\)/ },
  ],
  [
    'nothing for an off-link Layer 2 pool that only other nodes announce',
    {},
    [FAR, l2('all', { nodeSelectors: [{ matchLabels: { rack: '2' } }] })],
    {},
  ],
  [
    'a BGP-only pool inside a local network',
    {},
    [LAN, FAR, bgp('all')],
    { poolInsideNetwork: /^pool lan is announced by BGP only and lies in 192\.168\.1\.0\/24,/ },
  ],
  ['nothing for an on-link pool announced by both Layer 2 and BGP', {}, [LAN, l2('lan'), bgp('lan')], {}],
]
for (const [name, fields, objects, expected] of CASES) {
  test(`runNodeChecks reports ${name}`, () => {
    const { model } = load(at('n1', '192.168.1.11'), at('n2', '192.168.1.12'), ...objects)
    const found = new Map(nodeFindings({ ...BARE, model, ...fields }).map((one) => [one.code, sentenceFor(one)]))
    assert.deepEqual([...found.keys()], Object.keys(expected))
    for (const [code, sentence] of found) assert.match(sentence, expected[code] ?? /^$/)
  })
}
