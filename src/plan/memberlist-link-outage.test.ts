// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildL2Advertisement,
  buildNode,
  buildPeer,
  buildReadyEndpoint,
  buildService as service,
} from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import type { Node } from '../model/node/node.ts'
import { parseCidr } from '../net/prefix.ts'
import { planBgpDuringLinkOutage, planL2DuringLinkOutage } from './memberlist-link-outage.ts'
import type { CarrierLossRestrictions, PlanContext } from './planner-input.ts'

const NAMES = ['a', 'b']
const OUTAGE: CarrierLossRestrictions = {
  link: 'eth0',
  peers: 'listed',
  intactLinks: ['eth1', 'eth2'],
  lostNetworks: [],
  withholdsRoutes: false,
}
const ISOLATED = { peers: 'unreachable', intactLinks: 'all' } as const
const LOST_PEER = [buildNode('a'), buildNode('b', { isUnreachable: true })]

/** Node `a` wins each election, because `b` is drained or is no member. */
type OutageCase = Readonly<{
  title: string
  outage?: Partial<CarrierLossRestrictions>
  nodes?: readonly Node[]
  interfaces?: readonly string[]
  isDrained?: boolean
  /** Whether `b` was dead before the outage. */
  isAlone?: boolean
  /** The links on which the address is probed, and no other host answers. */
  silentLinks?: readonly string[]
  isLocal?: boolean
  ip?: string
}>

function buildPlanContext({
  outage,
  nodes = NAMES.map((name) => buildNode(name)),
  interfaces = [],
  isDrained,
  isAlone = (outage?.peers ?? 'listed') !== 'listed',
  silentLinks = [],
}: OutageCase): PlanContext {
  const spec = {
    nodes,
    l2: [buildL2Advertisement(NAMES, { interfaces })],
    bgp: [buildBgpAdvertisement(NAMES)],
    peers: [buildPeer('router', NAMES)],
  }
  const fields = {
    speakers: new Set(isAlone ? ['a'] : nodes.map(({ name }) => name)),
    drained: new Set([...(isDrained ? ['a'] : []), ...(isAlone ? [] : ['b'])]),
    unanswered: { get: () => silentLinks },
  }
  return { node: 'a', clusterState: buildClusterState(spec, { ...fields, linkOutage: { ...OUTAGE, ...outage } }) }
}

function buildService({ ip = '10.0.0.1', isLocal }: OutageCase) {
  return service({ ips: [ip], externalTrafficPolicy: isLocal ? 'Local' : 'Cluster' })
}

const listNetworks = (cidr: string) => [parseCidr(cidr) ?? assert.fail(cidr)]

