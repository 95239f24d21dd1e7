// SPDX-License-Identifier: Apache-2.0
/**
 * Tests two BGP sessions of this implementation against each other in simulated time: establishment, collisions,
 * failures and graceful restart.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeBgpMessage } from '../../src/bgp/codec/codec.ts'
import type { BgpMessage } from '../../src/bgp/codec/message-types.ts'
import {
  BgpSessionHost,
  BgpSessionSimulation,
  LOCAL_ADDRESS,
  LOCAL_SESSION_CONFIG,
  PEER_ADDRESS,
  PEER_SESSION_CONFIG,
  startSessionPair,
  toPassiveConfig,
} from './bgp-session-fixture.ts'

const MINUTE_MS = 60_000
const gracefulRestart = { restartSeconds: 120 }
const endOfRib: BgpMessage = {
  type: 'update',
  reach: [],
  unreach: [],
  attributes: {},
  endOfRib: 'ipv4',
  updateError: null,
}

async function startEstablishedPair(
  sim: BgpSessionSimulation,
  ...speakers: Parameters<typeof startSessionPair> extends [BgpSessionSimulation, ...infer Rest] ? Rest : never
) {
  const both = await startSessionPair(sim, ...speakers)
  await sim.waitUntil(() => both.near.isUp && both.far.isUp, 10_000, 'both sessions are up')
  return both
}

test('a BGP session establishes and stays up, and both sides report the same negotiated parameters', async () => {
  const sim = new BgpSessionSimulation()
  const { near, far } = await startEstablishedPair(sim)
  await sim.clock.advance(60 * MINUTE_MS)
  const [nearView, farView] = [near.session.getStatus(), far.session.getStatus()]
  assert.deepEqual([near.log, far.log], [['up'], ['up']])
  assert.deepEqual([nearView.remote?.address, farView.remote?.address], [PEER_ADDRESS, LOCAL_ADDRESS])
  assert.deepEqual([near.local?.address, nearView.local, far.local], [LOCAL_ADDRESS, near.local, null])
  assert.deepEqual([nearView.isAccepted, farView.isAccepted], [false, true])
  assert.deepEqual([nearView.sent, nearView.received], [farView.received, farView.sent])
  assert.deepEqual([nearView.peerAsn, farView.peerAsn], [64_501, 64_500])
  assert.deepEqual(near.negotiated?.codecOptions, far.negotiated?.codecOptions)
  assert.deepEqual([nearView.families, nearView.holdMs, nearView.keepaliveMs], [['ipv4', 'ipv6'], 90_000, 30_000])
  assert.equal(nearView.counters.sent.open, 1)
  assert.deepEqual([nearView.counters.ups, nearView.counters.downs, nearView.lastError], [1, 0, null])
  // One KEEPALIVE is sent every 22.5 to 30 s, plus one in reply to the OPEN.
  const { keepalive } = nearView.counters.sent
  assert.ok(keepalive > 121 && keepalive < 161, `${keepalive}`)
  assert.deepEqual(Object.keys(nearView.timersMs).toSorted(), ['hold', 'keepalive', 'sendHold'])
  assert.ok((nearView.timersMs.hold ?? 0) > 59_000)
})

test('a BGP session delivers and counts UPDATE and ROUTE-REFRESH messages', async () => {
  const sim = new BgpSessionSimulation()
  const { near, far } = await startEstablishedPair(sim)
  const codecOptions = near.negotiated?.codecOptions
  assert.ok(codecOptions)
  assert.equal(near.send(encodeBgpMessage(endOfRib, codecOptions)), true)
  const refresh: BgpMessage = { type: 'routeRefresh', afi: 2, safi: 1, family: 'ipv6', subtype: 0 }
  near.send(encodeBgpMessage(refresh, codecOptions))
  await sim.clock.advance(100)
  assert.deepEqual(
    far.updates.map((update) => update.endOfRib),
    ['ipv4'],
  )
  assert.deepEqual(far.log, ['up', 'refresh ipv6'])
  const [{ sent }, { received }] = [near.session.getStatus().counters, far.session.getStatus().counters]
  assert.deepEqual([sent.update, sent.routeRefresh], [1, 1])
  assert.deepEqual([received.update, received.routeRefresh], [1, 1])
})

test('BGP collision resolution leaves exactly one connection under random network delays', async () => {
  let collisions = 0
  for (let seed = 1; seed <= 60; seed++) {
    const sim = new BgpSessionSimulation(seed)
    const both = { listens: true }
    // The side with the higher router ID alternates between seeds.
    const [one, other] = seed % 2 === 0 ? [1, 2] : [2, 1]
    const near = { ...both, config: { ...LOCAL_SESSION_CONFIG, routerId: one } }
    const far = { ...both, config: { ...PEER_SESSION_CONFIG, routerId: other } }
    const speakers = await startSessionPair(sim, near, far)
    sim.network.setDelayMs('*', '*', [1, 1 + sim.random() * 100])
    await sim.waitUntil(() => speakers.near.isUp && speakers.far.isUp, 60_000, `seed ${seed}: both sessions are up`)
    await sim.clock.advance(10 * MINUTE_MS)
    assert.ok(speakers.near.isUp && speakers.far.isUp, `seed ${seed}`)
    const [nearView, farView] = [speakers.near.session.getStatus(), speakers.far.session.getStatus()]
    assert.notEqual(nearView.isAccepted, farView.isAccepted, `seed ${seed}: both sides must use the same connection`)
    collisions += nearView.counters.sent.notification + farView.counters.sent.notification > 0 ? 1 : 0
  }
  assert.ok(collisions > 30, `${collisions} collisions`)
})

for (const { nearView, farView } of [
  { nearView: 1, farView: 2 },
  { nearView: 2, farView: 1 },
  { nearView: 0xff_00_00_00, farView: 1 },
] as const) {
  test(`BGP collision resolution keeps the connection initiated by the side with the higher router ID: IDs ${nearView} and ${farView}`, async () => {
    const sim = new BgpSessionSimulation()
    const near = { listens: true, config: { ...LOCAL_SESSION_CONFIG, routerId: nearView } }
    const far = { listens: true, config: { ...PEER_SESSION_CONFIG, routerId: farView } }
    const speakers = await startSessionPair(sim, near, far)
    await sim.waitUntil(() => speakers.near.isUp && speakers.far.isUp, 10_000, 'both sessions are up')
    assert.equal(speakers.near.session.getStatus().isAccepted, farView > nearView)
    assert.deepEqual([speakers.near.log, speakers.far.log], [['up'], ['up']])
  })
}

test('two active BGP speakers reconnect after each of nine flaps although both back off', async () => {
  for (let seed = 1; seed <= 20; seed++) {
    const sim = new BgpSessionSimulation(seed)
    const { near, far } = await startEstablishedPair(sim, { listens: true }, { config: PEER_SESSION_CONFIG })
    for (let flap = 0; flap < 9; flap++) {
      near.session.peerDown('BFD', false)
      far.session.peerDown('BFD', false)
      await sim.waitUntil(
        () => near.isUp && far.isUp,
        150_000,
        `seed ${seed}: both sessions are up after ${flap + 1} flaps`,
      )
    }
  }
})

test('a BGP session detects an unresponsive peer at hold timer expiry and reconnects when it returns', async () => {
  const sim = new BgpSessionSimulation()
  const { near, far } = await startEstablishedPair(sim)
  await sim.clock.advance(5 * MINUTE_MS)

  sim.network.kill(PEER_ADDRESS)
  far.process.kill()
  const lostAt = sim.nowSeconds()
  await sim.waitUntil(() => !near.isUp, 2 * MINUTE_MS, 'the failure is detected')

  const noticedAfter = sim.nowSeconds() - lostAt
  assert.ok(noticedAfter > 60 && noticedAfter <= 90, `${noticedAfter} s`)
  assert.equal(near.log[1], 'down: hold time expired: no message received from the peer for 90 s')
  assert.equal(
    near.session.getStatus().lastError?.reason,
    'hold time expired: no message received from the peer for 90 s',
  )

  await sim.clock.advance(30 * MINUTE_MS)
  const restarted = await BgpSessionHost.create(sim, {
    address: PEER_ADDRESS,
    peer: LOCAL_ADDRESS,
    config: toPassiveConfig(PEER_SESSION_CONFIG),
    listens: true,
  })
  restarted.session.start()
  // Allow for one dial timeout plus a retry delay of at most 30 s.
  await sim.waitUntil(() => near.isUp && restarted.isUp, 45_000, 'the session is re-established')
})

test('a BGP session with hold time 0 sends no periodic KEEPALIVEs and never times out', async () => {
  const sim = new BgpSessionSimulation()
  const { near } = await startEstablishedPair(
    sim,
    {},
    { config: toPassiveConfig({ ...PEER_SESSION_CONFIG, holdMs: 0 }) },
  )
  sim.network.kill(PEER_ADDRESS)
  await sim.clock.advance(60 * MINUTE_MS)
  assert.deepEqual([near.isUp, near.session.getStatus().counters.sent.keepalive], [true, 1])
})

for (const { cutMs, log } of [
  { cutMs: 55_000, log: ['up'] },
  { cutMs: 95_000, log: ['up', 'down: hold time expired: no message received from the peer for 90 s', 'up'] },
] as const) {
  test(`a BGP session survives a partition of 55 s but not one of 95 s: ${cutMs / 1000} s`, async () => {
    const sim = new BgpSessionSimulation()
    const { near, far } = await startEstablishedPair(sim)
    sim.network.partition([LOCAL_ADDRESS], [PEER_ADDRESS])
    await sim.clock.advance(cutMs)
    sim.network.heal()
    await sim.clock.advance(10 * MINUTE_MS)
    assert.deepEqual(
      near.log.filter((line) => !line.startsWith('failed')),
      log,
    )
    assert.ok(near.isUp && far.isUp)
  })
}

test('draining a BGP session sends the shutdown communication and stops reconnecting until restarted', async () => {
  const sim = new BgpSessionSimulation()
  const { near, far } = await startEstablishedPair(sim)
  near.session.stop({ kind: 'drain', text: 'node1 is being replaced' })
  const gone = near.session.waitForClose()
  await sim.clock.advance(100)
  await gone
  const reason = 'received NOTIFICATION: Cease: administrative shutdown ("node1 is being replaced")'
  assert.deepEqual(far.log, ['up', `down: ${reason}`])
  assert.deepEqual(near.log, ['up', 'down: this node is being drained: node1 is being replaced'])
  await sim.clock.advance(60 * MINUTE_MS)
  assert.deepEqual([near.state, near.dials.length, near.send(new Uint8Array(19))], ['Idle', 1, false])
  near.session.start()
  await sim.waitUntil(() => near.isUp && far.isUp, 10_000, 'the session comes back after start()')
})

test('stopped BGP sessions leave no pending timers', async () => {
  const sim = new BgpSessionSimulation()
  const { near, far } = await startEstablishedPair(sim)
  near.session.stop({ kind: 'removed', text: '' })
  far.session.stop({ kind: 'removed', text: '' })
  await sim.clock.advance(100)
  assert.equal(sim.clock.pendingTimerCount, 0)
})

for (const { end, subcode } of [
  {
    end: (speaker: BgpSessionHost) => speaker.session.stop({ kind: 'removed', text: '' }),
    subcode: 'peer de-configured',
  },
  {
    end: (speaker: BgpSessionHost) => speaker.session.stop({ kind: 'reconfigured', text: '' }),
    subcode: 'other configuration change',
  },
  {
    end: (speaker: BgpSessionHost) => speaker.session.peerDown('BFD: detection time expired', false),
    subcode: 'BFD down',
  },
] as const) {
  test(`a BGP session sends the matching Cease subcode for removal, reconfiguration and BFD failure: ${subcode}`, async () => {
    const sim = new BgpSessionSimulation()
    const { near, far } = await startEstablishedPair(sim)
    end(near)
    await sim.clock.advance(100)
    assert.equal(far.log[1], `down: received NOTIFICATION: Cease: ${subcode}`)
  })
}

test('a BGP session reconnects immediately after BFD takes it down', async () => {
  const sim = new BgpSessionSimulation()
  const { near, far } = await startEstablishedPair(sim)
  near.session.peerDown('BFD: detection time expired', false)
  await sim.waitUntil(() => near.isUp && far.isUp, 1000, 'the session is re-established')
  assert.deepEqual(near.log, ['up', 'down: BFD: detection time expired', 'up'])
})

test('BGP graceful restart sends no NOTIFICATION, sets the R bit, and keeps routes stale until End-of-RIB', async () => {
  const sim = new BgpSessionSimulation()
  const config = { ...LOCAL_SESSION_CONFIG, gracefulRestart }
  const { near, far } = await startEstablishedPair(sim, { config })

  near.session.stop({ kind: 'restart', text: '' })
  await sim.clock.advance(100)
  near.process.kill()
  sim.network.kill(LOCAL_ADDRESS)

  assert.deepEqual(far.log, ['up', 'down: the peer has closed the connection'])
  assert.equal(far.session.getStatus().counters.received.notification, 0)
  assert.deepEqual(far.session.getStatus().stale, ['ipv4', 'ipv6'])

  const restarted = await BgpSessionHost.create(sim, {
    address: LOCAL_ADDRESS,
    peer: PEER_ADDRESS,
    config,
    restarting: true,
  })
  restarted.session.start()
  await sim.waitUntil(() => restarted.isUp && far.isUp, 10_000, 'the session is re-established')
  assert.equal(far.negotiated?.peerRestart?.restarting, true)

  const codecOptions = restarted.negotiated?.codecOptions
  assert.ok(codecOptions)
  for (const family of ['ipv4', 'ipv6'] as const) {
    restarted.send(encodeBgpMessage({ ...endOfRib, endOfRib: family }, codecOptions))
    await sim.clock.advance(100)
    assert.deepEqual(far.session.getStatus().stale, family === 'ipv4' ? ['ipv6'] : [])
  }
})

test("BGP graceful restart keeps stale routes no longer than the peer's advertised restart time", async () => {
  const sim = new BgpSessionSimulation()
  const { near, far } = await startEstablishedPair(sim, { config: { ...LOCAL_SESSION_CONFIG, gracefulRestart } })
  near.session.stop({ kind: 'restart', text: '' })
  await sim.clock.advance(119_000)
  assert.deepEqual(far.session.getStatus().stale, ['ipv4', 'ipv6'])
  await sim.clock.advance(2000)
  assert.deepEqual(far.session.getStatus().stale, [])
})

test("with BGP graceful restart, a restarted speaker's connection replaces the old one that is still Established", async () => {
  const sim = new BgpSessionSimulation()
  const config = { ...LOCAL_SESSION_CONFIG, gracefulRestart }
  const { near, far } = await startEstablishedPair(sim, { config })
  await sim.clock.advance(MINUTE_MS)
  near.process.kill()
  sim.network.kill(LOCAL_ADDRESS)
  const restarted = await BgpSessionHost.create(sim, {
    address: LOCAL_ADDRESS,
    peer: PEER_ADDRESS,
    config,
    restarting: true,
  })
  restarted.session.start()
  await sim.waitUntil(() => restarted.isUp && far.isUp, 5000, 'the session is re-established')
  assert.deepEqual(restarted.log, ['up'])
  assert.equal(far.log.filter((line) => line === 'up').length, 2)
})

test('an iBGP session between speakers with the same router ID fails and reports the reason', async () => {
  const sim = new BgpSessionSimulation()
  const same = { localAsn: 64_500, remoteAs: 'internal', routerId: 7 } as const
  const { near, far } = await startSessionPair(
    sim,
    { config: { ...LOCAL_SESSION_CONFIG, ...same } },
    { config: { ...toPassiveConfig(PEER_SESSION_CONFIG), ...same } },
  )
  await sim.clock.advance(5 * MINUTE_MS)
  assert.ok(![...near.log, ...far.log].includes('up'))
  assert.ok(
    near.log.some((line) => line === 'failed: the peer has the same router ID as this node'),
    near.log.join('\n'),
  )
  assert.ok(near.dials.length < 20, `${near.dials.length} dials`)
})

test('a BGP session retries a refused connection with exponential backoff from 1 s to 10 s', async () => {
  const sim = new BgpSessionSimulation()
  sim.network.addHost(PEER_ADDRESS)
  const near = await BgpSessionHost.create(sim, {
    address: LOCAL_ADDRESS,
    peer: PEER_ADDRESS,
    config: LOCAL_SESSION_CONFIG,
  })
  near.session.start()
  await sim.clock.advance(10 * MINUTE_MS)
  const retryDelays = near.dials.slice(1).map((at, before) => at - (near.dials[before] ?? 0))
  for (const [at, wait] of retryDelays.entries()) {
    const maxWait = Math.min(2 ** at, 10)
    assert.ok(wait >= 0.75 * maxWait && wait <= maxWait + 0.1, `wait ${at}: ${wait} s`)
  }
  assert.match(near.session.getStatus().lastError?.reason ?? '', /connection refused/)
  assert.deepEqual([near.session.getStatus().attempts, near.session.getStatus().flaps], [near.dials.length, 0])
})
