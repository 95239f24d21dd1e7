// SPDX-License-Identifier: Apache-2.0
/** Tests how a BGPPeer with `dynamicAddress` finds the node's default gateways, and follows their changes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeObject } from '../../src/lib/kube-object.ts'
import type { DefaultNextHop } from '../../src/net/links.ts'
import { buildSessionStates } from '../../src/speaker/status/bgp-session-state-content.ts'
import { buildBfdProfile } from '../framework/builders/model/kube-objects.ts'
import { mustParseIp } from '../framework/builders/must-parse-ip.ts'
import { buildBfdConfig } from '../framework/fake/bfd-fixture.ts'
import {
  buildTorPeer,
  ETH0,
  NODE_IPV4,
  PeeringNode,
  PeeringSimulation,
  SERVICE_PREFIX,
  SPINE_ADDRESS,
  startConnectedNode,
  TOR_ADDRESS,
} from '../framework/fake/peering-fixture.ts'

const GATEWAY = { peerAddress: '', dynamicAddress: 'IPv4DefaultGateway' }
const IPV6_GATEWAY = { dynamicAddress: 'IPv6DefaultGateway' }
/** The time within which a speaker must follow a change of the default route. */
const FOLLOW_MS = 10_000

function via(address: string, fields: Partial<DefaultNextHop> = {}): DefaultNextHop {
  const gateway = mustParseIp(address)
  return { family: gateway.family, link: 'eth0', gateway, metric: 100, ruleSources: null, ...fields }
}

type Setup = Readonly<{ spec?: object; objects?: readonly KubeObject[] }>

/** Starts two routers, and a node with these default routes. */
async function startNode(routes: readonly DefaultNextHop[] | null, { spec = {}, objects = [] }: Setup = {}) {
  const sim = new PeeringSimulation(buildTorPeer({ ...GATEWAY, ...spec }), ...objects)
  const tor = (await sim.startRouter(TOR_ADDRESS)).getSession(NODE_IPV4)
  const spine = (await sim.startRouter(SPINE_ADDRESS)).getSession(NODE_IPV4)

  const node = new PeeringNode(sim)
  node.links.defaultRoutes = routes
  await node.start()
  await sim.advance(1000)

  const changeRoutes = async (changed: typeof routes) => {
    node.links.defaultRoutes = changed
    await sim.advance(FOLLOW_MS)
  }
  return { sim, node, tor, spine, changeRoutes }
}

/** Returns each session of the dynamic BGPPeer as its name and either its address or the reason why it is not dialed. */
function listSessions({ peering }: PeeringNode): string[] {
  const sessions = [...peering.stats.peers()].filter(({ name }) => name.startsWith('tor'))
  return sessions.map(({ name, to, dialBlocker }) => `${name} ${dialBlocker?.message ?? to?.address}`).toSorted()
}

const SELECTION_CASES = [
  {
    name: 'takes the route of its family with the lowest metric',
    routes: [via('fd00::1', { metric: 1 }), via(SPINE_ADDRESS, { metric: 200 }), via(TOR_ADDRESS)],
    expected: ['tor 10.0.0.1'],
  },
  {
    name: 'takes an IPv6 gateway',
    spec: IPV6_GATEWAY,
    routes: [via(TOR_ADDRESS), via('fd00::1')],
    expected: ['tor fd00::1'],
  },
  {
    name: 'ignores the other routing tables',
    routes: [via(SPINE_ADDRESS, { metric: 0, ruleSources: [null] }), via(TOR_ADDRESS)],
    expected: ['tor 10.0.0.1'],
  },
  {
    name: 'takes four next hops at most, and each address once',
    routes: [1, 1, 2, 3, 4, 5].map((host) => via(`10.0.0.${host}`)),
    expected: ['tor 10.0.0.1', 'tor%2 10.0.0.2', 'tor%3 10.0.0.3', 'tor%4 10.0.0.4'],
  },
  {
    name: 'skips a link-local next hop',
    spec: IPV6_GATEWAY,
    routes: [via('fe80::1'), via('fd00::1')],
    expected: ['tor fd00::1'],
  },
  {
    name: 'says that the only gateway is link-local',
    spec: IPV6_GATEWAY,
    routes: [via('fe80::1')],
    expected: ['tor the default gateway fe80::1 is link-local; use interface'],
  },
  {
    name: 'says that the next hop is of the other family',
    routes: [via(TOR_ADDRESS, { gateway: null })],
    expected: ['tor the default route has no IPv4 gateway'],
  },
  {
    name: 'says that another BGPPeer names the gateway',
    objects: [buildTorPeer({}, 'fixed')],
    routes: [via(TOR_ADDRESS)],
    expected: ['tor the default gateway 10.0.0.1 is the peerAddress of BGPPeer fixed'],
  },
  {
    name: 'takes a gateway that another BGPPeer names with another port',
    objects: [buildTorPeer({ peerPort: 1179 }, 'fixed')],
    routes: [via(TOR_ADDRESS)],
    expected: ['tor 10.0.0.1'],
  },
  { name: 'says that there is no default route', routes: [], expected: ['tor the node has no IPv4 default route'] },
  { name: 'says that the routes cannot be read', routes: null, expected: ["tor the node's routes cannot be read"] },
]
for (const { name, routes, expected, ...setup } of SELECTION_CASES) {
  test(`dynamicAddress ${name}`, async () => {
    const { node } = await startNode(routes, setup)

    assert.deepEqual(listSessions(node), expected)
    await node.stop()
  })
}

