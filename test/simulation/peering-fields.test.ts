// SPDX-License-Identifier: Apache-2.0
/**
 * Tests every field of BGPPeer and BGPAdvertisement end to end, from the object to what the router receives, and which
 * edits of a BGPPeer reset its session.
 *
 * Effects on TCP and BFD are tested elsewhere: `password`, `vrf`, `ttlSecurityHops` and `port` on the wire in
 * test/integration/interop/bgp-sessions-cases.ts and bgp-forwarding-cases.ts; `passwordSecret` in src/model/load-peers.test.ts;
 * `bfdProfile` and `ebgpMultiHop` in peering-bfd.test.ts; `passive` on the listener in bgp-speaker-listener.test.ts;
 * `disableMP`, `dynamicASN` and conversion in src/model/load-peers.test.ts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeObject } from '../../src/lib/kube-object.ts'
import {
  buildBfdProfile,
  buildBgpAdvertisement,
  buildCommunity,
  buildHostnameSelector,
  buildPoolObject,
  summarizeProblem,
} from '../framework/builders/model/kube-objects.ts'
import { buildBfdConfig } from './bfd-fixture.ts'
import type { SimRouterSession } from './bgp-speaker-fixture.ts'
import {
  buildServiceObjects,
  buildSpinePeer,
  buildTorPeer,
  LOCAL_ASN,
  NODE_IPV4,
  NODE_IPV6,
  PeeringNode,
  PeeringSimulation,
  SERVICE_PREFIX,
  SPINE_ADDRESS,
  startConnectedNode,
  TOR_ADDRESS,
} from './peering-fixture.ts'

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
const PEER_FIELDS: readonly (readonly [
  string,
  object,
  object,
  Observer | typeof TESTED_SEPARATELY,
  unknown,
  'reset' | 'keep',
])[] = [
  ['myASN', { myASN: 64_999 }, { remoteAs: 64_999 }, observeOpenField('asn'), 64_999, 'reset'],
  ['localASN', { localASN: 64_998 }, { remoteAs: 64_998 }, observeOpenField('asn'), 64_998, 'reset'],
  [
    'peerASN',
    { peerASN: 64_777 },
    { localAsn: 64_777 },
    ({ session }) => session.getStatus().sent.asn,
    64_777,
    'reset',
  ],
  ['dynamicASN', { peerASN: 0, dynamicASN: 'external' }, {}, ({ log }) => log.at(-1), 'up', 'reset'],
  ['holdTime', { holdTime: '9s' }, {}, observeOpenField('holdSeconds'), 9, 'reset'],
  [
    'keepaliveTime',
    { holdTime: '90s', keepaliveTime: '7s' },
    {},
    (_, node) => getTorStatus(node)?.session.keepaliveMs,
    7000,
    'keep',
  ],
  ['connectTime', { connectTime: '5s' }, {}, TESTED_SEPARATELY, null, 'keep'],
  ['routerID', { routerID: '192.0.2.99' }, {}, observeOpenField('routerId'), 0xc0_00_02_63, 'reset'],
  ['sourceAddress', { sourceAddress: NODE_IPV4 }, {}, observeDialOption('from'), NODE_IPV4, 'reset'],
  ['password', { password: 'secret' }, {}, TESTED_SEPARATELY, null, 'reset'],
  ['ttlSecurityHops', { ttlSecurityHops: 1 }, {}, observeDialOption('minTtl'), 255, 'reset'],
  ['vrf', { vrf: 'red' }, {}, observeDialOption('device'), 'red', 'reset'],
  [
    'gracefulRestart',
    { gracefulRestart: { enabled: true, restartTime: '90s' } },
    {},
    observeCapability('gracefulRestart'),
    [{ ...GRACEFUL, families }],
    'reset',
  ],
  [
    'enableGracefulRestart',
    { enableGracefulRestart: true },
    {},
    observeCapability('gracefulRestart'),
    [{ ...GRACEFUL, restartSeconds: 120, families }],
    'reset',
  ],
  [
    'dualStackAddressFamily',
    { dualStackAddressFamily: true },
    {},
    ({ session }) => session.getStatus().received?.capabilities.filter(({ type }) => type === 'multiprotocol').length,
    2,
    'reset',
  ],
  ['nodeSelectors', { nodeSelectors: [buildHostnameSelector('iris1')] }, {}, TESTED_SEPARATELY, null, 'keep'],
  ['ebgpMultiHop', { ebgpMultiHop: true }, {}, TESTED_SEPARATELY, null, 'keep'],
  [
    'disableMP',
    { disableMP: true },
    {},
    observeCapability('multiprotocol'),
    [{ type: 'multiprotocol', family: 'ipv4' }],
    'keep',
  ],
]

const getTorStatus = (node: PeeringNode) => [...node.peering.stats.peers()].find(({ name }) => name === 'tor')

for (const [name, spec, config, observe, expected, effect] of PEER_FIELDS) {
  if (observe !== TESTED_SEPARATELY) {
    test(`BGPPeer ${name} takes effect on the session`, async () => {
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
  for (const [connectTime, minMs, maxMs] of [
    ['20s', 15_000, 20_000],
    ['60s', 45_000, 60_000],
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
for (const [spec, link, state] of [
  [{}, SINGLE_HOP, 'Up'],
  [{}, MULTIHOP, 'Down'],
  [{ ebgpMultiHop: true }, MULTIHOP, 'Up'],
  [{ ebgpMultiHop: true }, SINGLE_HOP, 'Down'],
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

const IPV6_OBJECTS = [buildPoolObject('v6', ['fd11::/120']), ...buildServiceObjects('six', ['fd11::7'])]
const getRouteAttributes = (tor: SimRouterSession, prefix = SERVICE_PREFIX) => tor.routes.get(prefix)?.attributes
const buildAsPath = (...asns: number[]) => [{ type: 'sequence', asns }]
/**
 * Case name, BGPAdvertisement spec, additional objects, BGPPeer spec, observer, and the value that the router must
 * receive.
 */
