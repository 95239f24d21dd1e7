// SPDX-License-Identifier: Apache-2.0
/**
 * Tests BFD between two routers on a simulated network: session establishment, failure detection, profile changes,
 * passive mode, shared sessions and shutdown.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from '../../src/bfd/codec.ts'
import type { BfdNeed } from '../../src/bfd/sessions.ts'
import { A, B, kill, need, newWorld, pair, Router } from './bfd-routers.ts'

const SILENT = 'down peer: BFD: nothing was heard for 300 ms (Control Detection Time Expired)'

test('two BFD routers come Up, negotiate intervals with a Poll Sequence, and then send identical packets', async () => {
  const { clock, network } = newWorld()
  const [a, b] = [new Router({ clock, network }, A), new Router({ clock, network }, B)]
  a.configure(need(B, { transmitMs: 50, receiveMs: 60, detectMult: 5 }))
  await clock.advance(5000)
  assert.deepEqual([a.isUp, b.isUp, a.view.state], [false, null, 'Down'])
  b.configure(need(A))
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
  const said = a.said.length
  await clock.advance(10_000)
  const since = a.said.slice(said)
  assert.ok(since.length >= 100 && since.length <= 134, `${since.length} packets in 10 s`)
  assert.ok(since.every(({ packet }) => !packet.poll && packet.desiredMinTxUs === 50_000))
  assert.equal(new Set(since.map(({ datagram }) => Buffer.from(datagram).toString('hex'))).size, 1)
})

test('a BFD session that is not Up advertises and uses a transmit interval of 1 s', async () => {
  const { clock, network } = newWorld()
  const a = new Router({ clock, network }, A)
  a.configure(need(B, { transmitMs: 10 }))
  await clock.advance(20_000)
  assert.ok(a.said.length >= 20 && a.said.length <= 28, `${a.said.length} packets in 20 s`)
  assert.ok(a.said.every(({ packet }) => packet.desiredMinTxUs === 1_000_000 && packet.yourId === 0))
})

test('BFD reports a dead peer once, within the detection time', async () => {
  const { clock, network, a, b } = await pair()
  kill({ clock, network }, b)
  const sinceMs = clock.monotonicMs()
  assert.ok(await clock.runUntil(() => a.isUp === false, 1000))
  const tookMs = clock.monotonicMs() - sinceMs
  assert.ok(tookMs > 195 && tookMs <= 301, `${tookMs} ms`)
  await clock.advance(30_000)
  assert.deepEqual([a.reports, a.independent], [['up peer', SILENT], [false]])
  const { state, diag, remoteDiscriminator, detectMs, upEvents, downEvents, lastDown, sinceMs: ofState } = a.view
  assert.deepEqual(
    [state, diag, remoteDiscriminator, detectMs, upEvents, downEvents],
    ['Down', 'timeExpired', 0, 0, 1, 1],
  )
  assert.deepEqual(lastDown, { why: SILENT.slice('down peer: BFD: '.length), atMs: ofState })
})

test('one-way packet loss takes both BFD sides Down within two detection times, and both recover', async () => {
  const { clock, network, a, b } = await pair()
  network.setLoss(B, A, 1)
  assert.ok(await clock.runUntil(() => a.isUp === false, 301))
  assert.ok(await clock.runUntil(() => b.isUp === false, 300))
  await clock.advance(2500)
  for (const { reports } of [a, b]) assert.deepEqual(reports, ['up peer', SILENT])
  assert.deepEqual([b.view.state, b.view.remoteDiag], ['Init', 'timeExpired'])
  network.setLoss(B, A, 0)
  await clock.advance(1100)
  assert.deepEqual([a.isUp, b.isUp, a.view.upEvents], [true, true, 2])
})

test('BFD detects a partition on both sides and recovers when it heals', async () => {
  const { clock, network, a, b } = await pair()
  network.partition([A], [B])
  await clock.advance(305)
  assert.deepEqual(
    [a.reports, b.reports],
    [
      ['up peer', SILENT],
      ['up peer', SILENT],
    ],
  )
  network.heal()
  await clock.advance(1100)
  assert.deepEqual([a.isUp, b.isUp], [true, true])
})

test('BFD stays Up through occasional packet loss', async () => {
  const { clock, network, a, b } = await pair()
  for (let times = 0; times < 20; times++) {
    network.partition([A], [B])
    await clock.advance(74)
    network.heal()
    await clock.advance(226)
  }
  assert.deepEqual([a.reports, b.reports], [['up peer'], ['up peer']])
})

test('BFD stays Up while a Poll Sequence negotiates a slower profile and then the original one', async () => {
  const { clock, a, b } = await pair()
  const [localId, said] = [a.view.localDiscriminator, b.said.length]
  a.configure(need(B, { transmitMs: 300, receiveMs: 400, detectMult: 5 }, { profile: 'slow' }))
  await clock.advance(1000)
  assert.deepEqual([a.view.intervalMs, a.view.detectMs, b.view.intervalMs, b.view.detectMs], [300, 1200, 400, 1500])
  assert.equal(b.said.slice(said).filter(({ packet }) => packet.final).length >= 1, true)
  a.configure(need(B))
  await clock.advance(1000)
  assert.deepEqual([a.view.intervalMs, a.view.detectMs, b.view.intervalMs, b.view.detectMs], [100, 300, 100, 300])
  await clock.advance(10_000)
  assert.deepEqual([a.reports, b.reports, a.view.localDiscriminator], [['up peer'], ['up peer'], localId])
})

test('BFD keeps the old transmit interval and detection time until the Poll Sequence completes', async () => {
  const { clock, network, a } = await pair()
  network.setLoss(A, B, 1)
  a.configure(need(B, { transmitMs: 200, receiveMs: 50 }))
  await clock.advance(50)
  assert.deepEqual([a.isUp, a.view.intervalMs, a.view.detectMs], [true, 100, 300])
  network.setLoss(A, B, 0)
  await clock.advance(150)
  assert.deepEqual([a.isUp, a.view.intervalMs, a.view.detectMs], [true, 200, 300])
})

test('reapplying the same BFD configuration sends no packets and keeps the session Up', async () => {
  const { a } = await pair()
  const said = a.said.length
  for (let times = 0; times < 3; times++) a.configure(need(B))
  assert.deepEqual([a.said.length, a.isUp], [said, true])
})

test('a passive BFD router sends nothing until it receives a packet, so two passive routers stay Down', async () => {
  const { clock, network } = newWorld()
  const [a, b] = [new Router({ clock, network }, A), new Router({ clock, network }, B)]
  a.configure(need(B, { passive: true }))
  b.configure(need(A, { passive: true }))
  await clock.advance(60_000)
  assert.deepEqual([a.said, b.said, a.view.state, b.view.state], [[], [], 'Down', 'Down'])
  b.configure(need(A))
  await clock.advance(50)
  assert.deepEqual([a.isUp, b.isUp], [true, true])
  kill({ clock, network }, b)
  await clock.advance(400)
  const said = a.said.length
  await clock.advance(60_000)
  assert.deepEqual(
    [a.isUp, a.said.length],
    [false, said],
    'a passive router must stop sending after the peer times out',
  )
})

test('BFD reports no failure to BGP when the peer signals AdminDown, even if it then stops sending', async () => {
  for (const end of ['close', 'no need'] as const) {
    const { clock, network, a, b } = await pair()
    if (end === 'close') b.sessions.close()
    else b.configure()
    await clock.advance(20)
    assert.deepEqual([a.isUp, a.view.remoteState, a.view.remoteDiag, b.isUp], [false, 'AdminDown', 'adminDown', null])
    await clock.advance(5000)
    kill({ clock, network }, b)
    await clock.advance(5000)
    assert.deepEqual([a.reports, b.reports], [['up peer'], ['up peer']], end)
    assert.match(a.view.lastDown?.why ?? '', /has switched BFD off/)
    assert.equal(a.view.downEvents, 1)
  }
})

test('a removed BFD session sends a few AdminDown packets at the slow rate and then stops', async () => {
  const { clock, b } = await pair()
  const said = b.said.length
  b.configure()
  await clock.advance(10_000)
  const farewells = b.said.slice(said)
  assert.ok(farewells.length >= 3 && farewells.length <= 4, `${farewells.length} AdminDown packets`)
  assert.ok(farewells.every(({ packet }) => packet.state === 'AdminDown' && packet.diag === 'adminDown'))
  assert.deepEqual([b.reports, [...b.sessions.views()]], [['up peer'], []])
})

test('closing the BFD session manager sends three AdminDown packets immediately', async () => {
  const { clock, b } = await pair()
  const said = b.said.length
  b.sessions.close()
  b.sessions.close()
  b.configure(need(A))
  await clock.advance(5000)
  assert.deepEqual(
    b.said.slice(said).map(({ packet }) => packet.state),
    ['AdminDown', 'AdminDown', 'AdminDown'],
  )
  assert.deepEqual([b.isUp, [...b.sessions.views()]], [null, []])
})

test('re-adding a BFD session while it still sends AdminDown creates a new session', async () => {
  const { clock, a, b } = await pair()
  const earlier = b.view.localDiscriminator
  b.configure()
  await clock.advance(100)
  b.configure(need(A))
  await clock.advance(5000)
  assert.deepEqual([a.isUp, b.isUp, a.reports, b.reports], [true, true, ['up peer', 'up peer'], ['up peer', 'up peer']])
  assert.notEqual(b.view.localDiscriminator, earlier)
})

test('BFD reports no path failure when the peer restarts within the detection time', async () => {
  const { clock, network, a, b } = await pair()
  kill({ clock, network }, b)
  const again = new Router({ clock, network }, B)
  again.configure(need(A))
  await clock.advance(10_000)
  assert.deepEqual([a.reports, again.reports], [['up peer', 'up peer'], ['up peer']])
  assert.equal(a.view.remoteDiscriminator, again.view.localDiscriminator)
  assert.deepEqual([a.view.upEvents, a.view.downEvents], [2, 1])
})

test('BFD treats an unprompted Down from the peer followed by a new session, as FRR does, as a peer restart', async () => {
  const { clock, network, a, b } = await pair()
  const up = b.said.at(-1)?.packet
  assert.ok(up)
  b.forge(A, encode({ ...up, state: 'Down', diag: 'neighborDown' }))
  kill({ clock, network }, b)
  assert.ok(await clock.runUntil(() => a.isUp === false, 20))
  const again = new Router({ clock, network }, B)
  again.configure(need(A))
  await clock.advance(10_000)
  assert.deepEqual([a.reports, again.reports, a.view.downEvents], [['up peer', 'up peer'], ['up peer'], 1])
})

test('BFD reports the peer down 3 s after it signals Down without starting a new session', async () => {
  const { clock, network, a, b } = await pair()
  const up = b.said.at(-1)?.packet
  assert.ok(up)
  b.forge(A, encode({ ...up, state: 'Down', diag: 'neighborDown' }))
  kill({ clock, network }, b)
  await clock.advance(2900)
  assert.deepEqual(a.reports, ['up peer'])
  await clock.advance(200)
  const takenBack = 'down peer: BFD: the peer says it is down (Neighbor Signaled Session Down)'
  assert.deepEqual(a.reports, ['up peer', takenBack])
})

test('BFD reports a restarted peer down if its new session is not Up within 3 s', async () => {
  const { clock, network, a, b } = await pair()
  kill({ clock, network }, b)
  const again = new Router({ clock, network }, B)
  again.configure(need(A))
  assert.ok(await clock.runUntil(() => a.isUp === false, 1500))
  kill({ clock, network }, again)
  await clock.advance(2900)
  assert.deepEqual(a.reports, ['up peer'])
  await clock.advance(200)
  assert.deepEqual(a.reports, ['up peer', SILENT])
})

/** Starts a BFD pair whose peer restarts and then stops sending, so that the failure report is still pending. */
async function inDoubt() {
  const world = await pair()
  const { clock, network, a, b } = world
  kill({ clock, network }, b)
  const again = new Router({ clock, network }, B)
  again.configure(need(A))
  assert.ok(await clock.runUntil(() => a.isUp === false, 1500))
  kill({ clock, network }, again)
  await clock.advance(1000)
  assert.deepEqual(a.reports, ['up peer'])
  return world
}

