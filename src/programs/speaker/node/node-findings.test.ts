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

/** Name, what differs from a healthy node, objects besides the Nodes, and the sentences of the findings by code. */
type Case = readonly [string, Partial<NodeScene>, readonly KubeObject[], Readonly<Record<string, RegExp>>]
const CASES: readonly Case[] = [
  ['nothing', {}, [LAN, l2('lan')], {}],
  [
    'no carrier in the network of a pool',
    { links: [{ ...ETH0, carrier: false }, ETH1] },
    [LAN, l2('lan')],
    { noCarrier: /^there is no carrier on eth0, so clients of pool lan do not reach this node; check the cable/ },
  ],
  [
    'no carrier on the named interface',
    { links: [ETH0, { ...ETH1, carrier: false }] },
    [LAN, l2('lan', { interfaces: ['eth1'] })],
    { noCarrier: /^there is no carrier on eth1,/ },
  ],
  ['no carrier where no client is', { links: [ETH0, { ...ETH1, carrier: false }] }, [LAN, l2('lan')], {}],
  ['two ports in use', { portConflicts: ['port 1', 'port 2'] }, [], { hostPortInUse: /^port 1; port 2$/ }],
  ['no ring', { ring: null }, [], {}],
  [
    'a speaker that cannot be reached',
    ring({}, ['192.168.1.12', '192.168.1.99']),
    [],
    {
      speakerUnreached:
        /^no speaker answers on n2 and 192\.168\.1\.99; check .* Pod runs there, then open port 7946 \(TCP and UDP\)/,
    },
  ],
  [
    'the same, while messages with another key arrive',
    { ring: { ...ring({}, ['192.168.1.12']).ring, hearsOtherKey: true } },
    [],
    { speakerUnreached: /^no speaker answers on n2; .*another key: restart the speakers/ },
  ],
  ['the same on a node that Kubernetes has lost', ring({}, ['192.168.1.13']), [at('n3', '192.168.1.13', LOST)], {}],
  ['one that answers by TCP only', ring({ isDeafToUdp: true }), [], { speakerUnreached: /n2 answer.* 7946\/UDP/ }],
  ['one that is not heard by the watch', ring({ isWatched: false }), [], { speakerUnwatched: /from n2, .*7947\/UDP/ }],
  ['one without a watch', ring({ isWatched: null }), [], {}],
  [
    'a strict filter on a second card',
    { links: [ETH0, ETH1], ...strict('eth0', 'eth1') },
    [],
    {
      reversePathFilter:
        /filter of eth1 is strict.* reached by eth0: run sysctl -w net\.ipv4\.conf\.eth1\.rp_filter=2$/,
    },
  ],
  ['a strict filter on the only card', strict('eth0'), [], {}],
  ['a loose filter on a second card', { links: [ETH0, ETH1] }, [], {}],
  [
    'a strict filter on a VLAN',
    { links: [ETH0, link('eth0.5', '10.0.5.11')], ...strict('eth0.5') },
    [],
    { reversePathFilter: / net\.ipv4\.conf\.eth0\/5\.rp_filter=2$/ },
  ],
  [
    'larger packets than another node takes',
    { links: [link('eth0', '192.168.1.11', 9000)] },
    [],
    { mtuDiffers: /up to 9000 bytes, and n2 .* 1500 at most: run ip link set dev eth0 mtu 1500$/ },
  ],
  ['smaller packets than another node takes', ring({ mtu: 9000 }), [], {}],
  ['a node with an unknown MTU', ring({ mtu: 0 }), [], {}],
  ['a node behind a router with a smaller MTU', ring({ mtu: 1400, address: '192.168.2.12' }), [], {}],
  [
    'sessions of another BGP daemon',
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
  ['a failed check for such sessions', { bgpConflictCheckFailure: 'why' }, [], { bgpSessionsNotChecked: /^why$/ }],
  [
    'an interface that this node lacks',
    {},
    [LAN, l2('lan', { interfaces: ['eth9'] })],
    { interfaceMissing: /^L2Advertisement lan is only for interface eth9, .* it has eth0$/ },
  ],
  [
    'different interfaces of two advertisements',
    {},
    [LAN, l2('dmz', { interfaces: ['eth8'] }), l2('lan', { interfaces: ['eth9'] })],
    { interfaceMissing: /^L2Advertisement dmz and lan is only for interface eth8 and eth9, / },
  ],
  [
    'a named interface that is a bridge port',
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
  ['one of several interfaces', {}, [LAN, l2('lan', { interfaces: ['eth9', 'eth0'] })], {}],
  [
    'a pool for Layer 2 that is in no network',
    {},
    [LAN, FAR, l2('all')],
    { poolOutsideNetworks: /^pool far is .* no network of this node contains it \(192\.168\.1\.0\/24\)/ },
  ],
  ['such a pool of other nodes', {}, [FAR, l2('all', { nodeSelectors: [{ matchLabels: { rack: '2' } }] })], {}],
  [
    'a pool only for BGP that is in a network',
    {},
    [LAN, FAR, bgp('all')],
    { poolInsideNetwork: /^pool lan is announced by BGP only and lies in 192\.168\.1\.0\/24,/ },
  ],
  ['the same pool for both', {}, [LAN, l2('lan'), bgp('lan')], {}],
]
for (const [name, fields, objects, expected] of CASES) {
  test(`a node with ${name}`, () => {
    const { model } = load(at('n1', '192.168.1.11'), at('n2', '192.168.1.12'), ...objects)
    const found = new Map(nodeFindings({ ...BARE, model, ...fields }).map((one) => [one.code, sentenceFor(one)]))
    assert.deepEqual([...found.keys()], Object.keys(expected))
    for (const [code, sentence] of found) assert.match(sentence, expected[code] ?? /^$/)
  })
}
