// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildClusterState,
  buildL2Advertisement,
  buildNode,
  buildReadyEndpoint,
  buildService,
} from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import type { UnusableInterface } from '../lib/unusable-interface.ts'
import { planL2, runL2Election } from './l2.ts'

// The hash of 10.0.0.1 puts node-b first, then node-a, then node-c.
const NODES = ['node-a', 'node-b', 'node-c']
const DUAL_STACK = ['10.0.0.1', '2001:db8::1']
const ETH0 = { name: 'eth0', master: '', replacement: '', isNodeWide: false }
const BRIDGE_PORT: UnusableInterface = { ...ETH0, protocol: 'arp', reason: 'port', master: 'br0', replacement: 'br0' }
const NO_IPV6: UnusableInterface = { ...ETH0, protocol: 'ndp', reason: 'noLinkLocal' }

type Case = Readonly<{
  name: string
  unusable: UnusableInterface
  /** The nodes that report the unusable interface; node-b by default. */
  on?: readonly string[]
  interfaces?: readonly string[]
  ips?: readonly string[]
  isShared?: boolean
  hasUpstreamSpeaker?: boolean
  owner: string | null
  /** Expected reason why node-b does not announce. */
  message?: RegExp
}>

const CASES: readonly Case[] = [
  {
    name: "node-b's advertised interface is a bridge port",
    unusable: BRIDGE_PORT,
    owner: 'node-a',
    message:
      /^node node-a .*, and node-b has no usable interface \(eth0 is a port of br0; name br0 in spec\.interfaces instead\)$/,
  },
  {
    name: 'node-b has a bridge port and a usable advertised interface',
    unusable: BRIDGE_PORT,
    interfaces: ['eth0', 'br0'],
    owner: 'node-b',
  },
  {
    name: "node-b's bridge port is not named by the advertisement",
    unusable: BRIDGE_PORT,
    interfaces: [],
    owner: 'node-b',
  },
  {
    name: 'node-b has no usable interface',
    unusable: { ...BRIDGE_PORT, isNodeWide: true },
    interfaces: [],
    owner: 'node-a',
  },
  {
    name: 'the advertised interface is a bridge port on all nodes',
    unusable: BRIDGE_PORT,
    on: NODES,
    owner: null,
    message: /On node-b, eth0 is a port of br0/,
  },
  { name: 'node-b has no IPv6 and the Service is IPv4', unusable: NO_IPV6, owner: 'node-b' },
  { name: 'no node has IPv6 and the Service is IPv6', unusable: NO_IPV6, on: NODES, ips: ['2001:db8::1'], owner: null },
  {
    name: 'node-b has no IPv6 and the Service is dual-stack',
    unusable: NO_IPV6,
    ips: DUAL_STACK,
    owner: 'node-a',
    message: /link-local/,
  },
  {
    name: 'no node has IPv6 and the Service is dual-stack',
    unusable: NO_IPV6,
    on: NODES,
    ips: DUAL_STACK,
    owner: 'node-b',
  },
  {
    name: 'node-b has no IPv6 and a dual-stack Service may share the address',
    unusable: NO_IPV6,
    isShared: true,
    owner: 'node-a',
  },
  {
    name: 'node-b has no IPv6 and an upstream MetalLB speaker is present',
    unusable: NO_IPV6,
    ips: DUAL_STACK,
    hasUpstreamSpeaker: true,
    owner: 'node-b',
  },
]
for (const { name, unusable, on = ['node-b'], interfaces = ['eth0'], ips = ['10.0.0.1'], ...rest } of CASES) {
  test(`the Layer 2 election picks ${rest.owner ?? 'no node'} if ${name}`, () => {
    const cluster = buildClusterState(
      { nodes: NODES.map((each) => buildNode(each)), l2: [buildL2Advertisement(NODES, { interfaces })] },
      { unusable: new Map(on.map((each) => [each, [unusable]])), hasUpstreamSpeaker: rest.hasUpstreamSpeaker ?? false },
    )
    const web = buildService({ ips, annotations: rest.isShared ? { 'metallb.io/allow-shared-ip': 'key' } : {} })
    assert.equal(runL2Election(web, [buildReadyEndpoint('node-c')], cluster).owner, rest.owner)
    const plan = planL2(web, [buildReadyEndpoint('node-c')], { clusterState: cluster, node: 'node-b' })
    assert.equal(plan.announce, rest.owner === 'node-b')
    if (rest.message) assert.match(plan.announce ? '' : plan.message, rest.message)
  })
}