test('BFD still reports a restarted peer down if the session changes to multihop during the grace period', async () => {
  const { clock, a } = await inDoubt()
  a.configure(need(B, {}, { link: null }))
  await clock.advance(10_000)
  assert.deepEqual(a.reports, ['up peer', SILENT])
})

test('BFD does not report a restarted peer down if it comes Up over multihop within 3 s', async () => {
  const { clock, network, a } = await inDoubt()
  a.configure(need(B, {}, { link: null }))
  const again = new Router({ clock, network }, B)
  again.configure(need(A, {}, { link: null }))
  await clock.advance(10_000)
  assert.deepEqual(a.reports, ['up peer', 'up peer'])
})

test("BFD cancels the pending down report of a restarted peer when the peer's address changes", async () => {
  const { clock, a } = await inDoubt()
  a.configure(need('192.0.2.3', {}, { local: A }))
  await clock.advance(10_000)
  assert.deepEqual(a.reports, ['up peer'])
})

test('BFD cancels the pending down report of a restarted peer when its session is removed, even if it is re-added', async () => {
  const { clock, a } = await inDoubt()
  a.configure()
  a.configure(need(B))
  await clock.advance(10_000)
  assert.deepEqual(a.reports, ['up peer'])
})

test('peers with the same endpoint share one BFD session, which uses the first profile by name and notifies all', async () => {
  const { clock, network } = newWorld()
  const [a, b] = [new Router({ clock, network }, A), new Router({ clock, network }, B)]
  const second = need(B, { transmitMs: 700 }, { name: 'second', profile: 'slow' })
  a.configure(second, need(B, {}, { name: 'first' }))
  b.configure(need(A))
  await clock.advance(50)
  assert.deepEqual([a.reports, a.view.names, a.view.profile], [['up first second'], ['first', 'second'], 'fast'])
  assert.deepEqual([a.sessions.isUp('first'), a.sessions.isUp('second'), a.sessions.isUp('third')], [true, true, null])
  a.configure(second)
  await clock.advance(2000)
  assert.deepEqual([a.view.names, a.view.profile, a.view.intervalMs, a.isUp], [['second'], 'slow', 700, null])
  kill({ clock, network }, b)
  await clock.advance(500)
  assert.deepEqual([a.reports, b.reports], [['up first second', SILENT.replace('peer', 'second')], ['up peer']])
})

