// SPDX-License-Identifier: Apache-2.0
/**
 * Tests BFD sockets and the echo function on Linux. bfd-router.test.ts runs this file in a dedicated network namespace.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { BfdPeer, ReflexId } from '../../src/lib/bfd-reflex.ts'
import { type KernelStage, openKernelStage } from './bfd-router-scene.ts'
import {
  bfdRouterContract,
  FAR_ID,
  hear,
  introduce,
  isFault,
  NEAR_ID,
  PORT,
  packet,
  peerOf,
  SILENT,
  wildcard,
} from './bfd-router-suite.ts'

const IPV4 = ['198.51.0.1', '198.51.0.2'] as const
const IPV6 = ['fd51::1', 'fd51::2'] as const
const LINK_LOCAL = ['fe80::1', 'fe80::2'] as const
const FAMILIES = [
  ['IPv4', IPV4],
  ['IPv6', IPV6],
] as const

for (const [family, [near, far]] of FAMILIES)
  bfdRouterContract(`kernel, ${family}`, () => openKernelStage({ near, far }))

function on(title: string, [near, far]: readonly [string, string], body: (stage: KernelStage) => Promise<void>): void {
  void test(`BFD fast path (kernel) ${title}`, async () => {
    const stage = await openKernelStage({ near, far })
    try {
      await body(stage)
    } finally {
      await stage.close()
    }
  })
}

type Ends = Readonly<{ nearSession: ReflexId; farSession: ReflexId }>

async function connectBy(stage: KernelStage, suffix: string, sockets: readonly [ReflexId, ReflexId]): Promise<Ends> {
  const { near, far, at } = stage
  const by = (peer: BfdPeer, device: string): BfdPeer => ({ ...peer, device: `${device}${suffix}` })
  const id = suffix === '' ? 0 : 1
  const nearSession = near.openSession(sockets[0], by(peerOf(at.far, at.near, NEAR_ID + id), 'near'))
  const farSession = await far.openSession(sockets[1], by(peerOf(at.near, at.far, FAR_ID + id), 'far'))
  return { nearSession, farSession }
}

async function openSockets({ near, far, at }: KernelStage): Promise<readonly [ReflexId, ReflexId]> {
  const local = { address: wildcard(at.near), port: PORT }
  return [near.openSocket(local, { ttl: 255 }), await far.openSocket(local, { ttl: 255 })]
}

on('treats the same link-local address on two interfaces as two peers', LINK_LOCAL, async (stage) => {
  const { near, far } = stage
  const { told, silences } = hear(stage)
  const sockets = await openSockets(stage)
  const first = await connectBy(stage, '', sockets)
  const second = await connectBy(stage, '2', sockets)
  await far.send(first.farSession, packet(1, 0))
  await far.send(second.farSession, packet(2, 0))
  await far.send(second.farSession, packet(3, NEAR_ID + 1))
  assert.ok(await stage.until(() => told.length === 3))
  const heard = told.map(({ session, bytes, from }) => `${bytes[7]} to ${session} from ${from.address}`)
  assert.deepEqual(
    new Set(heard),
    new Set([
      `1 to ${first.nearSession} from fe80::2`,
      `2 to ${second.nearSession} from fe80::2`,
      `3 to ${second.nearSession} from fe80::2`,
    ]),
  )
  await far.send(first.farSession, packet(4, NEAR_ID + 1))
  assert.ok(await stage.until(() => near.counters().dropped.interface === 1))
  near.send(second.nearSession, packet(5, FAR_ID + 1))
  assert.ok(await stage.until(async () => (await far.told()).length === 1))
  assert.equal((await far.told())[0]?.session, second.farSession)
  near.setEcho(second.nearSession, { intervalUs: 20_000, detectUs: 400_000 })
  assert.ok(await stage.until(() => near.sessionCounters(second.nearSession).echoIn >= 5))
  assert.ok((await far.sessionCounters(second.farSession)).looped >= 5)
  assert.deepEqual(silences, [])
})

for (const [family, at] of FAMILIES) {
  on(`neither sends nor receives ${family} packets on an interface that the peer is not on`, at, async (stage) => {
    const { near, far } = stage
    const { told } = hear(stage)
    const sockets = await openSockets(stage)
    const elsewhere = near.openSession(sockets[0], { ...peerOf(at[1], at[0], NEAR_ID), device: 'near2' })
    const farSession = await far.openSession(sockets[1], { ...peerOf(at[0], at[1], FAR_ID), device: 'far' })
    await far.send(farSession, packet(1, NEAR_ID))
    assert.ok(await stage.until(() => near.counters().dropped.interface === 1))
    near.send(elsewhere, packet(1, FAR_ID))
    const here = near.openSession(sockets[0], { ...peerOf(at[1], at[0], NEAR_ID), device: 'near' })
    await far.send(farSession, packet(2, NEAR_ID))
    assert.ok(await stage.until(() => told.length === 1))
    assert.equal(told[0]?.session, here)
    near.send(here, packet(2, FAR_ID))
    assert.ok(await stage.until(async () => (await far.told()).length > 0))
    assert.deepEqual(
      (await far.told()).map(({ bytes }) => bytes[7]),
      [2],
    )
  })

  on(`sends and receives ${family} packets only on the interface to which the socket is bound`, at, async (stage) => {
    const { near, far } = stage
    const { told } = hear(stage)
    const local = { address: wildcard(at[0]), port: PORT }
    const sockets = [
      near.openSocket(local, { ttl: 255, device: 'near2' }),
      near.openSocket(local, { ttl: 255, device: 'near' }),
    ]
    const farSocket = await far.openSocket(local, { ttl: 255 })
    const farSession = await far.openSession(farSocket, { ...peerOf(at[0], at[1], FAR_ID), device: 'far' })
    await far.send(farSession, packet(1, NEAR_ID))
    assert.ok(await stage.until(() => told.length === 1))
    assert.deepEqual([told[0]?.socket, told[0]?.session], [sockets[1], null])
    const [wrong, right] = sockets.map((socket) => near.openSession(socket, peerOf(at[1], at[0], NEAR_ID)))
    near.send(wrong ?? 0, packet(1, FAR_ID))
    near.send(right ?? 0, packet(2, FAR_ID))
    assert.ok(await stage.until(async () => (await far.told()).length > 0))
    assert.deepEqual(
      (await far.told()).map(({ bytes }) => bytes[7]),
      [2],
    )
  })
}

on('leaves the looping of IPv4 echo packets to a kernel that has forwarding enabled', IPV4, async (stage) => {
  const { near, far } = stage
  stage.forward('far', true)
  const heard = hear(stage)
  const ends = { ...heard, ...(await connectEnds(stage)) }
  await introduce(stage, ends)
  near.setEcho(ends.nearSession, { intervalUs: 20_000, detectUs: 400_000 })
  // The packet socket of the far end sees the near end's echo packets.
  await far.setEcho(ends.farSession, { intervalUs: 20_000, detectUs: 0 })
  assert.ok(await stage.until(() => near.sessionCounters(ends.nearSession).echoIn >= 10))
  const { echoIn, echoOut } = near.sessionCounters(ends.nearSession)
  assert.ok(echoIn <= echoOut)
  assert.equal((await far.sessionCounters(ends.farSession)).looped, 0)
  assert.deepEqual(heard.silences, [])
})

async function connectEnds(
  stage: KernelStage,
): Promise<Ends & Readonly<{ nearSocket: ReflexId; farSocket: ReflexId }>> {
  const { near, far, at } = stage
  const [nearSocket, farSocket] = await openSockets(stage)
  const nearSession = near.openSession(nearSocket, peerOf(at.far, at.near, NEAR_ID))
  const farSession = await far.openSession(farSocket, peerOf(at.near, at.far, FAR_ID))
  return { nearSocket, farSocket, nearSession, farSession }
}

for (const [family, at] of FAMILIES) {
  on(
    `ignores forged ${family} echo replies, and loops back a peer's echo packets with a decremented TTL`,
    at,
    async (stage) => {
      const { near } = stage
      const heard = hear(stage)
      const ends = { ...heard, ...(await connectEnds(stage)) }
      await introduce(stage, ends)
      near.setEcho(ends.nearSession, { intervalUs: 20_000, detectUs: 400_000 })
      await stage.far.closeSession(ends.farSession)
      await stage.pass(100) // Let the packets in flight return.
      const before = near.sessionCounters(ends.nearSession)
      const bytes = Buffer.alloc(24)
      bytes.writeUInt32BE(NEAR_ID, 4)
      bytes.writeUInt32BE(7, 12)
      const made = { to: at[0], port: 3785, from: at[1], bytes, times: 20 }
      await stage.strange({ ...made, ttl: 254 })
      assert.ok(await stage.until(() => heard.silences.length === 1))
      assert.ok(near.counters().dropped.ttl >= 20)
      await stage.strange({ ...made, ttl: 255 })
      assert.ok(await stage.until(() => near.sessionCounters(ends.nearSession).looped === before.looped + 20))
      assert.equal(near.sessionCounters(ends.nearSession).echoIn, before.echoIn)
    },
  )

  on(`rate-limits the looping of a flood of ${family} echo packets`, at, async (stage) => {
    const { near } = stage
    hear(stage)
    const { nearSession } = await connectEnds(stage)
    const flood = { to: at[0], port: 3785, from: at[1], ttl: 255, bytes: Buffer.alloc(24), times: 100 }
    for (let i = 0; i < 6; i++) await stage.strange(flood)
    const looped = () => near.sessionCounters(nearSession).looped
    // Some packets may be lost earlier, when the socket buffer overflows.
    assert.ok(await stage.until(() => looped() >= 200 && near.counters().dropped.flood >= 50))
    assert.ok(looped() <= 400, `${looped()} packets were looped back`) // The rate limit for two seconds.
    await stage.strange({ ...flood, bytes: Buffer.alloc(257), times: 1 })
    assert.ok(await stage.until(() => near.counters().dropped.oversized === 1))
  })

  on(`does not loop back ${family} echo packets from a host without a session`, at, async (stage) => {
    const { near, far } = stage
    hear(stage)
    const { nearSession } = await connectEnds(stage)
    const other = at[1].replace(/2$/, '9') // No session uses this address.
    await stage.strange({ to: at[0], port: 3785, from: other, ttl: 255, bytes: Buffer.alloc(24), times: 20 })
    await stage.strange({ to: at[0], port: 3785, from: at[1], ttl: 255, bytes: Buffer.alloc(24), times: 1 })
    assert.ok(await stage.until(() => near.sessionCounters(nearSession).looped === 1))
    assert.deepEqual(await far.told(), [])
  })
}

on('throws noAddress for a non-local source address and noLink for a missing interface', IPV4, async (stage) => {
  const { near, at } = stage
  const [socket] = await openSockets(stage)
  assert.throws(() => near.openSession(socket, peerOf(at.far, '198.51.0.77', NEAR_ID)), isFault('noAddress'))
  const nowhere = { ...peerOf(at.far, at.near, NEAR_ID), device: 'nowhere' }
  assert.throws(() => near.openSession(socket, nowhere), isFault('noLink'))
  assert.throws(
    () => near.openSocket({ address: '0.0.0.0', port: 1 }, { ttl: 255, device: 'nowhere' }),
    isFault('noLink'),
  )
  const long = { ...nowhere, device: 'a-name-of-sixteen' }
  assert.throws(() => near.openSession(socket, long), isFault('noLink'))
  const session = near.openSession(socket, { ...peerOf(at.far, at.near, NEAR_ID), device: 'near' })
  near.setSession(session, SILENT, false)
})

on(
  'fails to enable echo while another process has the port, and succeeds once the port is free',
  IPV6,
  async (stage) => {
    const { near } = stage
    const heard = hear(stage)
    const other = createSocket({ type: 'udp6', ipv6Only: true })
    other.bind(3785, '::')
    await once(other, 'listening')
    const ends = { ...heard, ...(await connectEnds(stage)) }
    await introduce(stage, ends)
    const echo = { intervalUs: 20_000, detectUs: 200_000 }
    assert.throws(() => near.setEcho(ends.nearSession, echo), isFault('addressInUse'))
    await stage.pass(400)
    assert.deepEqual(
      [near.sessionCounters(ends.nearSession).echoOut, near.counters().unsent, heard.silences],
      [0, 0, []],
    )
    other.close()
    await once(other, 'close')
    near.setEcho(ends.nearSession, echo)
    assert.ok(await stage.until(() => near.sessionCounters(ends.nearSession).echoIn >= 5))
  },
)

on('skips the slow neighbor table lookup while IPv4 echo packets keep returning', IPV4, async (stage) => {
  const { near } = stage
  const ends = { ...hear(stage), ...(await connectEnds(stage)) }
  await introduce(stage, ends)
  const echoIn = () => near.sessionCounters(ends.nearSession).echoIn
  near.setEcho(ends.nearSession, { intervalUs: 500_000, detectUs: 0 })
  assert.ok(await stage.until(() => echoIn() >= 2))
  const [mac] = execFileSync('ip', ['neigh', 'show', stage.at.far], { encoding: 'utf8' }).match(/\S+:\S+/) ?? ['']
  const say = (is: string) => execFileSync('ip', `neigh replace ${stage.at.far} lladdr ${is} dev near`.split(' '))
  say('02:00:00:00:00:77')
  const before = echoIn()
  assert.ok(await stage.until(() => echoIn() >= before + 4), 'echo packets still go to the cached MAC address')
  near.setEcho(ends.nearSession, null)
  await stage.pass(1100) // After this long, the peer may have moved.
  near.setEcho(ends.nearSession, { intervalUs: 20_000, detectUs: 0 })
  const lost = near.sessionCounters(ends.nearSession)
  assert.ok(await stage.until(() => near.sessionCounters(ends.nearSession).echoOut >= lost.echoOut + 5))
  assert.equal(echoIn(), lost.echoIn)
  say(mac)
  assert.ok(await stage.until(() => echoIn() >= lost.echoIn + 5), 'the neighbor table is queried again')
})

/** Returns the number of packet sockets in this network namespace. */
function packetSockets(): number {
  return readFileSync('/proc/net/packet', 'utf8').trim().split('\n').length - 1
}

