// SPDX-License-Identifier: Apache-2.0
/**
 * Tests every field of BGPPeer end to end, from the object to what the router receives, and which
 * edits of a BGPPeer reset its session.
 *
 * Effects on TCP and BFD are tested elsewhere: `password`, `vrf`, `ttlSecurityHops` and `port` on the wire in
 * test/integration/interop/bgp-sessions.test.ts and bgp-forwarding.test.ts; `passwordSecret` in src/model/peer/load-peers.test.ts;
 * `bfdProfile` and `ebgpMultiHop` in peering-bfd.test.ts; `passive` on the listener in bgp-speaker-listener.test.ts;
 * `dynamicAddress` in peering-gateways.test.ts;
 * `disableMP`, `dynamicASN` and conversion in src/model/peer/load-peers.test.ts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildBfdProfile, buildHostnameSelector, summarizeProblem } from '../framework/builders/model/kube-objects.ts'
import { buildBfdConfig } from '../framework/fake/bfd-fixture.ts'
import type { SimRouterSession } from '../framework/fake/bgp-speaker-fixture.ts'
import {
  buildSpinePeer,
  buildTorPeer,
  NODE_IPV4,
  PeeringNode,
  PeeringSimulation,
  SERVICE_PREFIX,
  SPINE_ADDRESS,
  startConnectedNode,
  TOR_ADDRESS,
} from '../framework/fake/peering-fixture.ts'

/** Reads the effect of a field, either from the router's side of the session or from the node's dial options. */
type Observer = (tor: SimRouterSession, node: PeeringNode) => unknown
const getReceivedOpen: Observer = ({ session }) => session.getStatus().received
const observeOpenField =
  (name: string): Observer =>
  (tor, node) =>
    Reflect.get(Object(getReceivedOpen(tor, node)), name)
const observeCapability =
  (type: string): Observer =>
  ({ session }) =>
    session.getStatus().received?.capabilities.filter((one) => one.type === type)
const observeDialOption =
  (name: string): Observer =>
  (_, { sockets }) =>
    Reflect.get(Object(sockets.dials.at(-1)), name)

const GRACEFUL = { type: 'gracefulRestart', restarting: true, notification: true, restartSeconds: 90 }
const families = [{ family: 'ipv4', preserved: true }]
/** Marks a field whose effect is checked by a separate test. */
const TESTED_SEPARATELY = null
/**
 * Field name, BGPPeer spec, router configuration, observer, expected value, and whether editing the field resets the
 * session.
 */
const PEER_FIELDS: readonly Readonly<{
  name: string
  spec: object
  config: object
  observe: Observer | typeof TESTED_SEPARATELY
  expected: unknown
  effect: 'reset' | 'keep'
}>[] = [
  {
    name: 'myASN',
    spec: { myASN: 64_999 },
    config: { remoteAs: 64_999 },
    observe: observeOpenField('asn'),
    expected: 64_999,
    effect: 'reset',
  },
  {
    name: 'localASN',
    spec: { localASN: 64_998 },
    config: { remoteAs: 64_998 },
    observe: observeOpenField('asn'),
    expected: 64_998,
    effect: 'reset',
  },
  {
    name: 'peerASN',
    spec: { peerASN: 64_777 },
    config: { localAsn: 64_777 },
    observe: ({ session }) => session.getStatus().sent.asn,
    expected: 64_777,
    effect: 'reset',
  },
  {
    name: 'dynamicASN',
    spec: { peerASN: 0, dynamicASN: 'external' },
    config: {},
    observe: ({ log }) => log.at(-1),
    expected: 'up',
    effect: 'reset',
  },
  {
    name: 'holdTime',
    spec: { holdTime: '9s' },
    config: {},
    observe: observeOpenField('holdSeconds'),
    expected: 9,
    effect: 'reset',
  },
  {
    name: 'keepaliveTime',
    spec: { holdTime: '90s', keepaliveTime: '7s' },
    config: {},
    observe: (_, node) => getTorStatus(node)?.session.keepaliveMs,
    expected: 7000,
    effect: 'keep',
  },
  {
    name: 'connectTime',
    spec: { connectTime: '5s' },
    config: {},
    observe: TESTED_SEPARATELY,
    expected: null,
    effect: 'keep',
  },
  {
    name: 'routerID',
    spec: { routerID: '192.0.2.99' },
    config: {},
    observe: observeOpenField('routerId'),
    expected: 0xc0_00_02_63,
    effect: 'reset',
  },
  {
    name: 'sourceAddress',
    spec: { sourceAddress: NODE_IPV4 },
    config: {},
    observe: observeDialOption('from'),
    expected: NODE_IPV4,
    effect: 'reset',
  },
  {
    name: 'password',
    spec: { password: 'secret' },
    config: {},
    observe: TESTED_SEPARATELY,
    expected: null,
    effect: 'reset',
  },
  {
    name: 'ttlSecurityHops',
    spec: { ttlSecurityHops: 1 },
    config: {},
    observe: observeDialOption('minTtl'),
    expected: 255,
    effect: 'reset',
  },
  {
    name: 'vrf',
    spec: { vrf: 'red' },
    config: {},
    observe: observeDialOption('device'),
    expected: 'red',
    effect: 'reset',
  },
  {
    name: 'gracefulRestart',
    spec: { gracefulRestart: { enabled: true, restartTime: '90s' } },
    config: {},
    observe: observeCapability('gracefulRestart'),
    expected: [{ ...GRACEFUL, families }],
    effect: 'reset',
  },
  {
    name: 'enableGracefulRestart',
    spec: { enableGracefulRestart: true },
    config: {},
    observe: observeCapability('gracefulRestart'),
    expected: [{ ...GRACEFUL, restartSeconds: 120, families }],
    effect: 'reset',
  },
  {
    name: 'dualStackAddressFamily',
    spec: { dualStackAddressFamily: true },
    config: {},
    observe: ({ session }) =>
      session.getStatus().received?.capabilities.filter(({ type }) => type === 'multiprotocol').length,
    expected: 2,
    effect: 'reset',
  },
  {
    name: 'nodeSelectors',
    spec: { nodeSelectors: [buildHostnameSelector('iris1')] },
    config: {},
    observe: TESTED_SEPARATELY,
    expected: null,
    effect: 'keep',
  },
  {
    name: 'ebgpMultiHop',
    spec: { ebgpMultiHop: true },
    config: {},
    observe: TESTED_SEPARATELY,
    expected: null,
    effect: 'keep',
  },
  {
    name: 'disableMP',
    spec: { disableMP: true },
    config: {},
    observe: observeCapability('multiprotocol'),
    expected: [{ type: 'multiprotocol', family: 'ipv4' }],
    effect: 'keep',
  },
]