test("multihop BFD uses port 4784 and enforces the profile's minimum TTL", async () => {
  for (const [hops, minTtl, isUp] of [
    [0, 254, true],
    [1, 254, true],
    [2, 254, false],
    [2, 253, true],
    [200, 55, true],
    [201, 55, false],
  ] as const) {
    const { a, b } = await routed(hops, minTtl)
    assert.deepEqual([a.isUp, b.isUp], [isUp, isUp], `${hops} hops, minimum TTL ${minTtl}`)
    assert.ok(a.said.length > 0 && a.said.every(({ to }) => to.port === 4784))
  }
})

async function routed(hops: number, minTtl: number): Promise<Readonly<{ a: Router; b: Router }>> {
  const world = newWorld()
  const [a, b] = [new Router(world, A), new Router(world, B)]
  for (const router of [a, b]) router.hops = hops
  a.configure(need(B, { minTtl }, { link: null }))
  b.configure(need(A, { minTtl }, { link: null }))
  await world.clock.advance(500)
  return { a, b }
}

test('single-hop BFD drops packets that have crossed a router', async () => {
  const world = newWorld()
  const [a, b] = [new Router(world, A), new Router(world, B)]
  a.hops = 1
  a.configure(need(B))
  b.configure(need(A))
  await world.clock.advance(5000)
  assert.deepEqual([a.isUp, b.isUp], [false, false])
  assert.ok((b.sessions.drops()['ttl'] ?? 0) >= 5)
})

