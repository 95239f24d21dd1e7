// SPDX-License-Identifier: Apache-2.0
/**
 * Tests a BGP speaker in simulated time while its configuration changes, its peers fail and return, and it restarts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { OpenMessage } from '../../src/bgp/codec/message-types.ts'
import type { BgpPeerConfig } from '../../src/bgp/peer-config.ts'
import {
  BGP_PORT,
  BgpSpeakerSimulation,
  buildPeerConfig,
  buildPeerRoutes,
  getHostPrefix,
  SimBgpNode,
  SimBgpRouter,
  withDialBlocked,
} from '../framework/fake/bgp-speaker-fixture.ts'

const NODE = '10.0.0.1'
const PREFIX_A = '203.0.113.1/32'
const NAMES = ['tor0', 'tor1', 'tor2'] as const
const ADDRESSES = ['10.0.1.1', '10.0.1.2', '10.0.1.3'] as const
const MINUTE_MS = 60_000

type ConfigOverrides = Parameters<typeof buildPeerConfig>[2]
const buildPeerConfigs = (overrides: Partial<Record<(typeof NAMES)[number], ConfigOverrides>> = {}): BgpPeerConfig[] =>
  NAMES.map((name, at) => buildPeerConfig(name, ADDRESSES[at] ?? '', overrides[name]))

/** Starts a node and three routers, and waits until every session is up and has received one route. */
async function startWithThreeRouters(fields: ConfigOverrides = {}) {
  const sim = new BgpSpeakerSimulation()
  const node = new SimBgpNode(sim, NODE)
  const routers = []
  for (const address of ADDRESSES) routers.push(await SimBgpRouter.start(sim, address, [NODE], fields))
  const received = routers.map((router) => router.getSession(NODE))
  node.speaker.set('a', buildPeerRoutes(NAMES, PREFIX_A))
  node.speaker.markPlanned()
  node.speaker.configure(buildPeerConfigs())
  const isUp = () => NAMES.every((name) => node.isUp(name))
  await sim.waitUntil(
    () => isUp() && received.every(({ endsOfRib }) => endsOfRib.length === 1),
    5000,
    'all sessions are up',
  )
  return { sim, node, received, isUp }
}

test('BgpSpeaker sends nothing when the same peer configurations are applied again in any order', async () => {
  const { sim, node, received } = await startWithThreeRouters()
  const before = received.map(({ receivedMessageCount }) => receivedMessageCount)
  node.speaker.configure(structuredClone(buildPeerConfigs()))
  node.speaker.configure(buildPeerConfigs().toReversed())
  await sim.clock.advance(10 * MINUTE_MS)
  assert.deepEqual(
    received.map(({ receivedMessageCount }) => receivedMessageCount),
    before,
  )
  assert.deepEqual(
    NAMES.map((name) => node.listPeerEvents(name)),
    [['up'], ['up'], ['up']],
  )
})

const RESETTING_CHANGES: readonly Readonly<{ field: string; peerConfig: BgpPeerConfig }>[] = [
  { field: 'hold time', peerConfig: buildPeerConfig('tor1', ADDRESSES[1], { holdMs: 30_000 }) },
  { field: 'router ID', peerConfig: buildPeerConfig('tor1', ADDRESSES[1], { routerId: 7 }) },
  { field: 'remote AS', peerConfig: buildPeerConfig('tor1', ADDRESSES[1], { remoteAs: 64_600 }) },
  { field: 'address family list', peerConfig: buildPeerConfig('tor1', ADDRESSES[1], { families: ['ipv4', 'ipv6'] }) },
  { field: 'extended next hop setting', peerConfig: buildPeerConfig('tor1', ADDRESSES[1], { extendedNextHop: true }) },
  {
    field: 'graceful restart setting',
    peerConfig: buildPeerConfig('tor1', ADDRESSES[1], { gracefulRestart: { restartSeconds: 60 } }),
  },
  { field: 'hostname', peerConfig: buildPeerConfig('tor1', ADDRESSES[1], { hostname: 'node1' }) },
  { field: 'source address', peerConfig: buildDialConfig({ from: NODE }) },
  { field: 'device', peerConfig: buildDialConfig({ device: 'vrf1' }) },
  { field: 'minimum TTL', peerConfig: buildDialConfig({ minTtl: 254 }) },
]

