// SPDX-License-Identifier: Apache-2.0
/** Tests the wording of the problems that name one object or several. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildClusterNetwork,
  DEFAULT_CHECK_OPTIONS,
  toLoadedManifests,
} from '../../../test/framework/builders/check/warning-fixture.ts'
import {
  buildBfdProfile,
  buildBgpAdvertisement,
  buildHostnameSelector,
  buildL2Advertisement,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { collectProblems } from './collect-problems.ts'

const NODES = [buildNodeObject('n1'), buildNodeObject('n2')]
const POOL = buildPoolObject('a', ['192.0.2.0/28'])
const POOLS = [POOL, buildPoolObject('b', ['198.51.100.0/28'])]
const ON_N1 = { nodeSelectors: [buildHostnameSelector('n1')] }
const ON_N2 = { nodeSelectors: [buildHostnameSelector('n2')] }
const NETWORKS = [buildClusterNetwork('Pod', '10.244.0.0/24'), buildClusterNetwork('Pod', '10.244.1.0/24')]

const buildPeers = (count: number, spec: object = {}) =>
  Array.from({ length: count }, (_, index) =>
    buildPeerObject(`p${index + 1}`, { peerAddress: `10.0.0.${index + 1}`, ...spec }),
  )

const PREPENDS = [POOL, buildBgpAdvertisement('x', { asPrepend: { asn: 64_501, count: 1 } })]
const PREFERS = [POOL, buildBgpAdvertisement('x', { localPref: 7 })]
const ECHOES = [
  buildPoolObject('v6', ['2001:db8::/120']),
  buildBgpAdvertisement('x'),
  buildBfdProfile('echo', { echoMode: true }),
]
const CONFLICTS = [
  buildPeerObject('p', { peerASN: 64_500 }),
  buildBgpAdvertisement('x', { localPref: 1 }),
  buildBgpAdvertisement('y', { localPref: 2 }),
]
const RESTRICTS = [buildL2Advertisement('wide'), buildL2Advertisement('narrow', ON_N1)]
const ONLY_N1 = [POOL, buildBgpAdvertisement('x', ON_N1)]

const CASES = [
  {
    name: 'one peer',
    code: 'prependsPeerAsn',
    objects: [...PREPENDS, ...buildPeers(1)],
    expected:
      'asPrepend.asn 64501 is the AS number of BGPPeer p1. A router treats a route with its own AS number as a loop, and drops the route. Prepend the local AS number, or leave that peer out of spec.peers.',
  },
  {
    name: 'two peers',
    code: 'prependsPeerAsn',
    objects: [...PREPENDS, ...buildPeers(2)],
    expected:
      'asPrepend.asn 64501 is the AS number of BGPPeers p1 and p2. A router treats a route with its own AS number as a loop, and drops the route. Prepend the local AS number, or leave those peers out of spec.peers.',
  },
  {
    name: 'one peer',
    code: 'localPrefOnEbgp',
    objects: [...PREFERS, ...buildPeers(1)],
    expected:
      'localPref 7 has no effect. It is sent only to iBGP peers, and all selected peers use eBGP (BGPPeer p1). Use med, asPathPrepend or a community instead.',
  },
  {
    name: 'two peers',
    code: 'localPrefOnEbgp',
    objects: [...PREFERS, ...buildPeers(2)],
    expected:
      'localPref 7 has no effect. It is sent only to iBGP peers, and all selected peers use eBGP (BGPPeers p1 and p2). Use med, asPathPrepend or a community instead.',
  },
  {
    name: 'one peer',
    code: 'echoWithIpv6',
    objects: [...ECHOES, ...buildPeers(1, { bfdProfile: 'echo' })],
    expected:
      'Pool v6 has IPv6 addresses, but BFD echo mode works only with IPv4. Echo mode is on for BGPPeer p1 (BFDProfile echo). Turn echoMode off, or leave that peer out of spec.peers.',
  },
  {
    name: 'two peers',
    code: 'echoWithIpv6',
    objects: [...ECHOES, ...buildPeers(2, { bfdProfile: 'echo' })],
    expected:
      'Pool v6 has IPv6 addresses, but BFD echo mode works only with IPv4. Echo mode is on for BGPPeers p1 (BFDProfile echo) and p2 (BFDProfile echo). Turn echoMode off, or leave those peers out of spec.peers.',
  },
  {
    name: 'one pool',
    code: 'localPrefConflict',
    objects: [POOL, ...CONFLICTS],
    expected:
      'BGPAdvertisements x (localPref 1) and y (localPref 2) conflict. They announce the same prefixes of pool a to the same peers from the same nodes. Set the same localPref in both, or give them different peers, nodes or aggregation lengths.',
  },
  {
    name: 'two pools',
    code: 'localPrefConflict',
    objects: [...POOLS, ...CONFLICTS],
    expected:
      'BGPAdvertisements x (localPref 1) and y (localPref 2) conflict. They announce the same prefixes of pools a and b to the same peers from the same nodes. Set the same localPref in both, or give them different peers, nodes or aggregation lengths.',
  },
  {
    name: 'one node and one peer',
    code: 'peersShareAddress',
    objects: [buildPeerObject('p', ON_N1), buildPeerObject('z')],
    expected:
      'BGPPeer z connects to 192.0.2.254 port 179 from node n1, and so does BGPPeer p. Keep only one of them, or give them nodeSelectors that share no node. If one of these objects replaces the other, give the new object the annotation "metallb.io/replaces: OLD-NAME".',
  },
  {
    name: 'two nodes and two peers',
    code: 'peersShareAddress',
    objects: [buildPeerObject('p', ON_N1), buildPeerObject('q', ON_N2), buildPeerObject('z')],
    expected:
      'BGPPeer z connects to 192.0.2.254 port 179 from nodes n1 and n2, and so do BGPPeers p and q. Keep only one of them, or give them nodeSelectors that share no node. If one of these objects replaces the other, give the new object the annotation "metallb.io/replaces: OLD-NAME".',
  },
  {
    name: 'one peer',
    code: 'reachesNoPeer',
    objects: [...ONLY_N1, ...buildPeers(1, ON_N2)],
    expected:
      'This advertisement selects no node that has a session with BGPPeer p1. No router receives the routes of this advertisement. Change the nodeSelectors so that the advertisement and a peer share a node.',
  },
  {
    name: 'two peers',
    code: 'reachesNoPeer',
    objects: [...ONLY_N1, ...buildPeers(2, ON_N2)],
    expected:
      'This advertisement selects no node that has a session with BGPPeers p1 and p2. No router receives the routes of this advertisement. Change the nodeSelectors so that the advertisement and a peer share a node.',
  },
  {
    name: 'one pool',
    code: 'ineffectiveRestriction',
    objects: [POOL, ...RESTRICTS],
    expected:
      'This restriction has no effect on pool a, because L2Advertisement wide selects all nodes. An address is announced wherever any advertisement allows it. Restrict or delete L2Advertisement wide.',
  },
  {
    name: 'two pools',
    code: 'ineffectiveRestriction',
    objects: [...POOLS, ...RESTRICTS],
    expected:
      'This restriction has no effect on pools a and b, because L2Advertisement wide selects all nodes. An address is announced wherever any advertisement allows it. Restrict or delete L2Advertisement wide.',
  },
  {
    name: 'one network',
    code: 'poolOverlapsNetwork',
    objects: [buildPoolObject('a', ['10.244.0.0/28'])],
    expected:
      '"10.244.0.0/28" overlaps the Pod network 10.244.0.0/24. A Service could get an address that the cluster also uses internally. Choose addresses outside that network.',
  },
  {
    name: 'two networks',
    code: 'poolOverlapsNetwork',
    objects: [buildPoolObject('a', ['10.244.0.0/23'])],
    expected:
      '"10.244.0.0/23" overlaps the Pod networks 10.244.0.0/24 and 10.244.1.0/24. A Service could get an address that the cluster also uses internally. Choose addresses outside those networks.',
  },
]
for (const { name, code, objects, expected } of CASES) {
  test(`collectProblems words ${code} for ${name}`, () => {
    const problems = collectProblems(toLoadedManifests([...NODES, ...objects]), {
      ...DEFAULT_CHECK_OPTIONS,
      networks: NETWORKS,
    })
    assert.equal(problems.find((problem) => problem.code === code)?.message, expected)
  })
}
