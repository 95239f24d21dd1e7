// SPDX-License-Identifier: Apache-2.0
/**
 * Tests BFDProfile options against FRR and BIRD: interval changes without a flap, echo mode, passive mode, strictStart,
 * and two BGPPeers that share a session. bfd-profiles.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Frr } from '../../lab/routers/frr.ts'
import { profileOf } from '../../lab/routers/frr-config.ts'
import type { BfdPlan, Kind, NeighborPlan, Router } from '../../lab/routers/router.ts'
import { encode } from '../../src/bfd/codec.ts'
import { bfdProfile, every, nodeAt, OURS, THEIRS, theirs } from './bfd-objects.ts'
import {
  drop,
  isUp,
  type OurPeer,
  ourPeer,
  ourPeerIs,
  ourPeers,
  type Said,
  saidOf,
  saidSince,
  theirBfd,
  undrop,
} from './bfd-scene.ts'
import { advertisement, type Manifest, node, peer, pool, service } from './bgp-objects.ts'
import { BgpScene, eventually } from './bgp-scene.ts'

type Row = Readonly<{ name: string; kind: Kind; profile: object; bfd?: BfdPlan; ipv6?: boolean }>

const ECHO_MS = 100
const ECHOES = {
  kind: 'frr',
  profile: { ...every(300), echoMode: true, echoInterval: ECHO_MS },
  bfd: theirs(300, 3, { echoMs: ECHO_MS }),
} as const
const ROWS: readonly Row[] = [
  { name: 'frr', kind: 'frr', profile: every(400), bfd: theirs(100) },
  { name: 'bird', kind: 'bird', profile: every(400), bfd: theirs(100) },
  { name: 'echo', ...ECHOES },
  // FRR handles IPv6 echo differently: it addresses its packets to the peer, and bfdd, not the kernel, loops the
  // speaker's.
  { name: 'echo6', ipv6: true, ...ECHOES },
  {
    name: 'passive',
    kind: 'frr',
    profile: { ...every(200), passiveMode: true },
    bfd: theirs(200, 3, { isPassive: true }),
  },
  {
    name: 'passive-bird',
    kind: 'bird',
    profile: { ...every(200), passiveMode: true },
    bfd: theirs(200, 3, { isPassive: true }),
  },
  { name: 'listener', kind: 'frr', profile: { ...every(200), passiveMode: true }, bfd: theirs(200) },
  { name: 'strict', kind: 'frr', profile: { ...every(200), strictStart: true } },
  { name: 'shared', kind: 'bird', profile: every(200), bfd: theirs(200) },
]

const scene = await BgpScene.build(['node', ...ROWS.map(({ name }) => name)])
const us = scene.ipv4('node')

function endsOf({ name, ipv6 }: Row): Pick<NeighborPlan, 'address' | 'localAddress'> {
  return ipv6
    ? { address: scene.ipv6('node'), localAddress: scene.ipv6(name) }
    : { address: us, localAddress: scene.ipv4(name) }
}

function bgpPeer(row: Row, more: object = {}): object {
  return { myASN: OURS, peerASN: THEIRS, peerAddress: endsOf(row).localAddress, bfdProfile: row.name, ...more }
}

async function startRouter(row: Row): Promise<[string, Router]> {
  const { name, kind, bfd } = row
  const router = scene.router(kind, name, ['zebra', 'bfdd'])
  const neighbor = nodeAt(endsOf(row), bfd && { bfd })
  await router.start({ asn: THEIRS, routerId: scene.ipv4(name), neighbors: [neighbor] })
  return [name, router]
}

function profiles(changed: Readonly<Record<string, object>> = {}): Manifest[] {
  return ROWS.map(({ name, profile }) => bfdProfile(name, changed[name] ?? profile))
}

scene.write('base', [
  node('node', us),
  pool(),
  // Echo mode cannot be combined with IPv6 addresses, which the pool contains.
  advertisement('most', { peers: ROWS.flatMap(({ name, bfd }) => (bfd?.echoMs ? [] : [name])) }),
  ...service('web', ['198.51.100.7']),
  ...ROWS.map((row) => peer(row.name, bgpPeer(row))),
  ...ROWS.filter(({ name }) => name === 'shared').map((row) => peer('shared-again', bgpPeer(row, { peerPort: 1790 }))),
])
scene.write('profiles', profiles())
// A router loops echo packets back by IP forwarding.
await scene.host('echo').run(['sysctl', '-qw', 'net.ipv4.ip_forward=1'])
const routers = new Map(await Promise.all(ROWS.map(startRouter)))
const speaker = await scene.speaker('node')

const told = (name: string) => (): readonly Said[] => saidOf(scene, speaker, name)

function routerOf(name: string): Router {
  const router = routers.get(name)
  assert(router)
  return router
}

async function ours(name: string, isSo: (peer: OurPeer) => boolean): Promise<OurPeer> {
  const says = (): string => `${routerOf(name).describe()} ${JSON.stringify(told(name)(), null, 1)}`
  return await ourPeerIs({ host: 'node', name, says }, isSo)
}

type FrrPeer = Readonly<{
  peer: string
  uptime: number
  'remote-transmit-interval': number
  'remote-receive-interval': number
  'remote-echo-receive-interval': number
  'session-down': number
  'echo-packet-input': number
  'control-packet-input': number
}>

async function frrTells(name: string, what: 'peers' | 'peers counters'): Promise<FrrPeer> {
  const router = routerOf(name)
  assert(router instanceof Frr)
  const all: readonly FrrPeer[] = JSON.parse(await router.ask('bfdd', `show bfd ${what} json`))
  const found = all.find((one) => one.peer === us || one.peer === scene.ipv6('node'))
  assert(found, `${name} has no BFD session with the node`)
  return found
}

await suite('BFDProfile options', { concurrency: 4 }, () => {
  test('changed BFD intervals are renegotiated with FRR and BIRD without a flap', async () => {
    for (const name of ['frr', 'bird']) await ours(name, isUp)
    await birdHas(/ Up .* 0\.400 +1\.200$/)
    await eventually(
      async () => ((await frrTells('frr', 'peers')).uptime >= 1 ? true : undefined),
      () => 'uptime',
    )
    const before = await frrTells('frr', 'peers')
    assert.equal(before['remote-transmit-interval'], 400)
    // FRR recreates its BFD session when BGP comes up, which may flap BGP. Take the baseline after that.
    const counts = { frr: await counted('frr'), bird: await counted('bird') }
    const beforeMs = await birdUpAtMs()
    scene.write('profiles', profiles({ frr: every(150, 5), bird: every(250, 4) }))
    const after = await eventually(
      async () => {
        const seen = await frrTells('frr', 'peers')
        return seen['remote-transmit-interval'] === 150 && seen['remote-receive-interval'] === 150 ? seen : undefined
      },
      async () => JSON.stringify(await frrTells('frr', 'peers')),
    )
    assert.ok(after.uptime >= before.uptime)
    await birdHas(/ Up .* 0\.250 +1\.000$/)
    assert.ok(Math.abs((await birdUpAtMs()) - beforeMs) < 100, "BIRD's session has stayed up")
    await ours('frr', (one) => isUp(one) && one.bfd?.intervalMs === 150)
    await ours('bird', (one) => isUp(one) && one.bfd?.intervalMs === 250)
    const says = JSON.stringify([told('frr')(), told('bird')()], null, 1)
    assert.deepEqual({ frr: await counted('frr'), bird: await counted('bird') }, counts, says)
    assert.equal((await frrTells('frr', 'peers counters'))['session-down'], 0)
  })

  for (const name of ['echo', 'echo6']) {
    test(`BFD echo (${name}) works both ways with FRR, slows control packets to one per second, and detects echo loss`, async () => {
      const { bfd } = await ours(name, (one) => isUp(one) && (one.bfd?.counters.echoIn ?? 0) > 10)
      assert.deepEqual(bfd?.echo, { intervalMs: ECHO_MS, detectMs: 3 * ECHO_MS })
      assert.ok(bfd.detectMs >= 3000, `the control packet detection time is ${bfd.detectMs} ms`)
      await eventually(
        async () => ((await frrTells(name, 'peers counters'))['echo-packet-input'] > 10 ? true : undefined),
        async () => `FRR's echo packets are not looped back: ${JSON.stringify(await frrTells(name, 'peers counters'))}`,
      )
      if (name === 'echo6') await ours(name, (one) => (one.bfd?.counters.looped ?? 0) > 10)
      const rate = await controlRate(name)
      assert.ok(rate < 2.5, `FRR sends ${rate} control packets a second`)
      const sinceMs = Date.now()
      await drop(routerOf(name), 'forward udp dport 3785', 'input udp dport 3785')
      // FRR loses its own echo packets too and may end BGP first, so the reason is read from the BFD log entry.
      await saidSince(told(name), 'sessionDown', sinceMs)
      const down = await saidSince(told(name), 'bfdDown', sinceMs)
      assert.match(
        down.msg,
        /no echo came back for 300 ms \(Echo Function Failed\)|peer says it is down \(Echo Function/,
      )
      await undrop(routerOf(name))
      await ours(name, (one) => isUp(one) && (one.bfd?.echo ?? null) !== null)
    })
  }

  for (const name of ['passive', 'passive-bird']) {
    test(`BFD stays down when both sides are passive (${name}), and BGP runs without it`, async () => {
      // FRR recreates its session when BGP comes up. Ending the old one sends one packet, to which the speaker replies.
      await ours(name, ({ state, bfd }) => state === 'Established' && bfd?.state === 'Down')
      await sleep(1500) // An active side would have sent packets by then.
      const { bfd, flaps } = await ourPeer('node', name)
      assert.deepEqual([bfd?.upEvents, flaps], [0, 0])
      assert.ok((bfd?.counters.controlIn ?? 9) <= 1, 'the passive router sent packets')
      assert.equal((await theirBfd(routerOf(name), us)).isUp, false)
    })
  }

  test('BFD in passive mode comes up when the router initiates', async () => {
    await ours('listener', isUp)
  })

  test('strictStart delays BGP until BFD is up, then connects immediately', async () => {
    await ours('strict', ({ state, withheld }) => state !== 'Established' && withheld?.reason === 'waitsForBfd')
    const router = routerOf('strict')
    assert.ok(router instanceof Frr)
    const profile = profileOf(us)
    const sinceMs = Date.now()
    await router.ask('bfdd', `configure terminal\nbfd\nprofile ${profile}\ntransmit-interval 200`)
    await router.command(`configure terminal\nrouter bgp ${THEIRS}\nneighbor ${us} bfd profile ${profile}`)
    await ours('strict', isUp)
    const [bfdUp, bgpUp] = [
      await saidSince(told('strict'), 'bfdUp', sinceMs),
      await saidSince(told('strict'), 'sessionUp', sinceMs),
    ]
    const tookMs = bgpUp.atMs - bfdUp.atMs
    assert.ok(tookMs >= 0 && tookMs < 1000, `BGP was up ${tookMs} ms after BFD`)
  })

  test('two BGPPeers with the same address share one BFD session', async () => {
    await ours('shared', isUp)
    const { bfd } = await ourPeers('node')
    const there = bfd.filter(({ address }) => address === scene.ipv4('shared'))
    assert.deepEqual(
      there.map(({ peers }) => peers),
      [['shared', 'shared-again']],
    )
  })

  test('a BFD packet with the Authentication bit is dropped and counted without affecting the session', async () => {
    await ours('shared', isUp)
    const packet = encode({
      state: 'AdminDown',
      diag: 'none',
      poll: false,
      final: false,
      controlPlaneIndependent: false,
      demand: false,
      detectMult: 3,
      myId: 1,
      yourId: 0,
      desiredMinTxUs: 1e6,
      requiredMinRxUs: 1e6,
      requiredMinEchoRxUs: 0,
    })
    // Simple Password section (RFC 5880 §4.2) with key ID 1 and a one-octet password.
    const bytes = Buffer.from([...packet, 1, 4, 1, 0x78])
    bytes[1] = 0x04
    bytes[3] = bytes.length
    await sendFrom('shared', bytes)
    await eventually(
      async () => ((await ourPeers('node')).bfdDropped['authentication'] === 1 ? true : undefined),
      async () => JSON.stringify((await ourPeers('node')).bfdDropped),
    )
    const { flaps, bfd } = await ourPeer('node', 'shared')
    assert.deepEqual([flaps, bfd?.state, bfd?.downEvents], [0, 'Up', 0])
  })
})

/** Sends a BFD packet from the router's address with TTL 255, as RFC 5881 requires. */
async function sendFrom(name: string, bytes: Buffer): Promise<void> {
  const program = `
    const socket = require('node:dgram').createSocket('udp4')
    socket.bind(0, '${scene.ipv4(name)}', () => {
      socket.setTTL(255)
      socket.send(Buffer.from('${bytes.toString('hex')}', 'hex'), 3784, '${us}', () => socket.close())
    })`
  await scene.host(name).run([process.execPath, '-e', program])
}