function buildDialConfig(fields: object): BgpPeerConfig {
  const dial = { to: { address: ADDRESSES[1], port: BGP_PORT }, ...fields }
  return { ...buildPeerConfig('tor1', ADDRESSES[1]), transport: { dial, dialBlocker: null } }
}

for (const { field, peerConfig } of RESETTING_CHANGES) {
  test(`BgpSpeaker immediately resets only the affected session when a peer's ${field} changes`, async () => {
    const { sim, node, received } = await startWithThreeRouters()
    const before = received.map(({ receivedMessageCount }) => receivedMessageCount)
    node.speaker.configure([...buildPeerConfigs().filter(({ name }) => name !== 'tor1'), peerConfig])
    await sim.waitUntil(
      () => node.isUp('tor1') && received[1]?.routes.size === 1 && received[1].log.length === 3,
      1000,
      'the session is up',
    )
    assert.deepEqual(received[1]?.log, ['up', 'down: received NOTIFICATION: Cease: other configuration change', 'up'])
    assert.deepEqual([received[0]?.receivedMessageCount, received[2]?.receivedMessageCount], [before[0], before[2]])
    assert.deepEqual(node.listPeerEvents('tor1'), ['up', 'down: the peer configuration has changed', 'up'])
    assert.equal(node.sockets.dials.length, 4)
  })
}

test('BgpSpeaker applies changed keepalive and connect intervals without resetting the session', async () => {
  const { sim, node, received } = await startWithThreeRouters()
  node.speaker.configure(buildPeerConfigs({ tor1: { keepaliveMs: 5000, connectMs: 3000 } }))
  const before = received.map(({ session }) => session.getStatus().counters.received.keepalive)
  await sim.clock.advance(10 * MINUTE_MS)
  const after = received.map(({ session }, at) => session.getStatus().counters.received.keepalive - (before[at] ?? 0))
  assert.ok((after[1] ?? 0) >= 119, `${after[1]} KEEPALIVEs in 10 minutes`)
  assert.ok((after[0] ?? 0) < 30, `${after[0]} KEEPALIVEs in 10 minutes`)
  assert.equal(node.getPeerStatus('tor1').session.keepaliveMs, 5000)
  assert.deepEqual(node.listPeerEvents('tor1'), ['up'])
})

test('BgpSpeaker sends Cease only to a removed peer, and reconnects a re-added peer after the old session closes', async () => {
  const { sim, node, received, isUp } = await startWithThreeRouters()
  const before = received.map(({ receivedMessageCount }) => receivedMessageCount)
  const [tor0, tor1, tor2] = buildPeerConfigs()
  assert.ok(tor0 && tor1 && tor2)
  node.speaker.configure([tor0, tor2])
  node.speaker.configure([tor0, tor1, tor2])
  await sim.waitUntil(isUp, 1000, 'all sessions are up')
  assert.deepEqual(received[1]?.log, ['up', 'down: received NOTIFICATION: Cease: peer de-configured', 'up'])
  node.speaker.configure([tor0, tor2])
  await sim.clock.advance(MINUTE_MS)
  assert.deepEqual(
    [...node.speaker.peers()].map(({ name }) => name),
    ['tor0', 'tor2'],
  )
  assert.deepEqual([received[0]?.receivedMessageCount, received[2]?.receivedMessageCount], [before[0], before[2]])
  assert.deepEqual(
    [...node.speaker.listSuppressed('tor1')].map(({ reason }) => reason),
    ['notEstablished'],
  )
})

