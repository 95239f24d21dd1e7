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
import { formatRemediation } from '../../findings/finding.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import type { Link } from '../../net/links.ts'
import { type NodeCheckInput, type OtherSpeakerConnectivity, runNodeChecks } from './checks.ts'

const makeLink = (name: string, address: string, mtu = 1500): Link =>
  buildLink({ name, mtu, addresses: [{ address, prefixBits: 24 }] })
const ETH0 = makeLink('eth0', '192.168.1.11')
const ETH1 = makeLink('eth1', '10.0.5.11')

const makePeerSpeaker = (fields: Partial<OtherSpeakerConnectivity> = {}): OtherSpeakerConnectivity => ({
  name: 'n2',
  address: '192.168.1.12',
  mtu: 1500,
  isBfdUp: true,
  isUdpBlocked: false,
  ...fields,
})
const withPeerSpeaker = (peerSpeaker: Partial<OtherSpeakerConnectivity> = {}, unreachable: readonly string[] = []) => ({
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
const DMZ = buildPoolObject('dmz', ['10.0.5.64/28'], { gateways: ['10.0.5.1'] })
const GATEWAY = { address: '10.0.5.1', interface: 'eth1', method: 'PolicyRouting', state: 'Reachable' } as const
const FAR = buildPoolObject('far', ['203.0.113.0/28'])

/**
 * A test case: name, differences from a healthy node, objects in addition to the Nodes, and the expected messages by
 * finding code.
 */
type Case = Readonly<{
  name: string
  fields: Partial<NodeCheckInput>
  objects: readonly KubeObject[]
  expected: Readonly<Record<string, RegExp>>
}>
const CASES: readonly Case[] = [
  { name: 'a healthy node', fields: {}, objects: [LAN, buildL2Advertisement('lan')], expected: {} },
  {
    name: 'layer2Disabled if a speaker without CAP_NET_RAW is selected by an L2Advertisement',
    fields: { l2Disabled: true },
    objects: [LAN, buildL2Advertisement('lan')],
    expected: { layer2Disabled: /lacks the capability NET_RAW/ },
  },
  {
    name: 'nothing if a speaker without CAP_NET_RAW announces only by BGP',
    fields: { l2Disabled: true },
    objects: [FAR, buildBgpAdvertisement('far')],
    expected: {},
  },
  {
    name: "noCarrier if the link to a pool's network has no carrier",
    fields: { links: [{ ...ETH0, carrier: false }, ETH1] },
    objects: [LAN, buildL2Advertisement('lan')],
    expected: {
      noCarrier: /^There is no carrier on eth0, so no traffic for pool lan arrives there\. Check the cable/,
    },
  },
  {
    name: 'noCarrier if the interface named by an L2Advertisement has no carrier',
    fields: { links: [ETH0, { ...ETH1, carrier: false }] },
    objects: [LAN, buildL2Advertisement('lan', { interfaces: ['eth1'] })],
    expected: { noCarrier: /^There is no carrier on eth1,/ },
  },
  {
    name: 'nothing if a link that no pool uses has no carrier',
    fields: { links: [ETH0, { ...ETH1, carrier: false }] },
    objects: [LAN, buildL2Advertisement('lan')],
    expected: {},
  },
  {
    name: 'hostPortInUse with both of two conflicting ports',
    fields: { portConflicts: ['Port 1.', 'Port 2.'] },
    objects: [],
    expected: { hostPortInUse: /^Port 1\. Port 2\.$/ },
  },
  {
    name: 'bfdNotOpened with the error of a BFD session that cannot be opened',
    fields: {
      bfdSessions: [
        { state: 'Down', error: null },
        { state: 'Down', error: 'port 4784 is taken' },
      ],
    },
    objects: [],
    expected: { bfdNotOpened: /^The speaker cannot start BFD: port 4784 is taken\. If another program/ },
  },
  {
    name: 'nothing for a BFD session that is open, even if it is down or could not be reconfigured',
    fields: {
      bfdSessions: [
        { state: 'Down', error: null },
        { state: 'Up', error: 'cannot change the TTL' },
      ],
    },
    objects: [],
    expected: {},
  },
  { name: 'nothing if the memberlist is disabled', fields: { memberlist: null }, objects: [], expected: {} },
  {
    name: 'speakerUnreachable for speakers missing from the memberlist',
    fields: withPeerSpeaker({}, ['192.168.1.12', '192.168.1.99']),
    objects: [],
    expected: {
      speakerUnreachable:
        /^No speaker answers on n2 and 192\.168\.1\.99\. Check .* runs a speaker Pod\. If so, open port 7946 \(TCP and UDP\)/,
    },
  },
  {
    name: 'a key mismatch for a missing speaker if undecryptable gossip arrives',
    fields: { memberlist: { ...withPeerSpeaker({}, ['192.168.1.12']).memberlist, hasKeyMismatch: true } },
    objects: [],
    expected: {
      speakerUnreachable:
        /^No speaker answers on n2\. Some memberlist messages arrive encrypted with a different key\. Restart the speakers that have the old key\.$/,
    },
  },
  {
    name: 'nothing for a missing speaker whose Node has Ready=Unknown',
    fields: withPeerSpeaker({}, ['192.168.1.13']),
    objects: [makeNode('n3', '192.168.1.13', LOST)],
    expected: {},
  },
  {
    name: 'speakerUnreachable for a speaker that responds only over TCP',
    fields: withPeerSpeaker({ isUdpBlocked: true }),
    objects: [],
    expected: { speakerUnreachable: /n2 answer.* 7946\/UDP/ },
  },
  {
    name: 'speakerBfdDown for a speaker whose BFD session is down',
    fields: withPeerSpeaker({ isBfdUp: false }),
    objects: [],
    expected: { speakerBfdDown: /^No BFD packets arrive from n2\. .* Open port 7947\/UDP between the nodes\.$/ },
  },
  {
    name: 'nothing for a speaker with which no BFD session is expected',
    fields: withPeerSpeaker({ isBfdUp: null }),
    objects: [],
    expected: {},
  },
  {
    name: 'a strict rp_filter on a second interface',
    fields: { links: [ETH0, ETH1], ...withStrictFilter('eth0', 'eth1') },
    objects: [],
    expected: {
      reversePathFilter:
        /filter of eth1 is strict.* goes through eth0\. Run: sysctl -w net\.ipv4\.conf\.eth1\.rp_filter=2$/,
    },
  },
  {
    name: 'nothing for a strict rp_filter on the interface of a gateway',
    fields: { links: [ETH0, ETH1], ...withStrictFilter('eth1'), gateways: [GATEWAY] },
    objects: [DMZ],
    expected: {},
  },
  {
    name: 'a strict rp_filter on the interface of a gateway that has a pool without one',
    fields: { links: [ETH0, ETH1], ...withStrictFilter('eth1'), gateways: [GATEWAY] },
    objects: [DMZ, buildPoolObject('other', ['10.0.5.128/28'])],
    expected: { reversePathFilter: /eth1/ },
  },
  {
    name: 'nothing for a pool whose gateway is on an interface without an address',
    fields: { gateways: [{ ...GATEWAY, state: 'Unknown' }] },
    objects: [DMZ, buildL2Advertisement('all')],
    expected: {},
  },
  {
    name: 'a pool outside the networks whose gateway is on no link',
    fields: { gateways: [{ address: GATEWAY.address, state: 'NotOnLink' }] },
    objects: [DMZ, buildL2Advertisement('all')],
    expected: { poolOutsideNetworks: /^Pool dmz / },
  },
  {
    name: 'nothing for a strict rp_filter on the only interface',
    fields: withStrictFilter('eth0'),
    objects: [],
    expected: {},
  },
  {
    name: 'nothing for a strict rp_filter on the member of a VRF, which has its own routes',
    fields: { links: [ETH0, { ...ETH1, hasMaster: true, isVrfMember: true }], ...withStrictFilter('eth1') },
    objects: [],
    expected: {},
  },
  {
    name: 'nothing for a loose rp_filter on a second interface',
    fields: { links: [ETH0, ETH1] },
    objects: [],
    expected: {},
  },
  {
    name: 'a strict rp_filter on a VLAN with its escaped sysctl name',
    fields: { links: [ETH0, makeLink('eth0.5', '10.0.5.11')], ...withStrictFilter('eth0.5') },
    objects: [],
    expected: { reversePathFilter: / net\.ipv4\.conf\.eth0\/5\.rp_filter=2$/ },
  },
  {
    name: "mtuMismatch if the local MTU is larger than another node's",
    fields: { links: [makeLink('eth0', '192.168.1.11', 9000)] },
    objects: [],
    expected: { mtuMismatch: /MTU of 9000, but the MTU is 1500 on n2 .* Run: ip link set dev eth0 mtu 1500$/ },
  },
  {
    name: "nothing if the local MTU is smaller than another node's",
    fields: withPeerSpeaker({ mtu: 9000 }),
    objects: [],
    expected: {},
  },
  { name: "nothing if another node's MTU is unknown", fields: withPeerSpeaker({ mtu: 0 }), objects: [], expected: {} },
  {
    name: 'nothing for a smaller MTU on a node behind a router',
    fields: withPeerSpeaker({ mtu: 1400, address: '192.168.2.12' }),
    objects: [],
    expected: {},
  },
  {
    name: 'conflicting sessions of another BGP daemon',
    fields: {
      bgpConflicts: new Map([
        ['tor', 'first'],
        ['tor%2', 'second'],
        ['spine', 'third'],
      ]),
    },
    objects: [],
    expected: { bgpSessionConflict: /conflicts with BGPPeers tor and spine\. first$/ },
  },
  {
    name: 'a failure to check for conflicting BGP sessions',
    fields: { bgpConflictCheckFailure: 'why' },
    objects: [],
    expected: { bgpSessionsNotChecked: /^why$/ },
  },
  {
    name: 'interfaceMissing if an L2Advertisement names an absent interface',
    fields: {},
    objects: [LAN, buildL2Advertisement('lan', { interfaces: ['eth9'] })],
    expected: {
      interfaceMissing: /^L2Advertisement lan is only for interface eth9, .*: eth0\. Correct spec\.interfaces/,
    },
  },
  {
    name: 'the absent interfaces of two L2Advertisements in one finding',
    fields: {},
    objects: [
      LAN,
      buildL2Advertisement('dmz', { interfaces: ['eth8'] }),
      buildL2Advertisement('lan', { interfaces: ['eth9'] }),
    ],
    expected: { interfaceMissing: /^L2Advertisements dmz and lan are only for interfaces eth8 and eth9, / },
  },
  {
    name: 'interfaceMissing if the named interface is a bridge port',
    fields: {
      unusable: [
        { protocol: 'arp', name: 'eth0', reason: 'port', master: 'br0', replacement: 'br0', isNodeWide: false },
      ],
    },
    objects: [LAN, buildL2Advertisement('lan', { interfaces: ['eth0'] })],
    expected: {
      interfaceMissing:
        /^ARP requests for L2Advertisement lan cannot be answered\. .* eth0 is a port of br0; name br0 in spec\.interfaces instead\.$/,
    },
  },
  {
    name: 'nothing if one of several named interfaces exists',
    fields: {},
    objects: [LAN, buildL2Advertisement('lan', { interfaces: ['eth9', 'eth0'] })],
    expected: {},
  },
  {
    name: 'a Layer 2 pool outside all local networks',
    fields: {},
    objects: [LAN, FAR, buildL2Advertisement('all')],
    expected: { poolOutsideNetworks: /^Pool far is .* outside the local networks \(192\.168\.1\.0\/24\)/ },
  },
  ...[
    { name: 'no address', addresses: [] },
    { name: 'only an IPv6 address', addresses: [{ address: '2001:db8::11', prefixBits: 64 }] },
  ].map(({ name, addresses }) => ({
    name: `nothing for an IPv4 pool on a named VLAN interface with ${name}`,
    fields: { links: [ETH0, buildLink({ name: 'vlan20', addresses })] },
    objects: [FAR, buildL2Advertisement('all', { interfaces: ['vlan20'] })],
    expected: {},
  })),
  {
    name: 'a Layer 2 pool outside the network of its named interface',
    fields: { links: [ETH0, buildLink({ name: 'vlan20', addresses: [] })] },
    objects: [FAR, buildL2Advertisement('all', { interfaces: ['eth0'] })],
    expected: { poolOutsideNetworks: /^Pool far / },
  },
  {
    name: 'nothing for an off-link Layer 2 pool that only other nodes announce',
    fields: {},
    objects: [FAR, buildL2Advertisement('all', { nodeSelectors: [{ matchLabels: { rack: '2' } }] })],
    expected: {},
  },
  {
    name: 'a BGP-only pool inside a local network',
    fields: {},
    objects: [LAN, FAR, buildBgpAdvertisement('all')],
    expected: {
      poolInsideNetwork: /^Pool lan is announced by BGP only, but inside the local network 192\.168\.1\.0\/24\./,
    },
  },
  {
    name: 'nothing for an on-link pool announced by both Layer 2 and BGP',
    fields: {},
    objects: [LAN, buildL2Advertisement('lan'), buildBgpAdvertisement('lan')],
    expected: {},
  },
]
for (const { name, fields, objects, expected } of CASES) {
  test(`the speaker's self-checks of its node (runNodeChecks) report ${name}`, () => {
    const { model } = loadTestConfig(makeNode('n1', '192.168.1.11'), makeNode('n2', '192.168.1.12'), ...objects)
    const found = new Map(
      runNodeChecks({ ...HEALTHY, model, ...fields }).map((one) => [one.code, formatRemediation(one)]),
    )
    assert.deepEqual([...found.keys()], Object.keys(expected))
    for (const [code, message] of found) assert.match(message, expected[code] ?? /^$/)
  })
}

/** The messages of these findings end with a text that the test case supplies. */
const PASSED_THROUGH_CODES = new Set(['bgpSessionConflict', 'bgpSessionsNotChecked'])

test("the speaker's self-checks of its node (runNodeChecks) word their findings as sentences", () => {
  const findings = CASES.flatMap(({ fields, objects }) => {
    const { model } = loadTestConfig(makeNode('n1', '192.168.1.11'), makeNode('n2', '192.168.1.12'), ...objects)
    return runNodeChecks({ ...HEALTHY, model, ...fields })
  })

  for (const { code, message } of findings) {
    if (code === 'bgpSessionConflict') assert.match(message, /^Another BGP daemon /)
    if (!PASSED_THROUGH_CODES.has(code)) assert.match(message, /^[A-Z].*\.$/)
  }
})

for (const { departed, cause, peerNodes } of [
  { departed: [], cause: 'NeverHeard', peerNodes: ['n2', 'n3'] },
  { departed: ['n3'], cause: 'NoResponse', peerNodes: ['n3'] },
]) {
  test(`runNodeChecks gives the cause ${cause} if ${departed.length} of the missing speakers were members`, () => {
    const { model } = loadTestConfig(...['1', '2', '3'].map((id) => makeNode(`n${id}`, `192.168.1.1${id}`)))
    const { memberlist } = withPeerSpeaker({}, ['192.168.1.12', '192.168.1.13'])

    const [finding] = runNodeChecks({ ...HEALTHY, model, memberlist: { ...memberlist, departed: new Set(departed) } })

    assert.deepEqual({ cause: finding?.cause, peerNodes: finding?.peerNodes }, { cause, peerNodes })
  })
}
