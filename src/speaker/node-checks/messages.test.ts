// SPDX-License-Identifier: Apache-2.0
/** Tests the wording of the node checks' findings that name one object or several. */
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
import type { KubeObject } from '../../lib/kube-object.ts'
import { type NodeCheckInput, runNodeChecks } from './checks.ts'

const ETH0 = buildLink({ name: 'eth0', addresses: [{ address: '192.168.1.11', prefixBits: 24 }] })
const MEMBERLIST = { address: '192.168.1.11', port: 7946, bfdPort: 7947, peerSpeakers: [], unreachable: [] }
const HEALTHY: Omit<NodeCheckInput, 'model'> = {
  node: 'n1',
  links: [ETH0],
  memberlist: MEMBERLIST,
  kernel: { strictLinks: new Set(), defaultLink: 'eth0' },
  bgpConflicts: new Map(),
  bgpConflictCheckFailure: null,
}

const NEAR = buildPoolObject('a', ['192.168.1.64/28'])
const BOTH_NEAR = [NEAR, buildPoolObject('b', ['192.168.1.80/28'])]
const FAR = buildPoolObject('a', ['203.0.113.0/28'])
const BOTH_FAR = [FAR, buildPoolObject('b', ['203.0.113.16/28'])]
const LAYER2 = buildL2Advertisement('all')
const BGP = buildBgpAdvertisement('all')
const WITHOUT_CARRIER = { links: [{ ...ETH0, carrier: false }] }
const IN_BRIDGE = {
  unusable: [{ protocol: 'arp', name: 'eth0', reason: 'port', master: 'br0', replacement: 'br0', isNodeWide: false }],
} as const

const buildAdFor = (name: string, ...interfaces: readonly string[]) => buildL2Advertisement(name, { interfaces })
const withConflicts = (...peers: readonly string[]) => ({
  bgpConflicts: new Map(peers.map((peer) => [peer, 'Stop it.'])),
})

function withPeers(names: readonly string[], fields: object) {
  const healthy = { address: '192.168.1.12', mtu: 0, isBfdUp: true, isUdpBlocked: false }
  return { memberlist: { ...MEMBERLIST, peerSpeakers: names.map((name) => ({ name, ...healthy, ...fields })) } }
}

type Case = Readonly<{
  name: string
  fields?: Partial<NodeCheckInput>
  objects?: readonly KubeObject[]
  expected: string
}>

