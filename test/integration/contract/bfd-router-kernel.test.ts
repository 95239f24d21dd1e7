// SPDX-License-Identifier: Apache-2.0
/** Tests BFD sockets and the echo function on Linux. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { BfdFastPathPeer, FastPathId } from '../../../src/net/bfd-fast-path.ts'
import { createKernelBfdFixture, type KernelBfdFixture } from './bfd-router-fixture.ts'
import {
  BFD_CONTROL_PORT,
  buildBfdPeer,
  buildPacket,
  defineBfdRouterTests,
  exchangeFirstPackets,
  FAR_DISCRIMINATOR,
  getWildcardAddress,
  hasErrorCode,
  IDLE_SESSION,
  NEAR_DISCRIMINATOR,
  recordBfdEvents,
} from './bfd-router-suite.ts'

const IPV4 = ['198.51.0.1', '198.51.0.2'] as const
const IPV6 = ['fd51::1', 'fd51::2'] as const
const LINK_LOCAL = ['fe80::1', 'fe80::2'] as const
const FAMILIES = [
  ['IPv4', IPV4],
  ['IPv6', IPV6],
] as const

for (const [family, [near, far]] of FAMILIES) {
  defineBfdRouterTests(`kernel, ${family}`, () => createKernelBfdFixture({ near, far }))
}

function defineTest(
  title: string,
  [near, far]: readonly [string, string],
  body: (fixture: KernelBfdFixture) => Promise<void>,
): void {
  void test(`the native BFD thread, in a session with a router on a real kernel, ${title}`, async () => {
    const fixture = await createKernelBfdFixture({ near, far })
    try {
      await body(fixture)
    } finally {
      await fixture.close()
    }
  })
}

type SessionPair = Readonly<{ nearSession: FastPathId; farSession: FastPathId }>

async function connectOverLink(
  fixture: KernelBfdFixture,
  suffix: string,
  sockets: readonly [FastPathId, FastPathId],
): Promise<SessionPair> {
  const { near, far, addresses } = fixture
  const bindToDevice = (peer: BfdFastPathPeer, device: string): BfdFastPathPeer => ({
    ...peer,
    device: `${device}${suffix}`,
  })
  const id = suffix === '' ? 0 : 1
  const nearSession = near.openSession(
    sockets[0],
    bindToDevice(buildBfdPeer(addresses.far, addresses.near, NEAR_DISCRIMINATOR + id), 'near'),
  )
  const farSession = await far.openSession(
    sockets[1],
    bindToDevice(buildBfdPeer(addresses.near, addresses.far, FAR_DISCRIMINATOR + id), 'far'),
  )
  return { nearSession, farSession }
}

async function openSockets({ near, far, addresses }: KernelBfdFixture): Promise<readonly [FastPathId, FastPathId]> {
  const local = { address: getWildcardAddress(addresses.near), port: BFD_CONTROL_PORT }
  return [near.openSocket(local, { ttl: 255 }), await far.openSocket(local, { ttl: 255 })]
}

defineTest('treats the same link-local address on two interfaces as two peers', LINK_LOCAL, async (fixture) => {
  const { near, far } = fixture
  const { received, timeouts } = recordBfdEvents(fixture)
  const sockets = await openSockets(fixture)
  const first = await connectOverLink(fixture, '', sockets)
  const second = await connectOverLink(fixture, '2', sockets)
  await far.send(first.farSession, buildPacket(1, 0))
  await far.send(second.farSession, buildPacket(2, 0))
  await far.send(second.farSession, buildPacket(3, NEAR_DISCRIMINATOR + 1))
  assert.ok(await fixture.waitUntil(() => received.length === 3))
  const events = received.map(({ session, bytes, from }) => `${bytes[7]} to ${session} from ${from.address}`)
  assert.deepEqual(
    new Set(events),
    new Set([
      `1 to ${first.nearSession} from fe80::2`,
      `2 to ${second.nearSession} from fe80::2`,
      `3 to ${second.nearSession} from fe80::2`,
    ]),
  )
  await far.send(first.farSession, buildPacket(4, NEAR_DISCRIMINATOR + 1))
  assert.ok(await fixture.waitUntil(() => near.counters().dropped.interface === 1))
  near.send(second.nearSession, buildPacket(5, FAR_DISCRIMINATOR + 1))
  assert.ok(await fixture.waitUntil(async () => (await far.listReceived()).length === 1))
  assert.equal((await far.listReceived())[0]?.session, second.farSession)
  near.setEcho(second.nearSession, { intervalUs: 20_000, detectUs: 400_000 })
  assert.ok(await fixture.waitUntil(() => near.sessionCounters(second.nearSession).echoIn >= 5))
  assert.ok((await far.sessionCounters(second.farSession)).looped >= 5)
  assert.deepEqual(timeouts, [])
})

for (const [family, at] of FAMILIES) {
  defineTest(
    `neither sends nor receives ${family} packets on an interface that the peer is not on`,
    at,
    async (fixture) => {
      const { near, far } = fixture
      const { received } = recordBfdEvents(fixture)
      const sockets = await openSockets(fixture)
      const elsewhere = near.openSession(sockets[0], {
        ...buildBfdPeer(at[1], at[0], NEAR_DISCRIMINATOR),
        device: 'near2',
      })
      const farSession = await far.openSession(sockets[1], {
        ...buildBfdPeer(at[0], at[1], FAR_DISCRIMINATOR),
        device: 'far',
      })
      await far.send(farSession, buildPacket(1, NEAR_DISCRIMINATOR))
      assert.ok(await fixture.waitUntil(() => near.counters().dropped.interface === 1))
      near.send(elsewhere, buildPacket(1, FAR_DISCRIMINATOR))
      const here = near.openSession(sockets[0], { ...buildBfdPeer(at[1], at[0], NEAR_DISCRIMINATOR), device: 'near' })
      await far.send(farSession, buildPacket(2, NEAR_DISCRIMINATOR))
      assert.ok(await fixture.waitUntil(() => received.length === 1))
      assert.equal(received[0]?.session, here)
      near.send(here, buildPacket(2, FAR_DISCRIMINATOR))
      assert.ok(await fixture.waitUntil(async () => (await far.listReceived()).length > 0))
      assert.deepEqual(
        (await far.listReceived()).map(({ bytes }) => bytes[7]),
        [2],
      )
    },
  )

  defineTest(
    `sends and receives ${family} packets only on the interface to which the socket is bound`,
    at,
    async (fixture) => {
      const { near, far } = fixture
      const { received } = recordBfdEvents(fixture)
      const local = { address: getWildcardAddress(at[0]), port: BFD_CONTROL_PORT }
      const sockets = [
        near.openSocket(local, { ttl: 255, device: 'near2' }),
        near.openSocket(local, { ttl: 255, device: 'near' }),
      ]
      const farSocket = await far.openSocket(local, { ttl: 255 })
      const farSession = await far.openSession(farSocket, {
        ...buildBfdPeer(at[0], at[1], FAR_DISCRIMINATOR),
        device: 'far',
      })
      await far.send(farSession, buildPacket(1, NEAR_DISCRIMINATOR))
      assert.ok(await fixture.waitUntil(() => received.length === 1))
      assert.deepEqual([received[0]?.socket, received[0]?.session], [sockets[1], null])
      const [wrong, right] = sockets.map((socket) =>
        near.openSession(socket, buildBfdPeer(at[1], at[0], NEAR_DISCRIMINATOR)),
      )
      near.send(wrong ?? 0, buildPacket(1, FAR_DISCRIMINATOR))
      near.send(right ?? 0, buildPacket(2, FAR_DISCRIMINATOR))
      assert.ok(await fixture.waitUntil(async () => (await far.listReceived()).length > 0))
      assert.deepEqual(
        (await far.listReceived()).map(({ bytes }) => bytes[7]),
        [2],
      )
    },
  )
}

defineTest('leaves the looping of IPv4 echo packets to a kernel that has forwarding enabled', IPV4, async (fixture) => {
  const { near, far } = fixture
  fixture.setForwarding('far', true)
  const events = recordBfdEvents(fixture)
  const pair = { ...events, ...(await connectSessions(fixture)) }
  await exchangeFirstPackets(fixture, pair)
  near.setEcho(pair.nearSession, { intervalUs: 20_000, detectUs: 400_000 })
  // The packet socket of the far end sees the near end's echo packets.
  await far.setEcho(pair.farSession, { intervalUs: 20_000, detectUs: 0 })
  assert.ok(await fixture.waitUntil(() => near.sessionCounters(pair.nearSession).echoIn >= 10))
  const { echoIn: countEchoIn, echoOut } = near.sessionCounters(pair.nearSession)
  assert.ok(countEchoIn <= echoOut)
  assert.equal((await far.sessionCounters(pair.farSession)).looped, 0)
  assert.deepEqual(events.timeouts, [])
})

async function connectSessions(
  fixture: KernelBfdFixture,
): Promise<SessionPair & Readonly<{ nearSocket: FastPathId; farSocket: FastPathId }>> {
  const { near, far, addresses } = fixture
  const [nearSocket, farSocket] = await openSockets(fixture)
  const nearSession = near.openSession(nearSocket, buildBfdPeer(addresses.far, addresses.near, NEAR_DISCRIMINATOR))
  const farSession = await far.openSession(farSocket, buildBfdPeer(addresses.near, addresses.far, FAR_DISCRIMINATOR))
  return { nearSocket, farSocket, nearSession, farSession }
}

for (const [family, at] of FAMILIES) {
  defineTest(
    `ignores forged ${family} echo replies, and loops back a peer's echo packets with a decremented TTL`,
    at,
    async (fixture) => {
      const { near } = fixture
      const events = recordBfdEvents(fixture)
      const pair = { ...events, ...(await connectSessions(fixture)) }
      await exchangeFirstPackets(fixture, pair)
      near.setEcho(pair.nearSession, { intervalUs: 20_000, detectUs: 400_000 })
      await fixture.far.closeSession(pair.farSession)
      await fixture.advance(100) // Let the packets in flight return.
      const before = near.sessionCounters(pair.nearSession)
      const bytes = Buffer.alloc(24)
      bytes.writeUInt32BE(NEAR_DISCRIMINATOR, 4)
      bytes.writeUInt32BE(7, 12)
      const forged = { to: at[0], port: 3785, from: at[1], bytes, times: 20 }
      await fixture.sendRaw({ ...forged, ttl: 254 })
      assert.ok(await fixture.waitUntil(() => events.timeouts.length === 1))
      assert.ok(near.counters().dropped.ttl >= 20)
      await fixture.sendRaw({ ...forged, ttl: 255 })
      assert.ok(await fixture.waitUntil(() => near.sessionCounters(pair.nearSession).looped === before.looped + 20))
      assert.equal(near.sessionCounters(pair.nearSession).echoIn, before.echoIn)
    },
  )

  defineTest(`rate-limits the looping of a flood of ${family} echo packets`, at, async (fixture) => {
    const { near } = fixture
    recordBfdEvents(fixture)
    const { nearSession } = await connectSessions(fixture)
    const flood = { to: at[0], port: 3785, from: at[1], ttl: 255, bytes: Buffer.alloc(24), times: 100 }
    for (let i = 0; i < 6; i++) await fixture.sendRaw(flood)
    const countLooped = () => near.sessionCounters(nearSession).looped
    // Some packets may be lost earlier, when the socket buffer overflows.
    assert.ok(await fixture.waitUntil(() => countLooped() >= 200 && near.counters().dropped.flood >= 50))
    assert.ok(countLooped() <= 400, `${countLooped()} packets were looped back`) // The rate limit for two seconds.
    await fixture.sendRaw({ ...flood, bytes: Buffer.alloc(257), times: 1 })
    assert.ok(await fixture.waitUntil(() => near.counters().dropped.oversized === 1))
  })

  defineTest(`does not loop back ${family} echo packets from a host without a session`, at, async (fixture) => {
    const { near, far } = fixture
    recordBfdEvents(fixture)
    const { nearSession } = await connectSessions(fixture)
    const other = at[1].replace(/2$/, '9') // No session uses this address.
    await fixture.sendRaw({ to: at[0], port: 3785, from: other, ttl: 255, bytes: Buffer.alloc(24), times: 20 })
    await fixture.sendRaw({ to: at[0], port: 3785, from: at[1], ttl: 255, bytes: Buffer.alloc(24), times: 1 })
    assert.ok(await fixture.waitUntil(() => near.sessionCounters(nearSession).looped === 1))
    assert.deepEqual(await far.listReceived(), [])
  })
}

defineTest(
  'throws noAddress for a non-local source address and noLink for a missing interface',
  IPV4,
  async (fixture) => {
    const { near, addresses } = fixture
    const [socket] = await openSockets(fixture)
    assert.throws(
      () => near.openSession(socket, buildBfdPeer(addresses.far, '198.51.0.77', NEAR_DISCRIMINATOR)),
      hasErrorCode('noAddress'),
    )
    const missingDevice = { ...buildBfdPeer(addresses.far, addresses.near, NEAR_DISCRIMINATOR), device: 'nowhere' }
    assert.throws(() => near.openSession(socket, missingDevice), hasErrorCode('noLink'))
    assert.throws(
      () => near.openSocket({ address: '0.0.0.0', port: 1 }, { ttl: 255, device: 'nowhere' }),
      hasErrorCode('noLink'),
    )
    const long = { ...missingDevice, device: 'a-name-of-sixteen' }
    assert.throws(() => near.openSession(socket, long), hasErrorCode('noLink'))
    const session = near.openSession(socket, {
      ...buildBfdPeer(addresses.far, addresses.near, NEAR_DISCRIMINATOR),
      device: 'near',
    })
    near.setSession(session, IDLE_SESSION, false)
  },
)

defineTest(
  'fails to enable echo while another process has the port, and succeeds once the port is free',
  IPV6,
  async (fixture) => {
    const { near } = fixture
    const events = recordBfdEvents(fixture)
    const other = createSocket({ type: 'udp6', ipv6Only: true })
    other.bind(3785, '::')
    await once(other, 'listening')
    const pair = { ...events, ...(await connectSessions(fixture)) }
    await exchangeFirstPackets(fixture, pair)
    const echo = { intervalUs: 20_000, detectUs: 200_000 }
    assert.throws(() => near.setEcho(pair.nearSession, echo), hasErrorCode('addressInUse'))
    await fixture.advance(400)
    assert.deepEqual(
      [near.sessionCounters(pair.nearSession).echoOut, near.counters().sendErrors, events.timeouts],
      [0, 0, []],
    )
    other.close()
    await once(other, 'close')
    near.setEcho(pair.nearSession, echo)
    assert.ok(await fixture.waitUntil(() => near.sessionCounters(pair.nearSession).echoIn >= 5))
  },
)

defineTest('skips the slow neighbor table lookup while IPv4 echo packets keep returning', IPV4, async (fixture) => {
  const { near } = fixture
  const pair = { ...recordBfdEvents(fixture), ...(await connectSessions(fixture)) }
  await exchangeFirstPackets(fixture, pair)
  const countEchoIn = () => near.sessionCounters(pair.nearSession).echoIn
  near.setEcho(pair.nearSession, { intervalUs: 500_000, detectUs: 0 })
  assert.ok(await fixture.waitUntil(() => countEchoIn() >= 2))
  const [mac] = execFileSync('ip', ['neigh', 'show', fixture.addresses.far], { encoding: 'utf8' }).match(/\S+:\S+/) ?? [
    '',
  ]
  const setNeighborMac = (lladdr: string) =>
    execFileSync('ip', `neigh replace ${fixture.addresses.far} lladdr ${lladdr} dev near`.split(' '))
  setNeighborMac('02:00:00:00:00:77')
  const before = countEchoIn()
  assert.ok(
    await fixture.waitUntil(() => countEchoIn() >= before + 4),
    'echo packets still go to the cached MAC address',
  )
  near.setEcho(pair.nearSession, null)
  await fixture.advance(1100) // After this long, the peer may have moved.
  near.setEcho(pair.nearSession, { intervalUs: 20_000, detectUs: 0 })
  const lost = near.sessionCounters(pair.nearSession)
  assert.ok(await fixture.waitUntil(() => near.sessionCounters(pair.nearSession).echoOut >= lost.echoOut + 5))
  assert.equal(countEchoIn(), lost.echoIn)
  setNeighborMac(mac)
  assert.ok(await fixture.waitUntil(() => countEchoIn() >= lost.echoIn + 5), 'the neighbor table is queried again')
})

/** Returns the number of packet sockets in this network namespace. */
function countPacketSockets(): number {
  return readFileSync('/proc/net/packet', 'utf8').trim().split('\n').length - 1
}

