// SPDX-License-Identifier: Apache-2.0
/**
 * Tests BFD between two routers on a simulated network: session establishment, failure detection, profile changes,
 * passive mode, shared sessions and shutdown.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeControlPacket } from '../../src/bfd/codec.ts'
import type { BfdSessionConfig } from '../../src/bfd/session-manager.ts'
import type { FastPathId } from '../../src/net/bfd-fast-path.ts'
import {
  ADDRESS_A,
  ADDRESS_B,
  buildBfdConfig,
  createBfdSimulation,
  killRouter,
  SimBfdRouter,
  startBfdPair,
} from '../framework/fake/bfd-fixture.ts'

const DETECTION_EXPIRED = 'down peer: BFD: no packet received for 300 ms (Control Detection Time Expired)'

test('two BFD routers come Up, negotiate intervals with a Poll Sequence, and then send identical packets', async () => {
  const { clock, network } = createBfdSimulation()
  const [a, b] = [new SimBfdRouter({ clock, network }, ADDRESS_A), new SimBfdRouter({ clock, network }, ADDRESS_B)]

  a.configure(buildBfdConfig(ADDRESS_B, { transmitMs: 50, receiveMs: 60, detectMult: 5 }))
  await clock.advance(5000)
  assert.deepEqual([a.isUp, b.isUp, a.view.state], [false, null, 'Down'])

  b.configure(buildBfdConfig(ADDRESS_A))
  await clock.advance(20)
  assert.deepEqual([a.isUp, b.isUp, a.reports, b.reports], [true, true, ['up peer'], ['up peer']])
  assert.deepEqual(
    [a, b].map(({ view }) => [view.intervalMs, view.detectMs]),
    [
      [100, 300],
      [100, 500],
    ],
  )
  assert.deepEqual(a.view.remoteTimers, { transmitMs: 100, receiveMs: 100, detectMult: 3, echoMs: 0 })
  assert.equal(a.view.remoteDiscriminator, b.view.localDiscriminator)

  const sentCount = a.sent.length
  await clock.advance(10_000)
  const laterPackets = a.sent.slice(sentCount)
  assert.ok(laterPackets.length >= 100 && laterPackets.length <= 134, `${laterPackets.length} packets in 10 s`)
  assert.ok(laterPackets.every(({ packet }) => !packet.poll && packet.desiredMinTxUs === 50_000))
  assert.equal(new Set(laterPackets.map(({ datagram }) => Buffer.from(datagram).toString('hex'))).size, 1)
})

test('a BFD session that is not Up advertises and uses a transmit interval of 1 s', async () => {
  const { clock, network } = createBfdSimulation()
  const a = new SimBfdRouter({ clock, network }, ADDRESS_A)
  a.configure(buildBfdConfig(ADDRESS_B, { transmitMs: 10 }))
  await clock.advance(20_000)
  assert.ok(a.sent.length >= 20 && a.sent.length <= 28, `${a.sent.length} packets in 20 s`)
  assert.ok(a.sent.every(({ packet }) => packet.desiredMinTxUs === 1_000_000 && packet.yourId === 0))
})

test('BFD reports a dead peer once, within the detection time', async () => {
  const { clock, network, a, b } = await startBfdPair()
  killRouter({ clock, network }, b)
  const sinceMs = clock.monotonicMs()
  assert.ok(await clock.runUntil(() => a.isUp === false, 1000))
  const tookMs = clock.monotonicMs() - sinceMs
  assert.ok(tookMs > 195 && tookMs <= 301, `${tookMs} ms`)
  await clock.advance(30_000)
  assert.deepEqual([a.reports, a.peerIndependentFlags], [['up peer', DETECTION_EXPIRED], [false]])
  const { state, diag, remoteDiscriminator, detectMs, upEvents, downEvents, lastDown, sinceMs: stateSinceMs } = a.view
  assert.deepEqual(
    [state, diag, remoteDiscriminator, detectMs, upEvents, downEvents],
    ['Down', 'timeExpired', 0, 0, 1, 1],
  )
  assert.deepEqual(lastDown, { reason: DETECTION_EXPIRED.slice('down peer: BFD: '.length), atMs: stateSinceMs })
})

test('one-way packet loss takes both BFD sides Down within two detection times, and both recover', async () => {
  const { clock, network, a, b } = await startBfdPair()
  network.setLoss(ADDRESS_B, ADDRESS_A, 1)
  assert.ok(await clock.runUntil(() => a.isUp === false, 301))
  assert.ok(await clock.runUntil(() => b.isUp === false, 300))
  await clock.advance(2500)
  for (const { reports } of [a, b]) assert.deepEqual(reports, ['up peer', DETECTION_EXPIRED])
  assert.deepEqual([b.view.state, b.view.remoteDiag], ['Init', 'timeExpired'])
  network.setLoss(ADDRESS_B, ADDRESS_A, 0)
  await clock.advance(1100)
  assert.deepEqual([a.isUp, b.isUp, a.view.upEvents], [true, true, 2])
})

test('BFD detects a partition on both sides and recovers when it heals', async () => {
  const { clock, network, a, b } = await startBfdPair()
  network.partition([ADDRESS_A], [ADDRESS_B])
  await clock.advance(305)
  assert.deepEqual(
    [a.reports, b.reports],
    [
      ['up peer', DETECTION_EXPIRED],
      ['up peer', DETECTION_EXPIRED],
    ],
  )
  network.heal()
  await clock.advance(1100)
  assert.deepEqual([a.isUp, b.isUp], [true, true])
})

test('BFD stays Up through occasional packet loss', async () => {
  const { clock, network, a, b } = await startBfdPair()
  for (let times = 0; times < 20; times++) {
    network.partition([ADDRESS_A], [ADDRESS_B])
    await clock.advance(74)
    network.heal()
    await clock.advance(226)
  }
  assert.deepEqual([a.reports, b.reports], [['up peer'], ['up peer']])
})

test('BFD stays Up while a Poll Sequence negotiates a slower profile and then the original one', async () => {
  const { clock, a, b } = await startBfdPair()
  const [localId, sentCount] = [a.view.localDiscriminator, b.sent.length]
  a.configure(buildBfdConfig(ADDRESS_B, { transmitMs: 300, receiveMs: 400, detectMult: 5 }, { profile: 'slow' }))
  await clock.advance(1000)
  assert.deepEqual([a.view.intervalMs, a.view.detectMs, b.view.intervalMs, b.view.detectMs], [300, 1200, 400, 1500])
  assert.equal(b.sent.slice(sentCount).filter(({ packet }) => packet.final).length >= 1, true)
  a.configure(buildBfdConfig(ADDRESS_B))
  await clock.advance(1000)
  assert.deepEqual([a.view.intervalMs, a.view.detectMs, b.view.intervalMs, b.view.detectMs], [100, 300, 100, 300])
  await clock.advance(10_000)
  assert.deepEqual([a.reports, b.reports, a.view.localDiscriminator], [['up peer'], ['up peer'], localId])
})

test('BFD keeps the old transmit interval and detection time until the Poll Sequence completes', async () => {
  const { clock, network, a } = await startBfdPair()
  network.setLoss(ADDRESS_A, ADDRESS_B, 1)
  a.configure(buildBfdConfig(ADDRESS_B, { transmitMs: 200, receiveMs: 50 }))
  await clock.advance(50)
  assert.deepEqual([a.isUp, a.view.intervalMs, a.view.detectMs], [true, 100, 300])
  network.setLoss(ADDRESS_A, ADDRESS_B, 0)
  await clock.advance(150)
  assert.deepEqual([a.isUp, a.view.intervalMs, a.view.detectMs], [true, 200, 300])
})

test('reapplying the same BFD configuration sends no packets and keeps the session Up', async () => {
  const { a } = await startBfdPair()
  const sentCount = a.sent.length
  for (let times = 0; times < 3; times++) a.configure(buildBfdConfig(ADDRESS_B))
  assert.deepEqual([a.sent.length, a.isUp], [sentCount, true])
})

test('a passive BFD router sends nothing until it receives a packet, so two passive routers stay Down', async () => {
  const { clock, network } = createBfdSimulation()
  const [a, b] = [new SimBfdRouter({ clock, network }, ADDRESS_A), new SimBfdRouter({ clock, network }, ADDRESS_B)]
  a.configure(buildBfdConfig(ADDRESS_B, { passive: true }))
  b.configure(buildBfdConfig(ADDRESS_A, { passive: true }))
  await clock.advance(60_000)
  assert.deepEqual([a.sent, b.sent, a.view.state, b.view.state], [[], [], 'Down', 'Down'])
  b.configure(buildBfdConfig(ADDRESS_A))
  await clock.advance(50)
  assert.deepEqual([a.isUp, b.isUp], [true, true])
  killRouter({ clock, network }, b)
  await clock.advance(400)
  const sentCount = a.sent.length
  await clock.advance(60_000)
  assert.deepEqual(
    [a.isUp, a.sent.length],
    [false, sentCount],
    'a passive router must stop sending after the peer times out',
  )
})

test('BFD reports no failure to BGP when the peer signals AdminDown, even if it then stops sending', async () => {
  for (const end of ['close', 'no need'] as const) {
    const { clock, network, a, b } = await startBfdPair()
    if (end === 'close') b.sessions.close()
    else b.configure()
    await clock.advance(20)
    assert.deepEqual([a.isUp, a.view.remoteState, a.view.remoteDiag, b.isUp], [false, 'AdminDown', 'adminDown', null])
    await clock.advance(5000)
    killRouter({ clock, network }, b)
    await clock.advance(5000)
    assert.deepEqual([a.reports, b.reports], [['up peer'], ['up peer']], end)
    assert.match(a.view.lastDown?.reason ?? '', /has disabled BFD/)
    assert.equal(a.view.downEvents, 1)
  }
})

test('a removed BFD session sends a few AdminDown packets at the slow rate and then stops', async () => {
  const { clock, b } = await startBfdPair()
  const sentCount = b.sent.length
  b.configure()
  await clock.advance(10_000)
  const adminDownPackets = b.sent.slice(sentCount)
  assert.ok(
    adminDownPackets.length >= 3 && adminDownPackets.length <= 4,
    `${adminDownPackets.length} AdminDown packets`,
  )
  assert.ok(adminDownPackets.every(({ packet }) => packet.state === 'AdminDown' && packet.diag === 'adminDown'))
  assert.deepEqual([b.reports, [...b.sessions.listStatuses()]], [['up peer'], []])
})

test('closing the BFD session manager sends three AdminDown packets immediately', async () => {
  const { clock, b } = await startBfdPair()
  const sentCount = b.sent.length
  b.sessions.close()
  b.sessions.close()
  b.configure(buildBfdConfig(ADDRESS_A))
  await clock.advance(5000)
  assert.deepEqual(
    b.sent.slice(sentCount).map(({ packet }) => packet.state),
    ['AdminDown', 'AdminDown', 'AdminDown'],
  )
  assert.deepEqual([b.isUp, [...b.sessions.listStatuses()]], [null, []])
})

test('re-adding a BFD session while it still sends AdminDown creates a new session', async () => {
  const { clock, a, b } = await startBfdPair()
  const earlier = b.view.localDiscriminator
  b.configure()
  await clock.advance(100)
  b.configure(buildBfdConfig(ADDRESS_A))
  await clock.advance(5000)
  assert.deepEqual([a.isUp, b.isUp, a.reports, b.reports], [true, true, ['up peer', 'up peer'], ['up peer', 'up peer']])
  assert.notEqual(b.view.localDiscriminator, earlier)
})

test('BFD reports no path failure when the peer restarts within the detection time', async () => {
  const { clock, network, a, b } = await startBfdPair()
  killRouter({ clock, network }, b)
  const restarted = new SimBfdRouter({ clock, network }, ADDRESS_B)
  restarted.configure(buildBfdConfig(ADDRESS_A))
  await clock.advance(10_000)
  assert.deepEqual([a.reports, restarted.reports], [['up peer', 'up peer'], ['up peer']])
  assert.equal(a.view.remoteDiscriminator, restarted.view.localDiscriminator)
  assert.deepEqual([a.view.upEvents, a.view.downEvents], [2, 1])
})

test('BFD reports no path failure when the restarted peer answers the first Down at once', async (t) => {
  const { clock, network, a, b } = await startBfdPair()

  // The native thread can count the peer's answer before the main thread has finished handling the timeout.
  const readCounters = a.fastPath.sessionCounters.bind(a.fastPath)
  t.mock.method(a.fastPath, 'sessionCounters', (id: FastPathId) => {
    const counters = readCounters(id)
    const isAnswered = a.sent.at(-1)?.packet.state === 'Down'
    return isAnswered ? { ...counters, controlIn: counters.controlIn + 1 } : counters
  })

  killRouter({ clock, network }, b)
  new SimBfdRouter({ clock, network }, ADDRESS_B).configure(buildBfdConfig(ADDRESS_A))
  await clock.advance(10_000)

  assert.deepEqual([a.reports, a.view.downEvents], [['up peer', 'up peer'], 1])
})

test('BFD treats an unprompted Down from the peer followed by a new session, as FRR does, as a peer restart', async () => {
  const { clock, network, a, b } = await startBfdPair()
  const up = b.sent.at(-1)?.packet
  assert.ok(up)
  b.forge(ADDRESS_A, encodeControlPacket({ ...up, state: 'Down', diag: 'neighborDown' }))
  killRouter({ clock, network }, b)
  assert.ok(await clock.runUntil(() => a.isUp === false, 20))
  const restarted = new SimBfdRouter({ clock, network }, ADDRESS_B)
  restarted.configure(buildBfdConfig(ADDRESS_A))
  await clock.advance(10_000)
  assert.deepEqual([a.reports, restarted.reports, a.view.downEvents], [['up peer', 'up peer'], ['up peer'], 1])
})

test('BFD reports the peer down 3 s after it signals Down without starting a new session', async () => {
  const { clock, network, a, b } = await startBfdPair()
  const up = b.sent.at(-1)?.packet
  assert.ok(up)
  b.forge(ADDRESS_A, encodeControlPacket({ ...up, state: 'Down', diag: 'neighborDown' }))
  killRouter({ clock, network }, b)
  await clock.advance(2900)
  assert.deepEqual(a.reports, ['up peer'])
  await clock.advance(200)
  const signaledDown = 'down peer: BFD: the peer signaled Down (Neighbor Signaled Session Down)'
  assert.deepEqual(a.reports, ['up peer', signaledDown])
})

test('BFD reports a restarted peer down if its new session is not Up within 3 s', async () => {
  const { clock, network, a, b } = await startBfdPair()
  killRouter({ clock, network }, b)
  const restarted = new SimBfdRouter({ clock, network }, ADDRESS_B)
  restarted.configure(buildBfdConfig(ADDRESS_A))
  assert.ok(await clock.runUntil(() => a.isUp === false, 1500))
  killRouter({ clock, network }, restarted)
  await clock.advance(2900)
  assert.deepEqual(a.reports, ['up peer'])
  await clock.advance(200)
  assert.deepEqual(a.reports, ['up peer', DETECTION_EXPIRED])
})

/** Starts a BFD pair whose peer restarts and then stops sending, so that the failure report is still pending. */
async function startWithRestartingPeer() {
  const sim = await startBfdPair()
  const { clock, network, a, b } = sim
  killRouter({ clock, network }, b)
  const restarted = new SimBfdRouter({ clock, network }, ADDRESS_B)
  restarted.configure(buildBfdConfig(ADDRESS_A))
  assert.ok(await clock.runUntil(() => a.isUp === false, 1500))
  killRouter({ clock, network }, restarted)
  await clock.advance(1000)
  assert.deepEqual(a.reports, ['up peer'])
  return sim
}

