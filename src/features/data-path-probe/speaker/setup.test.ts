// SPDX-License-Identifier: Apache-2.0
/** Tests that the targets of speaker `b` follow the cluster state, in simulated time. No probe is sent. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildNode,
  buildPeer,
  buildReadyEndpoint,
  buildService,
  type ClusterStateFields,
} from '../../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { SimClock } from '../../../../test/framework/fake/clock.ts'
import { buildLink } from '../../../../test/framework/fake/link-builder.ts'
import { SimLinks } from '../../../../test/framework/fake/network-links.ts'
import { createLog } from '../../../lib/log.ts'
import { parseIp } from '../../../net/ip.ts'
import { parseCidr } from '../../../net/prefix.ts'
import { NodeSubnetIndex } from '../../../plan/node-subnet-index.ts'
import type { ClusterState } from '../../../plan/planner-input.ts'
import { ProbeQueue } from '../../../speaker/address-probe/probe-queue.ts'
import type { AnnounceDecisionObserver } from '../../../speaker/announce-decision-observer.ts'
import { MemberlistLink } from '../../../speaker/membership/memberlist-link.ts'
import { createDataPathProber } from './setup.ts'

const NODES = ['a', 'b', 'c']

function buildState(fields: ClusterStateFields): ClusterState {
  const networks = new NodeSubnetIndex(
    new Map(NODES.map((name) => [name, [parseCidr('192.168.1.0/24') ?? assert.fail()]])),
  )
  const nodes = NODES.map((name, at) =>
    buildNode(name, { addresses: [parseIp(`192.168.1.${at + 1}`) ?? assert.fail()] }),
  )
  const spec = { nodes, bgp: [buildBgpAdvertisement(NODES)], peers: [buildPeer('tor', NODES)] }
  return buildClusterState(spec, { networks, ...fields })
}

async function startProber(count: number, initial: ClusterStateFields) {
  const clock = new SimClock()
  const keys = Array.from({ length: count }, (_, at) => `default/s${at}`)
  const cached = { service: buildService(), uid: '', endpoints: [buildReadyEndpoint('a')] }
  const observers: Partial<AnnounceDecisionObserver>[] = []
  const queried: string[] = []
  let clusterState = buildState(initial)
  const probeSources = { isEnabled: false, select: () => null }
  const common = { node: 'b', probeSources, links: new SimLinks([]), clock, log: createLog('none') }
  const queueOptions = {
    liveSpeakers: () => clusterState.speakers,
    excludeInterfaces: [],
    openPort: () => assert.fail(),
  }
  const link = new MemberlistLink({
    ...common,
    address: '192.168.1.2',
    excludeInterfaces: [],
    selectSource: probeSources.select,
    openSocket: () => assert.fail(),
    readGateways: () => [],
  })
  const prober = createDataPathProber({
    ...common,
    membership: { link },
    isEnabled: true,
    speaker: {
      view: {
        node: 'b',
        query(key, query) {
          queried.push(key)
          return query(cached.service, cached.endpoints, { clusterState, node: 'b' })
        },
        isOnLink: () => true,
        decisions: () => [],
      },
      services: { get: () => cached, keys: () => keys.values(), hasAddress: () => false },
      observe: (observer) => void observers.push(observer),
    },
    probeQueue: new ProbeQueue({ ...common, ...queueOptions }),
    macResolver: { findNode: () => null },
  })
  for (const key of keys) prober.onServicePlanned(key)
  prober.start()
  await clock.advance(10_000)
  queried.length = 0
  const setState = (fields: ClusterStateFields) => {
    clusterState = buildState(fields)
    for (const observer of observers) observer.onClusterStateChanged?.()
  }
  return {
    clock,
    links: common.links,
    queried,
    setState,
    listNodes: () => Array.from(prober.results(), ({ node }) => node),
  }
}

const CHANGES = [
  { name: 'a BGP session returns', before: { noBgpSession: new Set(['a']) }, after: {}, expected: [[], ['a']] },
  { name: 'a BGP session ends', before: {}, after: { noBgpSession: new Set(['a']) }, expected: [['a'], []] },
  {
    name: 'a speaker can no longer probe',
    before: {},
    after: { l2Disabled: new Set(['a']) },
    expected: [['a'], ['a', 'c']],
  },
]
for (const { name, before, after, expected } of CHANGES) {
  test(`createDataPathProber updates the targets without a new plan when ${name}`, async () => {
    const { clock, setState, listNodes } = await startProber(1, before)
    const initial = listNodes()
    setState(after)
    await clock.advance(3000)
    assert.deepEqual([initial, listNodes()], expected)
  })
}

test("createDataPathProber has no targets while the memberlist's link has no carrier", async () => {
  const { clock, links, listNodes } = await startProber(1, {})
  for (const carrier of [false, true]) {
    links.replace([
      buildLink({ name: 'eth0', index: 2, carrier, addresses: [{ address: '192.168.1.2', prefixBits: 24 }] }),
    ])
    await clock.advance(3000)
    assert.deepEqual(listNodes(), carrier ? ['a'] : [])
  }
})

test('createDataPathProber updates the targets of 1,000 Services twice in 15 s while a BGP session flaps', async () => {
  const { clock, queried, setState } = await startProber(1000, {})
  for (let step = 0; step < 30; step++) {
    setState({ noBgpSession: new Set(step % 2 === 0 ? ['a'] : []) })
    await clock.advance(500)
  }
  assert.equal(queried.length, 2000)
})