/** Returns the peer's number of BGP flaps and of BFD up events. */
async function counted(name: string): Promise<readonly (number | undefined)[]> {
  const { flaps, bfd } = await ourPeer('node', name)
  return [flaps, bfd?.upEvents]
}

/** Returns the time of day since which BIRD's session is up. The value varies by a millisecond between queries. */
async function birdUpAtMs(): Promise<number> {
  const [, since = ''] = await birdHas(/ Up +(\S+)/)
  return Date.parse(`2000-01-01T${since}Z`)
}

async function birdTells(): Promise<string> {
  return (await theirBfd(routerOf('bird'), us)).text.trimEnd()
}

async function birdHas(words: RegExp): Promise<RegExpExecArray> {
  return await eventually(async () => words.exec(await birdTells()) ?? undefined, birdTells)
}

/** Returns the control packets per second from the peer, measured over 2 s in which the session stayed up. */
async function controlRate(name: string): Promise<number> {
  for (;;) {
    await sleep(1000)
    const [before, startedMs] = [(await ourPeer('node', name)).bfd, performance.now()]
    await sleep(2000)
    const after = (await ourPeer('node', name)).bfd
    const seconds = (performance.now() - startedMs) / 1000
    assert(before && after)
    if (after.downEvents === before.downEvents && after.echo && before.echo) {
      return (after.counters.controlIn - before.counters.controlIn) / seconds
    }
  }
}