/** `answersOn` is null if the node announces nothing. */
const L2_CASES: readonly (OutageCase & Readonly<{ answersOn: readonly string[] | 'all' | null }>)[] = [
  { title: 'keeps an address on the intact links', answersOn: ['eth1', 'eth2'] },
  { title: 'keeps only the advertised links that are intact', interfaces: ['eth0', 'eth1'], answersOn: ['eth1'] },
  { title: 'withdraws an address if no link is intact', outage: { intactLinks: [] }, answersOn: null },
  { title: 'withdraws an address that is advertised only on the lost link', interfaces: ['eth0'], answersOn: null },
  {
    title: 'withdraws an IPv4 address of the lost network',
    outage: { lostNetworks: listNetworks('10.0.0.0/24') },
    answersOn: null,
  },
  {
    title: 'withdraws an IPv6 address of the lost network',
    ip: '2001:db8::1',
    outage: { lostNetworks: listNetworks('2001:db8::/64') },
    answersOn: null,
  },
  { title: 'yields to peers that have taken over', outage: { peers: 'announcing' }, answersOn: null },
  {
    title: 'keeps an address that no peer can announce',
    outage: { peers: 'announcing' },
    isLocal: true,
    answersOn: 'all',
  },
  { title: 'does not wait for a peer that was dead', outage: { intactLinks: [] }, isAlone: true, answersOn: 'all' },
  { title: 'does not wait for a peer without endpoints', outage: { intactLinks: [] }, isLocal: true, answersOn: 'all' },
  {
    title: 'takes an address for which nobody answers, on the links that work',
    outage: { peers: 'announcing', intactLinks: ['eth1'], restoredLinks: ['eth2'] },
    silentLinks: ['eth0', 'eth1', 'eth2'],
    answersOn: ['eth1', 'eth2'],
  },
  {
    title: 'takes an address only on the links on which it was probed',
    outage: { peers: 'announcing' },
    silentLinks: ['eth2'],
    answersOn: ['eth2'],
  },
  {
    title: 'takes no address that was probed only on a link that is not advertised',
    outage: { peers: 'announcing' },
    interfaces: ['eth1'],
    silentLinks: ['eth2'],
    answersOn: null,
  },
  {
    title: 'takes no address of the lost network, although nobody answers',
    outage: { lostNetworks: listNetworks('10.0.0.0/24') },
    silentLinks: ['eth1'],
    answersOn: null,
  },
  {
    title: 'lets a drained node take an address for which nobody answers',
    outage: ISOLATED,
    isDrained: true,
    silentLinks: ['eth1'],
    answersOn: ['eth1'],
  },
  { title: 'announces after the rejoin has timed out', outage: ISOLATED, answersOn: 'all' },
  { title: 'keeps a drained node drained after the timeout', outage: ISOLATED, isDrained: true, answersOn: null },
  {
    title: 'lets a drained node announce when all other Nodes are lost',
    outage: ISOLATED,
    isDrained: true,
    nodes: LOST_PEER,
    answersOn: 'all',
  },
  {
    title: 'does not restrict a single-node cluster',
    outage: { intactLinks: [] },
    nodes: [buildNode('a')],
    answersOn: 'all',
  },
]
for (const testCase of L2_CASES) {
  test(`during and after a link outage of the node, the Layer 2 plan ${testCase.title}`, () => {
    const plan = planL2DuringLinkOutage(buildService(testCase), [buildReadyEndpoint('a')], buildPlanContext(testCase))
    assert.deepEqual(plan.announce ? plan.claims[0]?.interfaces : null, testCase.answersOn)
  })
}

const BGP_CASES: readonly (OutageCase & Readonly<{ announces: boolean }>)[] = [
  { title: 'keeps the routes of a session that survives', announces: true },
  { title: 'keeps the routes after a takeover on Layer 2', outage: { peers: 'announcing' }, announces: true },
  { title: 'withholds routes until the rejoin', outage: { withholdsRoutes: true }, announces: false },
  {
    title: 'does not wait for a peer that was dead',
    outage: { withholdsRoutes: true },
    isAlone: true,
    announces: true,
  },
  {
    title: 'does not wait for a peer without endpoints',
    outage: { withholdsRoutes: true },
    isLocal: true,
    announces: true,
  },
  { title: 'announces after the rejoin has timed out', outage: ISOLATED, announces: true },
  { title: 'keeps a drained node drained after the timeout', outage: ISOLATED, isDrained: true, announces: false },
  {
    title: 'lets a drained node announce when all other Nodes are lost',
    outage: ISOLATED,
    isDrained: true,
    nodes: LOST_PEER,
    announces: true,
  },
  {
    title: 'does not restrict a single-node cluster',
    outage: { withholdsRoutes: true },
    nodes: [buildNode('a')],
    announces: true,
  },
]
for (const testCase of BGP_CASES) {
  test(`during and after a link outage of the node, the BGP plan ${testCase.title}`, () => {
    assert.equal(
      planBgpDuringLinkOutage(buildService(testCase), [buildReadyEndpoint('a')], buildPlanContext(testCase)).announce,
      testCase.announces,
    )
  })
}