test('changing the minimum TTL of a multihop BFD session takes effect without resetting it', async () => {
  const { clock, a, b } = await pair(need(B, {}, { link: null }), need(A, {}, { link: null }))
  b.hops = 3
  await clock.advance(50)
  a.configure(need(B, { minTtl: 250 }, { link: null }))
  await clock.advance(10_000)
  assert.deepEqual([a.isUp, a.reports, b.reports], [true, ['up peer'], ['up peer']])
  a.configure(need(B, { minTtl: 254 }, { link: null }))
  await clock.advance(400)
  assert.deepEqual([a.isUp, a.reports.length], [false, 2])
})

/** Builds one single-hop and one multihop BFD session configuration for the same peer. */
function both(to: string, local = to === A ? B : A, suffix = ''): BfdNeed[] {
  return [need(to, {}, { name: `near${suffix}`, local }), need(to, {}, { name: `far${suffix}`, local, link: null })]
}

test('single-hop and multihop BFD sessions for IPv4 and IPv6 run independently', async () => {
  const { clock, network } = newWorld()
  const [a6, b6] = ['2001:db8::1', '2001:db8::2']
  const [a, b] = [new Router({ clock, network }, A, [a6]), new Router({ clock, network }, B, [b6])]
  a.configure(...both(B), ...both(b6, a6, '6'))
  b.configure(...both(A), ...both(a6, b6, '6'))
  await clock.advance(200)
  assert.deepEqual(
    [a, b].map(({ sessions }) => [...sessions.views()].map(({ state }) => state)),
    [
      ['Up', 'Up', 'Up', 'Up'],
      ['Up', 'Up', 'Up', 'Up'],
    ],
  )
  a.configure(need(B, {}, { name: 'far', link: null }))
  await clock.advance(5000)
  assert.deepEqual(
    [...b.sessions.views()].filter(({ state }) => state === 'Up').map(({ names }) => names),
    [['far']],
  )
})