test('BFD still reports a restarted peer down if the session changes to multihop during the grace period', async () => {
  const { clock, a } = await startWithRestartingPeer()
  a.configure(buildBfdConfig(ADDRESS_B, {}, { link: null }))
  await clock.advance(10_000)
  assert.deepEqual(a.reports, ['up peer', DETECTION_EXPIRED])
})

test('BFD does not report a restarted peer down if it comes Up over multihop within 3 s', async () => {
  const { clock, network, a } = await startWithRestartingPeer()
  a.configure(buildBfdConfig(ADDRESS_B, {}, { link: null }))
  const restarted = new SimBfdRouter({ clock, network }, ADDRESS_B)
  restarted.configure(buildBfdConfig(ADDRESS_A, {}, { link: null }))
  await clock.advance(10_000)
  assert.deepEqual(a.reports, ['up peer', 'up peer'])
})

test("BFD cancels the pending down report of a restarted peer when the peer's address changes", async () => {
  const { clock, a } = await startWithRestartingPeer()
  a.configure(buildBfdConfig('192.0.2.3', {}, { local: ADDRESS_A }))
  await clock.advance(10_000)
  assert.deepEqual(a.reports, ['up peer'])
})

test('BFD cancels the pending down report of a restarted peer when its session is removed, even if it is re-added', async () => {
  const { clock, a } = await startWithRestartingPeer()
  a.configure()
  a.configure(buildBfdConfig(ADDRESS_B))
  await clock.advance(10_000)
  assert.deepEqual(a.reports, ['up peer'])
})

