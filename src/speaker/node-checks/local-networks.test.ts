// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildNodeObject, buildPoolObject, NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import { ETH0 } from '../../../test/framework/fake/peering-fixture.ts'
import { buildExcludedAddresses } from '../../ipam/infrastructure-addresses.ts'
import { loadConfig } from '../../model/config/load-config.ts'
import { parseCidr } from '../../net/prefix.ts'
import { NodeSubnetIndex } from '../../plan/node-subnet-index.ts'
import { buildNetworksStatus, isAmongFirstNodesByName } from './local-networks.ts'

/** InternalIPs by node. All nodes are also in 10.9.0.0/24, which their Node objects do not list. */
const ADDRESSES = { a: '10.1.0.11', b: '10.1.0.12', c: '10.2.0.13' }
const NODES = Object.entries(ADDRESSES).map(([name, address]) =>
  buildNodeObject(name, {}, { addresses: [{ type: 'InternalIP', address }] }),
)
const SETTINGS = { gateways: ['10.1.0.1'], nameServers: ['10.1.0.2', '9.9.9.9'] }

type MemberlistOptions = Readonly<{
  live?: readonly string[]
  metallb?: readonly string[]
  withPool?: readonly string[]
}>

function listReported(
  name: keyof typeof ADDRESSES,
  { live = ['a', 'b', 'c'], metallb = [], withPool = [] }: MemberlistOptions,
) {
  const addresses = [ADDRESSES[name], '10.9.0.5', '10.9.0.6'].map((address) => ({ address, prefixBits: 24 }))
  const networks = new NodeSubnetIndex(
    new Map(withPool.map((one) => [one, [parseCidr('10.9.0.0/24') ?? assert.fail()]])),
  )
  const memberlist = {
    speakers: new Set(live),
    metadata: new Map(metallb.map((one) => [one, { isUpstream: true }])),
    networks,
  }
  const pools = withPool.length > 0 ? [buildPoolObject('lan', ['10.9.0.128/25'])] : []
  const { model } = loadConfig([...NODES, ...pools], { namespace: NAMESPACE })
  return buildNetworksStatus({ node: name, model, links: [{ ...ETH0, addresses }], memberlist }, () => SETTINGS)
}

const CASES: readonly Readonly<{
  title: string
  name: keyof typeof ADDRESSES
  memberlist: MemberlistOptions
  expected: readonly string[]
}>[] = [
  {
    title: 'buildNetworksStatus reports nothing on the second speaker of a network',
    name: 'b',
    memberlist: {},
    expected: [],
  },
  {
    title: "buildNetworksStatus reports a rack's network on the first speaker of that rack",
    name: 'c',
    memberlist: {},
    expected: ['10.2.0.0/24'],
  },
  {
    title: 'buildNetworksStatus reports on the next speaker when the first one is dead',
    name: 'b',
    memberlist: { live: ['b', 'c'] },
    expected: ['10.1.0.0/24', '10.9.0.0/24'],
  },
  {
    title: 'buildNetworksStatus ignores upstream MetalLB speakers when choosing the reporter',
    name: 'b',
    memberlist: { metallb: ['a'] },
    expected: ['10.1.0.0/24', '10.9.0.0/24'],
  },
  {
    title: 'buildNetworksStatus uses memberlist metadata to find the speakers in a network with a pool',
    name: 'b',
    memberlist: { withPool: ['b', 'c'] },
    expected: ['10.9.0.0/24'],
  },
]
for (const { title, name, memberlist, expected } of CASES) {
  test(title, () =>
    assert.deepEqual(
      listReported(name, memberlist).map(({ prefix }) => prefix),
      expected,
    ),
  )
}

test('buildNetworksStatus lists the node address, gateways and name servers inside each network', () => {
  assert.deepEqual(listReported('a', {}), [
    { prefix: '10.1.0.0/24', nodeAddresses: ['10.1.0.11'], gateways: ['10.1.0.1'], nameServers: ['10.1.0.2'] },
    { prefix: '10.9.0.0/24', nodeAddresses: ['10.9.0.5'] },
  ])
})

test('isAmongFirstNodesByName selects three Nodes to report a network: from that network, or from the cluster if no Node is in it', () => {
  const others = ['d', 'e'].map((name, at) =>
    buildNodeObject(name, {}, { addresses: [{ type: 'InternalIP', address: `10.1.0.2${at}` }] }),
  )
  const { model } = loadConfig([...NODES, ...others], { namespace: NAMESPACE })
  const select = (prefix: string, names: readonly string[]) =>
    names.filter((name) => isAmongFirstNodesByName(name, parseCidr(prefix) ?? assert.fail(), model))
  assert.deepEqual(select('10.1.0.0/24', ['a', 'b', 'd', 'e']), ['a', 'b', 'd'])
  assert.deepEqual(select('10.9.0.0/24', ['a', 'b', 'c', 'd', 'e']), ['a', 'b', 'c'])
})

const ROUTE_CASES = [
  {
    name: 'a route for a part of the subnet',
    localAddress: { address: '10.1.0.11', prefixBits: 24 },
    routes: ['10.1.0.0/24', '10.1.0.224/28'],
    expected: ['10.1.0.0', '10.1.0.255'],
  },
  {
    name: 'a route for a pool outside the subnet',
    localAddress: { address: '2001:db8::11', prefixBits: 120 },
    routes: ['2001:db8::/120', '2001:db8:1::/124'],
    expected: ['2001:db8::', '2001:db8::ff'],
  },
  {
    name: 'a host address, and a route for the subnet of the gateway',
    localAddress: { address: '10.1.0.11', prefixBits: 32 },
    routes: ['10.1.0.0/24'],
    expected: ['10.1.0.0', '10.1.0.255'],
  },
]
for (const { name, localAddress, routes, expected } of ROUTE_CASES) {
  test(`the speaker's network report excludes the first and last address only of the actual subnet, given ${name}`, () => {
    const { model } = loadConfig(NODES, { namespace: NAMESPACE })
    const links = [{ ...ETH0, addresses: [localAddress], onLinkPrefixes: routes }]
    const networks = buildNetworksStatus({ node: 'a', model, links, memberlist: null }, () => SETTINGS)
    const excluded = [...buildExcludedAddresses(null, networks)].filter(([, { kind }]) => kind === 'network')
    assert.deepEqual(
      excluded.map(([address]) => address),
      expected,
    )
  })
}