const getTorStatus = (node: PeeringNode) => [...node.peering.stats.peers()].find(({ name }) => name === 'tor')

for (const { name, spec, config, observe, expected, effect } of PEER_FIELDS) {
  if (observe !== TESTED_SEPARATELY) {
    test(`the BGPPeer setting ${name} takes effect on the BGP session`, async () => {
      const { node, tor } = await startConnectedNode(spec, config)
      assert.deepEqual(observe(tor, node), expected)
      await node.stop()
    })
  }

  test(`editing BGPPeer ${name} ${effect === 'reset' ? 'resets the session' : 'keeps the session'}`, async () => {
    const { sim, node, tor } = await startConnectedNode()
    sim.api.apply(buildTorPeer(spec))
    await sim.advance(100)
    const wasReset = tor.log.some((line) => line.startsWith('down: received NOTIFICATION: Cease'))
    assert.deepEqual(
      [wasReset, node.sessionEvents.some((line) => line.startsWith('down'))],
      [effect === 'reset', effect === 'reset'],
    )
    await node.stop()
  })
}

test('editing BGPPeer peerAddress or peerPort sends Cease to the old router and dials the new endpoint', async () => {
  const { sim, node, tor } = await startConnectedNode()
  const other = (await sim.startRouter('10.0.0.3')).getSession(NODE_IPV4)
  sim.api.apply(buildTorPeer({ peerAddress: '10.0.0.3' }))
  await sim.waitUntil(() => other.prefixes.length === 1, 60_000, 'the other router has the route')
  assert.match(tor.log.at(-1) ?? '', /Cease/)
  sim.api.apply(buildTorPeer({ peerAddress: '10.0.0.3', peerPort: 1179 }))
  await sim.advance(100)
  assert.deepEqual(node.sockets.dials.at(-1)?.to, { address: '10.0.0.3', port: 1179 })
  await node.stop()
})

test('a passive BGPPeer is never dialled', async () => {
  const sim = new PeeringSimulation(buildTorPeer({ passive: true }))
  const node = await new PeeringNode(sim, { listen: { address: '::', port: 179 } }).start()
  await sim.advance(10_000)
  assert.deepEqual([node.sockets.dials, node.getPeerState()], [[], 'Active'])
  assert.deepEqual(node.speaker.view.configuration.problems, [])
  await node.stop()
})

test('a passive BGPPeer without --bgp-listen is reported as notListening in its state, warnings and events', async () => {
  const sim = new PeeringSimulation(buildTorPeer({ passive: true }))
  const node = await new PeeringNode(sim).start()
  await sim.advance(10_000)
  assert.deepEqual(
    [node.sockets.dials, node.getPeerState(), node.bgpStatuses.get('default/web')],
    [[], 'notListening', null],
  )
  assert.deepEqual(node.speaker.view.configuration.problems.map(summarizeProblem), [
    'warning BGPPeer/tor spec.passive notListening',
  ])
  const why = 'passive is true, and this speaker has no --bgp-listen, so neither side can open the session'
  assert.deepEqual(node.sessionEvents, [`impossible tor: ${why}`])
  sim.api.apply(buildTorPeer())
  await sim.advance(1000)
  assert.deepEqual([node.sockets.dials.length > 0, node.speaker.view.configuration.problems], [true, []])
  await node.stop()
})