test('peers with the same endpoint share one BFD session, which uses the first profile by name and notifies all', async () => {
  const { clock, network } = createBfdSimulation()
  const [a, b] = [new SimBfdRouter({ clock, network }, ADDRESS_A), new SimBfdRouter({ clock, network }, ADDRESS_B)]
  const second = buildBfdConfig(ADDRESS_B, { transmitMs: 700 }, { name: 'second', profile: 'slow' })
  a.configure(second, buildBfdConfig(ADDRESS_B, {}, { name: 'first' }))
  b.configure(buildBfdConfig(ADDRESS_A))
  await clock.advance(50)
  assert.deepEqual([a.reports, a.view.names, a.view.profile], [['up first second'], ['first', 'second'], 'fast'])
  assert.deepEqual([a.sessions.isUp('first'), a.sessions.isUp('second'), a.sessions.isUp('third')], [true, true, null])
  a.configure(second)
  await clock.advance(2000)
  assert.deepEqual([a.view.names, a.view.profile, a.view.intervalMs, a.isUp], [['second'], 'slow', 700, null])
  killRouter({ clock, network }, b)
  await clock.advance(500)
  assert.deepEqual(
    [a.reports, b.reports],
    [['up first second', DETECTION_EXPIRED.replace('peer', 'second')], ['up peer']],
  )
})