test('a node without a gateway has a session that is down and no configuration error, until it gets one', async () => {
  const { node, tor, changeRoutes } = await startNode([])

  const [state] = buildSessionStates(node.peering.stats).values()
  assert.deepEqual([state?.peer, state?.bgpStatus], ['IPv4DefaultGateway', 'Idle'])
  assert.equal(node.getPeerState(), 'noDefaultGateway')
  assert.deepEqual(node.sessionEvents, ['failed tor: the node has no IPv4 default route'])
  assert.deepEqual(node.speaker.view.configuration.problems, [])

  await changeRoutes([via(TOR_ADDRESS)])

  assert.deepEqual(tor.prefixes, [SERVICE_PREFIX])
  await node.stop()
})

test('a session with a gateway has the same OPEN and socket options as one with peerAddress', async () => {
  const spec = { password: 'secret', ttlSecurityHops: 1, enableGracefulRestart: true }
  const describe = async (endpoint: object) => {
    const { node } = await startNode([via(TOR_ADDRESS)], { spec: { ...spec, ...endpoint } })
    const plain = await startNode([via(TOR_ADDRESS)], { spec: { enableGracefulRestart: true, ...endpoint } })
    const result = { dial: node.sockets.dials[0], open: plain.tor.session.getStatus().received }
    await Promise.all([node.stop(), plain.node.stop()])
    return result
  }

  const dynamic = await describe({})

  assert.equal(dynamic.dial?.md5, 'secret')
  assert.ok(dynamic.open?.capabilities.some(({ type }) => type === 'gracefulRestart'))
  assert.deepEqual(dynamic, await describe({ peerAddress: TOR_ADDRESS, dynamicAddress: undefined }))
})

test("a node does not dial a gateway that has a session with another of the node's daemons", async () => {
  const { sim, node, changeRoutes } = await startNode([])
  const [local, remote] = [
    { address: NODE_IPV4, port: 40_000 },
    { address: TOR_ADDRESS, port: 179 },
  ]
  sim.listForeignConnections = () => [{ local, remote, deviceIndex: 0, dscp: 48 }]

  await changeRoutes([via(TOR_ADDRESS)])

  assert.deepEqual([node.getPeerState(), node.sockets.dials], ['bgpSessionConflict', []])
  await node.stop()
})

test('a session follows a new gateway although the links change all the time, and its end names the old one', async () => {
  const { sim, node, tor, spine } = await startNode([via(TOR_ADDRESS)])

  node.links.defaultRoutes = [via(SPINE_ADDRESS)]
  for (let elapsedMs = 0; elapsedMs < FOLLOW_MS; elapsedMs += 1000) {
    node.links.replace([ETH0])
    await sim.advance(1000)
  }

  assert.deepEqual([listSessions(node), spine.prefixes], [['tor 10.0.0.2'], [SERVICE_PREFIX]])
  assert.notEqual(tor.log.at(-1), 'up')
  assert.match(node.lines.find((line) => line.includes('sessionDown')) ?? '', /"peer":"10\.0\.0\.1:179"/)
  await node.stop()
})

