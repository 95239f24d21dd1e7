// SPDX-License-Identifier: Apache-2.0
/** Tests every field of BGPAdvertisement end to end, from the object to what the router receives. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeObject } from '../../src/lib/kube-object.ts'
import {
  buildBgpAdvertisement,
  buildCommunity,
  buildHostnameSelector,
  buildPoolObject,
} from '../framework/builders/model/kube-objects.ts'
import type { SimRouterSession } from '../framework/fake/bgp-speaker-fixture.ts'
import {
  buildServiceObjects,
  LOCAL_ASN,
  NODE_IPV4,
  NODE_IPV6,
  SERVICE_PREFIX,
  startConnectedNode,
} from '../framework/fake/peering-fixture.ts'

const IPV6_OBJECTS = [buildPoolObject('v6', ['fd11::/120']), ...buildServiceObjects('six', ['fd11::7'])]
const getRouteAttributes = (tor: SimRouterSession, prefix = SERVICE_PREFIX) => tor.routes.get(prefix)?.attributes
const buildAsPath = (...asns: number[]) => [{ type: 'sequence', asns }]
const AD_FIELDS: readonly Readonly<{
  name: string
  spec: object
  objects: readonly KubeObject[]
  peer: object
  observe: (tor: SimRouterSession) => unknown
  expected: unknown
}>[] = [
  {
    name: 'no fields',
    spec: {},
    objects: [],
    peer: {},
    observe: (tor) => getRouteAttributes(tor),
    expected: { origin: 'igp', asPath: buildAsPath(LOCAL_ASN) },
  },
  {
    name: 'communities',
    spec: { communities: ['64500:7', 'large:1:2:3', 'vpn'] },
    objects: [buildCommunity('names', { name: 'vpn', value: '64500:8' })],
    peer: {},
    observe: (tor) => [getRouteAttributes(tor)?.communities, getRouteAttributes(tor)?.largeCommunities],
    expected: [[0xfbf4_0007, 0xfbf4_0008], ['1:2:3']],
  },
  {
    name: 'localPref for an iBGP peer',
    spec: { localPref: 300 },
    objects: [],
    peer: { peerASN: LOCAL_ASN },
    observe: (tor) => getRouteAttributes(tor)?.localPref,
    expected: 300,
  },
  {
    name: 'localPref for an eBGP peer',
    spec: { localPref: 300 },
    objects: [],
    peer: {},
    observe: (tor) => getRouteAttributes(tor)?.localPref,
    expected: undefined,
  },
  {
    name: 'med',
    spec: { med: 50 },
    objects: [],
    peer: {},
    observe: (tor) => getRouteAttributes(tor)?.med,
    expected: 50,
  },
  {
    name: 'asPathPrepend',
    spec: { asPathPrepend: 3 },
    objects: [],
    peer: {},
    observe: (tor) => getRouteAttributes(tor)?.asPath,
    expected: buildAsPath(LOCAL_ASN, LOCAL_ASN, LOCAL_ASN, LOCAL_ASN),
  },
  {
    name: 'asPrepend',
    spec: { asPrepend: { count: 2 } },
    objects: [],
    peer: {},
    observe: (tor) => getRouteAttributes(tor)?.asPath,
    expected: buildAsPath(LOCAL_ASN, LOCAL_ASN, LOCAL_ASN),
  },
  {
    name: 'asPrepend with another AS',
    spec: { asPrepend: { count: 1, asn: 7 } },
    objects: [],
    peer: {},
    observe: (tor) => getRouteAttributes(tor)?.asPath,
    expected: buildAsPath(LOCAL_ASN, 7),
  },
  {
    name: 'aggregationLength',
    spec: { aggregationLength: 24 },
    objects: [],
    peer: {},
    observe: ({ prefixes }) => prefixes,
    expected: ['192.0.2.0/24'],
  },
  {
    name: 'aggregationLengthV6',
    spec: { aggregationLengthV6: 124 },
    objects: IPV6_OBJECTS,
    peer: { dualStackAddressFamily: true },
    observe: ({ prefixes }) => prefixes,
    expected: [SERVICE_PREFIX, 'fd11::/124'],
  },
  {
    name: 'ipAddressPools',
    spec: { ipAddressPools: ['v6'] },
    objects: IPV6_OBJECTS,
    peer: { dualStackAddressFamily: true },
    observe: ({ prefixes }) => prefixes,
    expected: ['fd11::7/128'],
  },
  {
    name: 'ipAddressPoolSelectors',
    spec: { ipAddressPoolSelectors: [{ matchLabels: { a: 'b' } }] },
    objects: [buildPoolObject('v4', ['192.0.2.0/24'], {}, { a: 'b' }), ...IPV6_OBJECTS],
    peer: { dualStackAddressFamily: true },
    observe: ({ prefixes }) => prefixes,
    expected: [SERVICE_PREFIX],
  },
  {
    name: 'nodeSelectors for another node',
    spec: { nodeSelectors: [buildHostnameSelector('iris2')] },
    objects: [],
    peer: {},
    observe: ({ prefixes }) => prefixes,
    expected: [],
  },
  {
    name: 'nodeSelectors for this node',
    spec: { nodeSelectors: [buildHostnameSelector('iris1')] },
    objects: [],
    peer: {},
    observe: ({ prefixes }) => prefixes,
    expected: [SERVICE_PREFIX],
  },
  {
    name: 'peers that names another peer',
    spec: { peers: ['spine'] },
    objects: [],
    peer: {},
    observe: ({ prefixes }) => prefixes,
    expected: [],
  },
  {
    name: 'peers that names this peer',
    spec: { peers: ['tor'] },
    objects: [],
    peer: {},
    observe: ({ prefixes }) => prefixes,
    expected: [SERVICE_PREFIX],
  },
  {
    name: 'serviceSelectors',
    spec: { serviceSelectors: [{ matchLabels: { no: 'such' } }] },
    objects: [],
    peer: {},
    observe: ({ prefixes }) => prefixes,
    expected: [],
  },
]

for (const { name, spec, objects, peer, observe, expected } of AD_FIELDS) {
  test(`a BGPAdvertisement edited to set ${name} yields the expected routes without a session reset`, async () => {
    const { sim, node, tor } = await startConnectedNode(peer, {
      ...('peerASN' in peer && { localAsn: LOCAL_ASN }),
      families: ['ipv4', 'ipv6'],
    })
    sim.api.apply(...objects, buildBgpAdvertisement('all', spec))
    await sim.advance(200)
    assert.deepEqual(observe(tor), expected)
    assert.deepEqual(tor.log, ['up'])
    await node.stop()
  })
}

test('a dual-stack session over IPv4 uses the addresses of its interface as next hops for both families', async () => {
  const { sim, node, tor } = await startConnectedNode(
    { dualStackAddressFamily: true },
    { families: ['ipv4', 'ipv6'] },
    { objects: IPV6_OBJECTS },
  )
  await sim.waitUntil(() => tor.prefixes.length === 2, 1000, 'the router has both routes')
  assert.deepEqual(
    [tor.routes.get(SERVICE_PREFIX)?.nextHops, tor.routes.get('fd11::7/128')?.nextHops],
    [[NODE_IPV4], [NODE_IPV6]],
  )
  await node.stop()
})