defineTest('keeps a packet socket open only while IPv4 echo needs it', IPV4, async (fixture) => {
  const { near } = fixture
  fixture.setForwarding('near', true)
  fixture.setForwarding('far', true)
  const pair = { ...recordBfdEvents(fixture), ...(await connectSessions(fixture)) }
  await exchangeFirstPackets(fixture, pair)
  assert.equal(countPacketSockets(), 0)
  near.setEcho(pair.nearSession, { intervalUs: 20_000, detectUs: 0 })
  assert.equal(countPacketSockets(), 1)
  near.setEcho(pair.nearSession, null)
  assert.ok(await fixture.waitUntil(() => countPacketSockets() === 0))
  near.setEcho(pair.nearSession, { intervalUs: 20_000, detectUs: 0 })
  assert.ok(await fixture.waitUntil(() => near.sessionCounters(pair.nearSession).echoIn >= 5))
  near.closeSession(pair.nearSession)
  assert.ok(await fixture.waitUntil(() => countPacketSockets() === 0))
})

for (const device of [undefined, 'near']) {
  const boundBy = device === undefined ? 'the session' : 'the socket'
  defineTest(
    `reports a session as cut off when the interface that ${boundBy} is bound to is recreated`,
    IPV4,
    async (fixture) => {
      const { near, far, addresses } = fixture
      const { received } = recordBfdEvents(fixture)
      const openNearSocket = () =>
        near.openSocket({ address: '0.0.0.0', port: BFD_CONTROL_PORT }, { ttl: 255, ...(device ? { device } : {}) })
      const peer = { ...buildBfdPeer(addresses.far, addresses.near, NEAR_DISCRIMINATOR), device: 'near' }
      const socket = openNearSocket()
      const session = near.openSession(socket, peer)
      const farSocket = await far.openSocket({ address: '0.0.0.0', port: BFD_CONTROL_PORT }, { ttl: 255 })
      const farSession = await far.openSession(
        farSocket,
        buildBfdPeer(addresses.near, addresses.far, FAR_DISCRIMINATOR),
      )
      assert.equal(near.isDeviceDeleted(session), false)
      await fixture.recreateLink()
      assert.equal(near.isDeviceDeleted(session), true)
      const { sendErrors } = near.counters()
      near.send(session, buildPacket(1, FAR_DISCRIMINATOR))
      assert.equal(near.counters().sendErrors, sendErrors + 1)
      near.closeSocket(socket)
      assert.equal(near.isDeviceDeleted(session), false)
      const again = near.openSession(openNearSocket(), peer)
      await far.send(farSession, buildPacket(2, NEAR_DISCRIMINATOR))
      assert.ok(await fixture.waitUntil(() => received.length === 1))
      assert.deepEqual([received[0]?.session, near.isDeviceDeleted(again)], [again, false])
    },
  )
}