test('BgpSpeaker dials a peer once, after the old session has closed, when its configuration changes twice', async () => {
  const { sim, node, received } = await startWithThreeRouters()
  sim.network.suspend(ADDRESSES[1])
  received[1]?.process.stop()
  node.speaker.configure(buildPeerConfigs({ tor1: { holdMs: 30_000 } }))
  await sim.clock.advance(100)
  node.speaker.configure(buildPeerConfigs({ tor1: { holdMs: 60_000 } }))
  await sim.clock.advance(1800)
  assert.equal(node.sockets.dials.length, 3, 'the speaker must wait for the old connection to close')
  await sim.clock.advance(200)
  assert.equal(node.sockets.dials.length, 4)
})

test("BgpSpeaker closes the old session and dials the new address when a peer's address changes", async () => {
  const { sim, node, received } = await startWithThreeRouters()
  const moved = await SimBgpRouter.start(sim, '10.0.1.9', [NODE])
  node.speaker.configure([...buildPeerConfigs().slice(0, 2), buildPeerConfig('tor2', '10.0.1.9')])
  await sim.waitUntil(
    () => moved.getSession(NODE).routes.size === 1,
    1000,
    'the router at the new address has the route',
  )
  assert.deepEqual(received[2]?.log, ['up', 'down: received NOTIFICATION: Cease: other configuration change'])
})

test('BgpSpeaker keeps an established session when dialing its peer is blocked, but does not redial', async () => {
  const { sim, node, received } = await startWithThreeRouters()
  const withBlocked = buildPeerConfigs().map((peerConfig) =>
    peerConfig.name === 'tor1' ? withDialBlocked(peerConfig) : peerConfig,
  )
  node.speaker.configure(withBlocked)
  await sim.clock.advance(10 * MINUTE_MS)
  assert.deepEqual([node.isUp('tor1'), node.getPeerStatus('tor1').dialBlocker?.reason], [true, 'waitsForBfd'])
  assert.equal(node.getPeerStatus('tor1').to?.address, ADDRESSES[1])
  received[1]?.session.stop({ kind: 'drain', text: '' })
  received[1]?.session.start()
  await sim.clock.advance(10 * MINUTE_MS)
  assert.deepEqual([node.getPeerStatus('tor1').session.state, node.sockets.dials.length], ['Idle', 3])
  assert.deepEqual(node.listPeerEvents('tor1'), ['up', 'down: received NOTIFICATION: Cease: administrative shutdown'])
  node.speaker.configure(buildPeerConfigs())
  await sim.waitUntil(() => node.isUp('tor1'), 100, 'the peer is dialled immediately')
})

test('BgpSpeaker stops retrying an unreachable peer, without emitting events, when dialing it is blocked', async () => {
  const sim = new BgpSpeakerSimulation()
  const node = new SimBgpNode(sim, NODE)
  const peerConfig = buildPeerConfig('tor0', ADDRESSES[0])
  node.speaker.configure([peerConfig])
  await sim.clock.advance(MINUTE_MS)
  const { length } = node.sockets.dials
  assert.ok(length > 1)
  const received = node.events.length
  node.speaker.configure([withDialBlocked(peerConfig)])
  await sim.clock.advance(10 * MINUTE_MS)
  assert.deepEqual([node.sockets.dials.length, node.events.length], [length, received])
  assert.equal(node.getPeerStatus('tor0').session.state, 'Idle')
})

test('BgpSpeaker lists a peer that cannot be dialled, with the reason', async () => {
  const { sim, node } = await startWithThreeRouters()
  const peerConfig: BgpPeerConfig = {
    ...buildPeerConfig('spine', '10.0.9.9'),
    transport: {
      dial: null,
      dialBlocker: { reason: 'noNeighbor', message: 'nobody on eth1 says that it is a router' },
    },
  }
  node.speaker.configure([...buildPeerConfigs(), peerConfig])
  await sim.clock.advance(MINUTE_MS)
  const { to, dialBlocker, session } = node.getPeerStatus('spine')
  assert.deepEqual([to, dialBlocker?.reason, session.state], [null, 'noNeighbor', 'Idle'])
  assert.equal(node.sockets.dials.length, 3)
})