for (const { hops, minTtl, isUp } of [
  { hops: 0, minTtl: 254, isUp: true },
  { hops: 1, minTtl: 254, isUp: true },
  { hops: 2, minTtl: 254, isUp: false },
  { hops: 2, minTtl: 253, isUp: true },
  { hops: 200, minTtl: 55, isUp: true },
  { hops: 201, minTtl: 55, isUp: false },
] as const) {
  test(`multihop BFD uses port 4784 and enforces the profile's minimum TTL: ${hops} hops, minimum TTL ${minTtl}`, async () => {
    const { a, b } = await startMultihopPair(hops, minTtl)
    assert.deepEqual([a.isUp, b.isUp], [isUp, isUp], `${hops} hops, minimum TTL ${minTtl}`)
    assert.ok(a.sent.length > 0 && a.sent.every(({ to }) => to.port === 4784))
  })
}

async function startMultihopPair(
  hops: number,
  minTtl: number,
): Promise<Readonly<{ a: SimBfdRouter; b: SimBfdRouter }>> {
  const sim = createBfdSimulation()
  const [a, b] = [new SimBfdRouter(sim, ADDRESS_A), new SimBfdRouter(sim, ADDRESS_B)]
  for (const router of [a, b]) router.hops = hops
  a.configure(buildBfdConfig(ADDRESS_B, { minTtl }, { link: null }))
  b.configure(buildBfdConfig(ADDRESS_A, { minTtl }, { link: null }))
  await sim.clock.advance(500)
  return { a, b }
}