test('a gateway that remains keeps its session and its name, also through a rename of the BGPPeer', async () => {
  const { sim, node, spine, changeRoutes } = await startNode([via(TOR_ADDRESS), via(SPINE_ADDRESS)])

  await changeRoutes([via(SPINE_ADDRESS)])
  node.links.replace([{ ...ETH0, addresses: [{ address: '10.0.0.99', prefixBits: 24 }, ...ETH0.addresses] }])
  assert.deepEqual(listSessions(node), ['tor%2 10.0.0.2'])

  await changeRoutes([via(SPINE_ADDRESS), via('10.0.0.3')])
  assert.deepEqual(listSessions(node), ['tor 10.0.0.3', 'tor%2 10.0.0.2'])

  const renamed = buildTorPeer(GATEWAY, 'tor-new')
  sim.api.apply({ ...renamed, metadata: { ...renamed.metadata, annotations: { 'metallb.io/replaces': 'tor' } } })
  await sim.advance(FOLLOW_MS)

  assert.deepEqual(listSessions(node), ['tor-new 10.0.0.3', 'tor-new%2 10.0.0.2'])
  assert.deepEqual([spine.log, spine.prefixes], [['up'], [SERVICE_PREFIX]])
  await node.stop()
})

for (const { name, routes } of [
  { name: 'there is no default route', routes: [] },
  { name: 'the routes cannot be read', routes: null },
]) {
  test(`only the established session stays while ${name}`, async () => {
    const { sim, node, tor, changeRoutes } = await startNode([via('10.0.0.3'), via(TOR_ADDRESS)])

    await changeRoutes(routes)
    assert.deepEqual([listSessions(node), tor.log], [['tor%2 10.0.0.1'], ['up']])

    tor.session.stop({ kind: 'drain', text: '' })
    await sim.advance(FOLLOW_MS)
    assert.equal(node.getPeerState(), 'noDefaultGateway')
    await node.stop()
  })
}

test('a change from peerAddress to dynamicAddress keeps the session if the router is the gateway', async () => {
  const { sim, node, tor } = await startConnectedNode()
  node.links.defaultRoutes = [via(TOR_ADDRESS)]

  sim.api.apply(buildTorPeer(GATEWAY))
  await sim.advance(FOLLOW_MS)

  assert.equal(node.peering.stats.configured('tor')?.dynamicAddress, 'IPv4DefaultGateway')
  assert.deepEqual([tor.log, tor.prefixes], [['up'], [SERVICE_PREFIX]])
  await node.stop()
})

test('with strictStart, the session with the old gateway ends although BFD with the new one is down', async () => {
  const setup = { spec: { bfdProfile: 'strict' }, objects: [buildBfdProfile('strict', { strictStart: true })] }
  const { sim, node, tor, changeRoutes } = await startNode([via(TOR_ADDRESS)], setup)
  sim.createBfdRouter(TOR_ADDRESS).configure(buildBfdConfig(NODE_IPV4, {}, { local: TOR_ADDRESS, link: 'eth0' }))
  await sim.waitUntil(() => tor.prefixes.includes(SERVICE_PREFIX), 60_000, 'the router has the route')

  await changeRoutes([via(SPINE_ADDRESS)])

  assert.deepEqual([node.getPeerState(), node.isUp()], ['waitsForBfd', false])
  await node.stop()
})

test('the metrics and the BGPSessionStates show each gateway, also one whose session is down', async () => {
  const { node } = await startNode([via(TOR_ADDRESS), via('10.0.0.3')])

  const metrics = await node.metrics.render()
  const states = [...buildSessionStates(node.peering.stats).values()]

  assert.match(metrics, /^metallb_bgp_session_up\{peer="10\.0\.0\.1:179"\} 1$/m)
  assert.match(metrics, /^metallb_bgp_session_up\{peer="10\.0\.0\.3:179"\} 0$/m)
  assert.deepEqual(
    states.map(({ bgpPeer, peer, bgpStatus }) => `${bgpPeer} ${peer} ${bgpStatus}`),
    ['tor 10.0.0.1 Established', 'tor 10.0.0.3 Active'],
  )
  await node.stop()
})