test('BgpSpeaker sends Cease 6/10 (RFC 9384) and redials only the affected peer when BFD goes down', async () => {
  const { sim, node, received } = await startWithThreeRouters()
  const before = received.map(({ receivedMessageCount }) => receivedMessageCount)
  node.speaker.peerDown('tor1', 'BFD says that the peer is down')
  node.speaker.peerDown('nobody', 'BFD')
  await sim.waitUntil(() => received[1]?.log.length === 3, 1000, 'the session is re-established')
  assert.deepEqual(received[1]?.log, ['up', 'down: received NOTIFICATION: Cease: BFD down', 'up'])
  assert.deepEqual(node.listPeerEvents('tor1').slice(0, 2), ['up', 'down: BFD says that the peer is down'])
  assert.deepEqual([received[0]?.receivedMessageCount, received[2]?.receivedMessageCount], [before[0], before[2]])
})

test('BgpSpeaker skips the connect retry delay when BFD comes up', async () => {
  const sim = new BgpSpeakerSimulation()
  const node = new SimBgpNode(sim, NODE)
  node.speaker.configure([buildPeerConfig('tor0', ADDRESSES[0], { connectMs: 3_600_000 })])
  // The connection is refused, and the next attempt is not due for an hour.
  const host = sim.peers.addHost([ADDRESSES[0]])
  await sim.waitUntil(() => node.listPeerEvents('tor0').length === 1, MINUTE_MS, 'the connection is refused')
  sim.network.kill(ADDRESSES[0])
  assert.equal(host.dials.length, 0)
  await SimBgpRouter.start(sim, ADDRESSES[0], [NODE])
  await sim.clock.advance(MINUTE_MS)
  assert.equal(node.sockets.dials.length, 1)
  node.speaker.peerUp('tor0')
  node.speaker.peerUp('nobody')
  await sim.waitUntil(() => node.isUp('tor0'), 100, 'the session is up')
})

test('BgpSpeaker sets the R bit only on the first session after a graceful restart (RFC 4724) and resends all routes', async () => {
  const graceful = { gracefulRestart: { restartSeconds: 120 } }
  const sim = new BgpSpeakerSimulation()
  const first = new SimBgpNode(sim, NODE)
  const received = (await SimBgpRouter.start(sim, ADDRESSES[0], [NODE], graceful)).getSession(NODE)
  const peerConfig = buildPeerConfig('tor0', ADDRESSES[0], graceful)
  first.speaker.set('a', buildPeerRoutes(['tor0'], PREFIX_A))
  first.speaker.markPlanned()
  first.speaker.configure([peerConfig])
  await sim.waitUntil(() => received.endsOfRib.length === 1, 5000, 'the router has received End-of-RIB')
  assert.deepEqual(getRestartFlags(received.session.getStatus().received), { restarting: false, notification: true })
  const closing = first.speaker.close(() => ({ kind: 'restart', text: '' }))
  await sim.clock.advance(2000)
  await closing
  assert.deepEqual(
    [received.log.at(-1), received.session.getStatus().stale],
    ['down: the peer has closed the connection', ['ipv4']],
  )
  first.process.kill()
  sim.network.kill(NODE)

  const second = new SimBgpNode(sim, NODE, { restarting: true })
  second.speaker.configure([peerConfig])
  second.speaker.set('a', buildPeerRoutes(['tor0'], PREFIX_A))
  await sim.waitUntil(
    () => received.log.length === 3 && received.routes.size === 1,
    5000,
    'the router has received the route again',
  )
  assert.deepEqual(getRestartFlags(received.session.getStatus().received), { restarting: true, notification: true })
  await sim.clock.advance(100)
  assert.deepEqual([received.endsOfRib, received.session.getStatus().stale], [[], ['ipv4']])
  second.speaker.markPlanned()
  await sim.clock.advance(100)
  assert.deepEqual([received.endsOfRib, received.session.getStatus().stale], [['ipv4'], []])

  // A second session of the same process must not be flagged as a restart.
  second.speaker.configure([buildPeerConfig('tor0', ADDRESSES[0], { ...graceful, hostname: 'node1' })])
  await sim.waitUntil(() => received.log.length === 5, 1000, 'the session is up again')
  assert.deepEqual(getRestartFlags(received.session.getStatus().received), { restarting: false, notification: true })
})