test('single-hop BFD drops packets that have crossed a router', async () => {
  const sim = createBfdSimulation()
  const [a, b] = [new SimBfdRouter(sim, ADDRESS_A), new SimBfdRouter(sim, ADDRESS_B)]
  a.hops = 1
  a.configure(buildBfdConfig(ADDRESS_B))
  b.configure(buildBfdConfig(ADDRESS_A))
  await sim.clock.advance(5000)
  assert.deepEqual([a.isUp, b.isUp], [false, false])
  assert.ok((b.sessions.getDropCounts()['ttl'] ?? 0) >= 5)
})

test('changing the minimum TTL of a multihop BFD session takes effect without resetting it', async () => {
  const { clock, a, b } = await startBfdPair(
    buildBfdConfig(ADDRESS_B, {}, { link: null }),
    buildBfdConfig(ADDRESS_A, {}, { link: null }),
  )
  b.hops = 3
  await clock.advance(50)
  a.configure(buildBfdConfig(ADDRESS_B, { minTtl: 250 }, { link: null }))
  await clock.advance(10_000)
  assert.deepEqual([a.isUp, a.reports, b.reports], [true, ['up peer'], ['up peer']])
  a.configure(buildBfdConfig(ADDRESS_B, { minTtl: 254 }, { link: null }))
  await clock.advance(400)
  assert.deepEqual([a.isUp, a.reports.length], [false, 2])
})