const AD_FIELDS: readonly (readonly [
  string,
  object,
  readonly KubeObject[],
  object,
  (tor: SimRouterSession) => unknown,
  unknown,
])[] = [
  ['no fields', {}, [], {}, (tor) => getRouteAttributes(tor), { origin: 'igp', asPath: buildAsPath(LOCAL_ASN) }],
  [
    'communities',
    { communities: ['64500:7', 'large:1:2:3', 'vpn'] },
    [buildCommunity('names', { name: 'vpn', value: '64500:8' })],
    {},
    (tor) => [getRouteAttributes(tor)?.communities, getRouteAttributes(tor)?.largeCommunities],
    [[0xfbf4_0007, 0xfbf4_0008], ['1:2:3']],
  ],
  [
    'localPref for an iBGP peer',
    { localPref: 300 },
    [],
    { peerASN: LOCAL_ASN },
    (tor) => getRouteAttributes(tor)?.localPref,
    300,
  ],
  ['localPref for an eBGP peer', { localPref: 300 }, [], {}, (tor) => getRouteAttributes(tor)?.localPref, undefined],
  ['med', { med: 50 }, [], {}, (tor) => getRouteAttributes(tor)?.med, 50],
  [
    'asPrepend',
    { asPrepend: { count: 2 } },
    [],
    {},
    (tor) => getRouteAttributes(tor)?.asPath,
    buildAsPath(LOCAL_ASN, LOCAL_ASN, LOCAL_ASN),
  ],
  [
    'asPrepend with another AS',
    { asPrepend: { count: 1, asn: 7 } },
    [],
    {},
    (tor) => getRouteAttributes(tor)?.asPath,
    buildAsPath(LOCAL_ASN, 7),
  ],
  ['aggregationLength', { aggregationLength: 24 }, [], {}, ({ prefixes }) => prefixes, ['192.0.2.0/24']],
  [
    'aggregationLengthV6',
    { aggregationLengthV6: 124 },
    IPV6_OBJECTS,
    { dualStackAddressFamily: true },
    ({ prefixes }) => prefixes,
    [SERVICE_PREFIX, 'fd11::/124'],
  ],
  [
    'ipAddressPools',
    { ipAddressPools: ['v6'] },
    IPV6_OBJECTS,
    { dualStackAddressFamily: true },
    ({ prefixes }) => prefixes,
    ['fd11::7/128'],
  ],
  [
    'ipAddressPoolSelectors',
    { ipAddressPoolSelectors: [{ matchLabels: { a: 'b' } }] },
    [buildPoolObject('v4', ['192.0.2.0/24'], {}, { a: 'b' }), ...IPV6_OBJECTS],
    { dualStackAddressFamily: true },
    ({ prefixes }) => prefixes,
    [SERVICE_PREFIX],
  ],
  [
    'nodeSelectors for another node',
    { nodeSelectors: [buildHostnameSelector('iris2')] },
    [],
    {},
    ({ prefixes }) => prefixes,
    [],
  ],
  [
    'nodeSelectors for this node',
    { nodeSelectors: [buildHostnameSelector('iris1')] },
    [],
    {},
    ({ prefixes }) => prefixes,
    [SERVICE_PREFIX],
  ],
  ['peers that names another peer', { peers: ['spine'] }, [], {}, ({ prefixes }) => prefixes, []],
  ['peers that names this peer', { peers: ['tor'] }, [], {}, ({ prefixes }) => prefixes, [SERVICE_PREFIX]],
  ['serviceSelectors', { serviceSelectors: [{ matchLabels: { no: 'such' } }] }, [], {}, ({ prefixes }) => prefixes, []],
]

for (const [name, spec, objects, peer, observe, expected] of AD_FIELDS) {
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