const CASES: readonly Case[] = [
  {
    name: 'one missing speaker',
    fields: { memberlist: { ...MEMBERLIST, unreachable: ['192.168.1.12'] } },
    expected:
      'No speaker answers on 192.168.1.12. Check that the node runs a speaker Pod. If so, open port 7946 (TCP and UDP) between the nodes.',
  },
  {
    name: 'two missing speakers',
    fields: { memberlist: { ...MEMBERLIST, unreachable: ['192.168.1.12', '192.168.1.13'] } },
    expected:
      'No speaker answers on 192.168.1.12 and 192.168.1.13. Check that each of these nodes runs a speaker Pod. If so, open port 7946 (TCP and UDP) between the nodes.',
  },
  {
    name: 'one speaker without UDP',
    fields: withPeers(['n2'], { isUdpBlocked: true }),
    expected: 'The speaker of n2 answers by TCP only. Open port 7946/UDP between the nodes.',
  },
  {
    name: 'two speakers without UDP',
    fields: withPeers(['n2', 'n3'], { isUdpBlocked: true }),
    expected: 'The speakers of n2 and n3 answer by TCP only. Open port 7946/UDP between the nodes.',
  },
  {
    name: 'one speaker without BFD',
    fields: withPeers(['n2'], { isBfdUp: false }),
    expected:
      'No BFD packets arrive from n2. A failure of that node therefore takes seconds longer to detect. Open port 7947/UDP between the nodes.',
  },
  {
    name: 'two speakers without BFD',
    fields: withPeers(['n2', 'n3'], { isBfdUp: false }),
    expected:
      'No BFD packets arrive from n2 and n3. A failure of those nodes therefore takes seconds longer to detect. Open port 7947/UDP between the nodes.',
  },
  {
    name: 'one conflicting peer',
    fields: withConflicts('tor'),
    expected: 'Another BGP daemon conflicts with BGPPeer tor. Stop it.',
  },
  {
    name: 'two conflicting peers',
    fields: withConflicts('tor', 'spine'),
    expected: 'Another BGP daemon conflicts with BGPPeers tor and spine. Stop it.',
  },
  {
    name: 'one advertisement for a bridge port',
    fields: IN_BRIDGE,
    objects: [NEAR, buildAdFor('x', 'eth0')],
    expected:
      'ARP requests for L2Advertisement x cannot be answered. The reason is that eth0 is a port of br0; name br0 in spec.interfaces instead.',
  },
  {
    name: 'two advertisements for a bridge port',
    fields: IN_BRIDGE,
    objects: [NEAR, buildAdFor('x', 'eth0'), buildAdFor('y', 'eth0', 'eth9')],
    expected:
      'ARP requests for L2Advertisements x and y cannot be answered. The reason is that eth0 is a port of br0; name br0 in spec.interfaces instead.',
  },
  {
    name: 'one missing interface',
    objects: [NEAR, buildAdFor('x', 'eth8')],
    expected:
      'L2Advertisement x is only for interface eth8, which is missing. Usable interfaces: eth0. Correct spec.interfaces, or exclude each affected node with spec.nodeSelectors.',
  },
  {
    name: 'two missing interfaces',
    objects: [NEAR, buildAdFor('x', 'eth8'), buildAdFor('y', 'eth9')],
    expected:
      'L2Advertisements x and y are only for interfaces eth8 and eth9, which are missing. Usable interfaces: eth0. Correct spec.interfaces, or exclude each affected node with spec.nodeSelectors.',
  },
  {
    name: 'one pool without a carrier',
    fields: WITHOUT_CARRIER,
    objects: [NEAR, LAYER2],
    expected:
      'There is no carrier on eth0, so no traffic for pool a arrives there. Check the cable, the port of the switch, and the members of a bond or bridge.',
  },
  {
    name: 'two pools without a carrier',
    fields: WITHOUT_CARRIER,
    objects: [...BOTH_NEAR, LAYER2],
    expected:
      'There is no carrier on eth0, so no traffic for pools a and b arrives there. Check the cable, the port of the switch, and the members of a bond or bridge.',
  },
  {
    name: 'one Layer 2 pool outside the networks',
    objects: [FAR, LAYER2],
    expected:
      'Pool a is announced on Layer 2, but outside the local networks (192.168.1.0/24). Hosts send ARP/NDP requests only for addresses in their own network. If your router has a route for the addresses on this link, nothing needs to change. Otherwise, use addresses from a local network, or switch to a BGPAdvertisement.',
  },
  {
    name: 'two Layer 2 pools outside the networks',
    objects: [...BOTH_FAR, LAYER2],
    expected:
      'Pools a and b are announced on Layer 2, but outside the local networks (192.168.1.0/24). Hosts send ARP/NDP requests only for addresses in their own network. If your router has a route for the addresses on this link, nothing needs to change. Otherwise, use addresses from a local network, or switch to a BGPAdvertisement.',
  },
  {
    name: 'one BGP pool inside a network',
    objects: [NEAR, BGP],
    expected:
      'Pool a is announced by BGP only, but inside the local network 192.168.1.0/24. Hosts in that network send ARP requests for the addresses and get no reply. Use addresses outside that network, or add an L2Advertisement.',
  },
  {
    name: 'two BGP pools inside a network',
    objects: [...BOTH_NEAR, BGP],
    expected:
      'Pools a and b are announced by BGP only, but inside the local network 192.168.1.0/24. Hosts in that network send ARP requests for the addresses and get no reply. Use addresses outside that network, or add an L2Advertisement.',
  },
]
for (const { name, fields, objects = [], expected } of CASES) {
  test(`runNodeChecks names ${name}`, () => {
    const { model } = loadTestConfig(buildNodeObject('n1'), ...objects)

    const findings = runNodeChecks({ ...HEALTHY, model, ...fields })

    assert.equal(findings.map(({ message }) => message).join('\n'), expected)
  })
}