/** Builds one single-hop and one multihop BFD session configuration for the same peer. */
function buildSingleAndMultihopConfigs(
  to: string,
  local = to === ADDRESS_A ? ADDRESS_B : ADDRESS_A,
  suffix = '',
): BfdSessionConfig[] {
  return [
    buildBfdConfig(to, {}, { name: `near${suffix}`, local }),
    buildBfdConfig(to, {}, { name: `far${suffix}`, local, link: null }),
  ]
}

test('single-hop and multihop BFD sessions for IPv4 and IPv6 run independently', async () => {
  const { clock, network } = createBfdSimulation()
  const [a6, b6] = ['2001:db8::1', '2001:db8::2']
  const [a, b] = [
    new SimBfdRouter({ clock, network }, ADDRESS_A, [a6]),
    new SimBfdRouter({ clock, network }, ADDRESS_B, [b6]),
  ]

  a.configure(...buildSingleAndMultihopConfigs(ADDRESS_B), ...buildSingleAndMultihopConfigs(b6, a6, '6'))
  b.configure(...buildSingleAndMultihopConfigs(ADDRESS_A), ...buildSingleAndMultihopConfigs(a6, b6, '6'))
  await clock.advance(200)
  assert.deepEqual(
    [a, b].map(({ sessions }) => [...sessions.listStatuses()].map(({ state }) => state)),
    [
      ['Up', 'Up', 'Up', 'Up'],
      ['Up', 'Up', 'Up', 'Up'],
    ],
  )

  a.configure(buildBfdConfig(ADDRESS_B, {}, { name: 'far', link: null }))
  await clock.advance(5000)
  assert.deepEqual(
    [...b.sessions.listStatuses()].filter(({ state }) => state === 'Up').map(({ names }) => names),
    [['far']],
  )
})

test("BFD reports the peer's Control Plane Independent bit with a session failure", async () => {
  const { clock, network, a, b } = await startBfdPair()
  const up = b.sent.at(-1)?.packet
  assert.ok(up)
  b.forge(ADDRESS_A, encodeControlPacket({ ...up, controlPlaneIndependent: true }))
  await clock.advance(5)
  assert.equal(a.view.remoteControlPlaneIndependent, true)
  killRouter({ clock, network }, b)
  await clock.advance(500)
  assert.deepEqual(a.peerIndependentFlags, [true])
})

test('BFD only replies to polls while the peer is in Demand mode, and still detects its failure', async () => {
  const { clock, network, a, b } = await startBfdPair()
  const up = b.sent.at(-1)?.packet
  assert.ok(up)
  b.clock.stop()
  const sentCount = a.sent.length
  for (let times = 0; times < 20; times++) {
    b.forge(ADDRESS_A, encodeControlPacket({ ...up, demand: true, poll: times === 10 }))
    await clock.advance(100)
  }
  const laterPackets = a.sent.slice(sentCount)
  assert.deepEqual([a.isUp, a.view.remoteDemand, a.view.intervalMs], [true, true, 0])
  assert.ok(
    laterPackets.length <= 3 && laterPackets.filter(({ packet }) => packet.final).length === 1,
    `${laterPackets.length} packets`,
  )
  assert.ok(laterPackets.every(({ packet }) => !packet.demand))
  killRouter({ clock, network }, b)
  await clock.advance(400)
  assert.deepEqual(a.reports, ['up peer', DETECTION_EXPIRED])
})

test('a suspended and resumed BFD process does not report its peers as timed out', async () => {
  const { clock, network, a, b } = await startBfdPair()
  b.clock.stop()
  network.suspend(ADDRESS_B)
  await clock.advance(2000)
  assert.deepEqual(a.reports, ['up peer', DETECTION_EXPIRED])
  network.resume(ADDRESS_B)
  b.clock.continue()
  await clock.advance(1100)
  assert.deepEqual([a.isUp, b.isUp], [true, true])
  assert.ok(b.events.includes('bfdStalled'))
  assert.ok(
    b.reports.every((report) => report !== DETECTION_EXPIRED),
    b.reports.join('; '),
  )
})

test('BFD sessions stay Up while the JavaScript event loop is blocked for 1 s', async () => {
  const { clock, a, b } = await startBfdPair()
  a.fastPath.setBusy(true)
  await clock.advance(1000)
  a.fastPath.setBusy(false)
  await clock.advance(5000)
  assert.deepEqual([a.reports, b.reports], [['up peer'], ['up peer']])
})