test('BgpSpeaker does not set the R bit on a session opened after the restart time has passed', async () => {
  const graceful = { gracefulRestart: { restartSeconds: 120 } }
  const sim = new BgpSpeakerSimulation()
  const node = new SimBgpNode(sim, NODE, { restarting: true })
  const routers = [await SimBgpRouter.start(sim, ADDRESSES[0], [NODE], graceful)]
  routers.push(await SimBgpRouter.start(sim, ADDRESSES[1], [NODE], graceful))
  await sim.clock.advance(119_000)
  node.speaker.configure([buildPeerConfig('tor0', ADDRESSES[0], graceful)])
  await sim.clock.advance(1000)
  node.speaker.configure(['tor0', 'tor1'].map((name, at) => buildPeerConfig(name, ADDRESSES[at] ?? '', graceful)))
  await sim.waitUntil(() => node.isUp('tor0') && node.isUp('tor1'), 1000, 'both sessions are up')
  const restartFlags = routers.map(
    (router) => getRestartFlags(router.getSession(NODE).session.getStatus().received)?.restarting,
  )
  assert.deepEqual(restartFlags, [true, false])
})

function getRestartFlags(open: OpenMessage | null): { restarting: boolean; notification: boolean } | null {
  const found = open?.capabilities.find((one) => one.type === 'gracefulRestart')
  return found === undefined ? null : { restarting: found.restarting, notification: found.notification }
}

test('a BGP peer that stops reading does not delay other peers, and its send buffer stays bounded', async () => {
  const { sim, node, received } = await startWithThreeRouters()
  const [slow] = received
  assert.ok(slow)

  sim.network.suspend(ADDRESSES[0])
  slow.process.stop()

  let maxWaitingBytes = 0
  const started = sim.clock.monotonicMs()
  for (let round = 1; round <= 9; round++) {
    // Each route has distinct attributes, so that each needs a separate UPDATE.
    for (let n = 0; n < 1000; n++) {
      node.speaker.set(
        `many/${n}`,
        buildPeerRoutes(NAMES, getHostPrefix(n), { largeCommunities: [`64500:${round}:${n}`] }),
      )
    }

    const isDelivered = () =>
      received
        .slice(1)
        .every(
          ({ routes }) => routes.get(getHostPrefix(999))?.attributes.largeCommunities?.[0] === `64500:${round}:999`,
        )
    await sim.waitUntil(isDelivered, 1000, `round ${round} reaches the peers that read`)

    const { session, routes } = node.getPeerStatus('tor0')
    maxWaitingBytes = Math.max(maxWaitingBytes, session.waitingBytes)
    assert.ok(routes.pending <= 1001, `${routes.pending} pending prefixes`)
  }

  assert.ok(maxWaitingBytes > 32_768 && maxWaitingBytes < 140_000, `${maxWaitingBytes} bytes`)
  assert.ok(sim.clock.monotonicMs() - started < 60_000, "the test must finish before the slow peer's session times out")

  sim.network.resume(ADDRESSES[0])
  slow.process.continue()
  const isLatest = () => slow.routes.get(getHostPrefix(999))?.attributes.largeCommunities?.[0] === '64500:9:999'
  await sim.waitUntil(isLatest, 30_000, 'the slow peer catches up')
  await node.speaker.waitForFlush()
  assert.deepEqual([slow.log, slow.routes.size], [['up'], 1001])
})
