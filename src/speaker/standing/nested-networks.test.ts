// SPDX-License-Identifier: Apache-2.0
/** Tests the Layer 2 election from the nodes' links onwards, if the network of the address lies within another one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildClusterState,
  buildL2Advertisement,
  buildNode,
  buildPool,
  buildReadyEndpoint,
  buildService,
} from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { buildMembershipView } from '../../../test/framework/builders/speaker/membership-view-fixture.ts'
import { buildLink } from '../../../test/framework/fake/link-builder.ts'
import { listInterfaceNetworks } from '../../l2/interface-networks.ts'
import type { Link } from '../../net/links.ts'
import { runL2Election } from '../../plan/l2.ts'
import { HealthCheckAggregator } from '../../plan/members/health-check-aggregator.ts'
import { diffMembershipViews } from '../../plan/members/member-view.ts'
import {
  createInitialSpeakerMetadata,
  decodeSpeakerMetadata,
  ELECTION_VERSION,
  encodeSpeakerMetadata,
} from '../../plan/members/node-meta.ts'
import { buildLinkMetadata } from './interface-metadata.ts'

const FAMILIES = [
  { family: 'IPv4', innerIp: '10.0.50.100', outerIp: '10.0.9.100', address: '10.0.50.1', bits: [8, 16, 23, 24] },
  {
    family: 'IPv6',
    innerIp: 'fd00:0:0:50::100',
    outerIp: 'fd00:0:0:9::100',
    address: 'fd00:0:0:50::1',
    bits: [32, 48, 63, 64],
  },
]
const POOL = buildPool('a', '10.0.50.96/28', '10.0.9.96/28', 'fd00:0:0:50::100/124', 'fd00:0:0:9::100/124')

/** Returns the view of speakers whose nodes have these links. The speaker of the node `released` is of version 0.1.0. */
function buildView(linksByNode: Readonly<Record<string, readonly Link[] | undefined>>) {
  const members = Object.entries(linksByNode).map(([name, links = []]) => {
    const responder = { findUnusable: () => [], networks: listInterfaceNetworks(links) }
    const local = new Map(links.map((link) => [link.name, link]))
    const metadata = {
      ...createInitialSpeakerMetadata({ bfdPort: 0, instanceId: '' }),
      ...buildLinkMetadata(local, { interfaceNames: new Set(), pools: [POOL] }, responder),
      announces: true,
      electionVersion: name === 'released' ? 1 : ELECTION_VERSION,
    }
    return { name, metadata: decodeSpeakerMetadata(encodeSpeakerMetadata(metadata)) }
  })
  return buildMembershipView(members, new HealthCheckAggregator())
}

for (const { family, innerIp, outerIp, address, bits } of FAMILIES) {
  const [widestBits = 0, outerBits = 0, otherMaskBits = 0, innerBits = 0] = bits
  const buildCard = (index: number, ...lengths: readonly number[]) =>
    buildLink({ index, name: `eth${index}`, addresses: lengths.map((prefixBits) => ({ address, prefixBits })) })
  const [WIDEST, OUTER, INNER] = [buildCard(1, widestBits), buildCard(2, outerBits), buildCard(3, innerBits)]
  const UNPLUGGED = { ...INNER, carrier: false }
  const BOTH = [OUTER, INNER]

  for (const { name, nodes, ip = innerIp, expected } of [
    { name: 'both nodes have both networks', nodes: { a: BOTH, b: BOTH }, expected: ['a', 'b'] },
    { name: 'a node has no carrier in the inner network', nodes: { a: [OUTER, UNPLUGGED], b: BOTH }, expected: ['b'] },
    { name: 'a node has no card in the inner network', nodes: { a: [OUTER], b: BOTH }, expected: ['b'] },
    {
      name: 'the other node has only the inner network',
      nodes: { a: [OUTER, UNPLUGGED], b: [INNER] },
      expected: ['b'],
    },
    {
      name: 'a node has lost the innermost of three networks',
      nodes: { a: [WIDEST, OUTER], b: [WIDEST, ...BOTH] },
      expected: ['b'],
    },
    {
      name: 'a node has only a bridge of Pods left in the network',
      nodes: { a: [{ ...OUTER, isHostOnly: true }, UNPLUGGED], b: [INNER] },
      expected: ['b'],
    },
    {
      name: 'no node has a carrier in the inner network',
      nodes: { a: [UNPLUGGED], b: [OUTER, UNPLUGGED] },
      expected: ['b'],
    },
    {
      name: 'the address is only in the outer network',
      nodes: { a: [OUTER, UNPLUGGED], b: BOTH },
      ip: outerIp,
      expected: ['a', 'b'],
    },
    { name: 'the nodes have different masks in one network', nodes: { a: [OUTER], b: [INNER] }, expected: ['a', 'b'] },
    {
      name: 'the nodes have different masks in the inner network',
      nodes: { a: [OUTER, buildCard(3, otherMaskBits)], b: BOTH },
      expected: ['a', 'b'],
    },
    {
      name: 'a node has both prefixes on one card',
      nodes: { a: [OUTER], b: [buildCard(2, outerBits, innerBits)] },
      expected: ['a', 'b'],
    },
    {
      name: 'a node has the inner prefix on a macvlan',
      nodes: { a: [OUTER], b: [OUTER, { ...INNER, macvlanParent: OUTER.index }] },
      expected: ['a', 'b'],
    },
    {
      name: 'a member does not know the rule',
      nodes: { a: [OUTER, UNPLUGGED], released: BOTH },
      expected: ['a', 'released'],
    },
  ]) {
    test(`the candidates for an ${family} address are ${expected.join(' and ')} if ${name}`, () => {
      const names = Object.keys(nodes)
      const state = {
        ...buildClusterState({
          nodes: names.map((node) => buildNode(node)),
          pools: [POOL],
          l2: [buildL2Advertisement(names)],
        }),
        ...buildView(nodes),
      }

      const { order } = runL2Election(buildService({ ips: [ip] }), [buildReadyEndpoint('a')], state)

      assert.deepEqual(order.toSorted(), expected)
    })
  }

  test(`all Services are planned again only when the cluster's nested ${family} networks change`, () => {
    const before = buildView({ a: [OUTER], b: [OUTER] })
    const nested = buildView({ a: [OUTER], b: BOTH })
    const unplugged = buildView({ a: BOTH, b: [OUTER, UNPLUGGED] })

    assert.equal(diffMembershipViews(before, nested).rulesChanged, true)
    assert.equal(diffMembershipViews(nested, unplugged).rulesChanged, false)
  })
}