test('BGPPeer password is used as the TCP MD5 key, so a router without it never connects', async () => {
  const sim = new PeeringSimulation(buildTorPeer({ password: 'secret' }))
  const tor = (await sim.startRouter(TOR_ADDRESS)).getSession(NODE_IPV4)
  const node = await new PeeringNode(sim).start()
  await sim.advance(60_000)
  assert.deepEqual([node.sockets.dials[0]?.md5, node.isUp(), tor.log], ['secret', false, []])
  await node.stop()
})

test('only the BGPPeer whose nodeSelectors match the node is dialled', async () => {
  const sim = new PeeringSimulation(
    buildTorPeer({ nodeSelectors: [buildHostnameSelector('iris1')] }),
    buildSpinePeer({ nodeSelectors: [buildHostnameSelector('iris2')] }),
  )
  const tor = (await sim.startRouter(TOR_ADDRESS)).getSession(NODE_IPV4)
  const spine = (await sim.startRouter(SPINE_ADDRESS)).getSession(NODE_IPV4)
  const node = await new PeeringNode(sim).start()
  await sim.waitUntil(() => tor.prefixes.includes(SERVICE_PREFIX), 60_000, 'the selected peer has the route')
  await sim.advance(60_000)
  assert.deepEqual([spine.log, node.getPeerState('spine'), listDialledAddresses(node)], [[], 'none', [TOR_ADDRESS]])
  sim.api.apply(
    buildTorPeer({ nodeSelectors: [buildHostnameSelector('iris2')] }),
    buildSpinePeer({ nodeSelectors: [buildHostnameSelector('iris1')] }),
  )
  await sim.waitUntil(() => spine.prefixes.includes(SERVICE_PREFIX), 60_000, 'the other router has the route')
  assert.match(tor.log.at(-1) ?? '', /^down: received NOTIFICATION: Cease/)
  assert.deepEqual([node.getPeerState('tor'), listDialledAddresses(node)], ['none', [TOR_ADDRESS, SPINE_ADDRESS]])
  await node.stop()
})

/** Returns the distinct addresses that the node has dialled. */
function listDialledAddresses({ sockets }: PeeringNode): string[] {
  return [...new Set(sockets.dials.map(({ to }) => to.address))]
}

test('BGPPeer connectTime sets the retry interval after a refused dial, reduced by up to 25 % jitter', async () => {
  for (const { connectTime, minMs, maxMs } of [
    { connectTime: '20s', minMs: 15_000, maxMs: 20_000 },
    { connectTime: '60s', minMs: 45_000, maxMs: 60_000 },
  ] as const) {
    const gaps = await measureDialGaps({ connectTime }, 5)
    assert.ok(
      gaps.every((gapMs) => gapMs >= minMs && gapMs <= maxMs + STEP_MS),
      `${connectTime}: ${gaps.join(', ')} ms`,
    )
  }
  const [first = 0, second = 0, third = 0] = await measureDialGaps({}, 3)
  assert.ok(
    first <= 1000 + STEP_MS && second > first && third > second,
    `without connectTime: ${first}, ${second}, ${third} ms`,
  )
})

/** Tolerance in milliseconds of the measured dial times. */
const STEP_MS = 50

/** Returns the milliseconds between successive dials to a host that refuses every connection. */
async function measureDialGaps(spec: object, count: number): Promise<number[]> {
  const sim = new PeeringSimulation(buildTorPeer(spec))
  sim.bgp.peers.addHost([TOR_ADDRESS])
  const node = await new PeeringNode(sim).start()
  const times: number[] = []
  while (times.length <= count) {
    await sim.waitUntil(() => node.sockets.dials.length > times.length, 120_000, 'the node dials')
    times.push(sim.clock.monotonicMs())
  }
  await node.stop()
  return times.slice(1).map((atMs, index) => atMs - (times[index] ?? 0))
}

const [SINGLE_HOP, MULTIHOP] = ['eth0', null]
for (const { spec, link, state } of [
  { spec: {}, link: SINGLE_HOP, state: 'Up' },
  { spec: {}, link: MULTIHOP, state: 'Down' },
  { spec: { ebgpMultiHop: true }, link: MULTIHOP, state: 'Up' },
  { spec: { ebgpMultiHop: true }, link: SINGLE_HOP, state: 'Down' },
] as const) {
  const mode = link === MULTIHOP ? 'multihop' : 'single-hop'
  test(`with BGPPeer spec ${JSON.stringify(spec)} and a ${mode} BFD router, BFD is ${state} and BGP is up`, async () => {
    const bfdProfile = 'plain'
    const { sim, node, tor } = await startConnectedNode(
      { bfdProfile, ...spec },
      {},
      { objects: [buildBfdProfile(bfdProfile)] },
    )
    sim.createBfdRouter(TOR_ADDRESS).configure(buildBfdConfig(NODE_IPV4, {}, { local: TOR_ADDRESS, link }))
    await sim.advance(10_000)
    assert.deepEqual([node.listBfdStates(), tor.log], [[state], ['up']])
    await node.stop()
  })
}