on('keeps a packet socket open only while IPv4 echo needs it', IPV4, async (stage) => {
  const { near } = stage
  stage.forward('near', true)
  stage.forward('far', true)
  const ends = { ...hear(stage), ...(await connectEnds(stage)) }
  await introduce(stage, ends)
  assert.equal(packetSockets(), 0)
  near.setEcho(ends.nearSession, { intervalUs: 20_000, detectUs: 0 })
  assert.equal(packetSockets(), 1)
  near.setEcho(ends.nearSession, null)
  assert.ok(await stage.until(() => packetSockets() === 0))
  near.setEcho(ends.nearSession, { intervalUs: 20_000, detectUs: 0 })
  assert.ok(await stage.until(() => near.sessionCounters(ends.nearSession).echoIn >= 5))
  near.closeSession(ends.nearSession)
  assert.ok(await stage.until(() => packetSockets() === 0))
})

for (const device of [undefined, 'near']) {
  const where = device === undefined ? 'the session' : 'the socket'
  on(`reports a session as cut off when the interface that ${where} is bound to is recreated`, IPV4, async (stage) => {
    const { near, far, at } = stage
    const { told } = hear(stage)
    const open = () => near.openSocket({ address: '0.0.0.0', port: PORT }, { ttl: 255, ...(device ? { device } : {}) })
    const peer = { ...peerOf(at.far, at.near, NEAR_ID), device: 'near' }
    const socket = open()
    const session = near.openSession(socket, peer)
    const farSocket = await far.openSocket({ address: '0.0.0.0', port: PORT }, { ttl: 255 })
    const farSession = await far.openSession(farSocket, peerOf(at.near, at.far, FAR_ID))
    assert.equal(near.isCutOff(session), false)
    await stage.remake()
    assert.equal(near.isCutOff(session), true)
    const { unsent } = near.counters()
    near.send(session, packet(1, FAR_ID))
    assert.equal(near.counters().unsent, unsent + 1)
    near.closeSocket(socket)
    assert.equal(near.isCutOff(session), false)
    const again = near.openSession(open(), peer)
    await far.send(farSession, packet(2, NEAR_ID))
    assert.ok(await stage.until(() => told.length === 1))
    assert.deepEqual([told[0]?.session, near.isCutOff(again)], [again, false])
  })
}