test("BFD reports the peer's Control Plane Independent bit with a session failure", async () => {
  const { clock, network, a, b } = await pair()
  const up = b.said.at(-1)?.packet
  assert.ok(up)
  b.forge(A, encode({ ...up, controlPlaneIndependent: true }))
  await clock.advance(5)
  assert.equal(a.view.remoteControlPlaneIndependent, true)
  kill({ clock, network }, b)
  await clock.advance(500)
  assert.deepEqual(a.independent, [true])
})

test('BFD only replies to polls while the peer is in Demand mode, and still detects its failure', async () => {
  const { clock, network, a, b } = await pair()
  const up = b.said.at(-1)?.packet
  assert.ok(up)
  b.clock.stop()
  const said = a.said.length
  for (let times = 0; times < 20; times++) {
    b.forge(A, encode({ ...up, demand: true, poll: times === 10 }))
    await clock.advance(100)
  }
  const since = a.said.slice(said)
  assert.deepEqual([a.isUp, a.view.remoteDemand, a.view.intervalMs], [true, true, 0])
  assert.ok(since.length <= 3 && since.filter(({ packet }) => packet.final).length === 1, `${since.length} packets`)
  assert.ok(since.every(({ packet }) => !packet.demand))
  kill({ clock, network }, b)
  await clock.advance(400)
  assert.deepEqual(a.reports, ['up peer', SILENT])
})

test('a suspended and resumed BFD process does not report its peers as timed out', async () => {
  const { clock, network, a, b } = await pair()
  b.clock.stop()
  network.suspend(B)
  await clock.advance(2000)
  assert.deepEqual(a.reports, ['up peer', SILENT])
  network.resume(B)
  b.clock.continue()
  await clock.advance(1100)
  assert.deepEqual([a.isUp, b.isUp], [true, true])
  assert.ok(b.events.includes('bfdPaused'))
  assert.ok(
    b.reports.every((report) => report !== SILENT),
    b.reports.join('; '),
  )
})

test('BFD sessions stay Up while the JavaScript event loop is blocked for 1 s', async () => {
  const { clock, a, b } = await pair()
  a.reflex.setBusy(true)
  await clock.advance(1000)
  a.reflex.setBusy(false)
  await clock.advance(5000)
  assert.deepEqual([a.reports, b.reports], [['up peer'], ['up peer']])
})
