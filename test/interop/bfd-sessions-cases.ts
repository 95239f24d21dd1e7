// SPDX-License-Identifier: Apache-2.0
/**
 * Tests single-hop BFD sessions with FRR or BIRD, selected by the first argument: they come up and fail in every
 * possible way. The BGP hold time is 90 s, so only BFD can end a BGP session in time. bfd-sessions.test.ts runs this
 * file.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { Kind, NeighborPlan, Router } from '../../lab/routers/router.ts'
import { freeze } from '../lab/wire-namespace.ts'
import { bfdProfile, every, nodeAt, OURS, THEIRS, theirs } from './bfd-objects.ts'
import {
  drop,
  metricsOf,
  ourPeer,
  ourPeers,
  type Said,
  saidOf,
  saidSince,
  setCable,
  theirBfd,
  undrop,
  waitForStableBfd,
} from './bfd-scene.ts'
import { advertisement, node, peer, pool, service } from './bgp-objects.ts'
import { BgpScene, eventually } from './bgp-scene.ts'

const KINDS: readonly Kind[] = ['frr', 'bird']
const kind = KINDS.find((name) => name === process.argv[2]) ?? 'frr'
const INTERVAL_MS = 200
/**
 * Upper bound for detecting a failure. It allows for one extra interval and a loaded machine, and is far below any BGP
 * timer.
 */
const NOTICED_MS = 3 * INTERVAL_MS + 4000
const SILENT = /nothing was heard for 600 ms \(Control Detection Time Expired\)/
/** On a graceful stop, FRR signals the end of the BFD session, whereas BIRD just stops sending. */
const FAREWELL = kind === 'frr' ? /the peer (?:says it is down|has switched BFD off)/ : SILENT
const BFD_UDP = 'udp dport 3784'

const FORGED = 10
/** Script that sends BFD Down packets from the first address to the second, as any host on the link could. */
const FORGER = `
const [, from, to] = process.argv
const socket = require('node:dgram').createSocket('udp4')
const packet = Buffer.from('2040031800001234000000000003d0900003d09000000000', 'hex')
socket.bind(0, from, () => {
  socket.setTTL(255)
  let left = ${FORGED}
  const timer = setInterval(() => {
    socket.send(packet, 3784, to)
    if (--left === 0) clearInterval(timer), setTimeout(() => socket.close(), 100)
  }, 50)
})`

type Row = Readonly<{
  /** Name of the case, and also of its host and its BGPPeer. */
  name: string
  title: string
  ipv6?: boolean
  profile?: string
  breakIt: (router: Router) => Promise<unknown>
  /** Expected log message for the end of the BFD session. */
  bfd: RegExp
  /** Expected log message for the end of the BGP session, if the cause may be other than BFD. */
  bgp?: RegExp
  /** Reverts the failure. If absent, the failure stays in place. */
  mend?: (router: Router) => Promise<unknown>
}>

const ROWS: readonly Row[] = [
  {
    name: 'killed',
    title: 'BFD detects a killed router and recovers when it restarts',
    breakIt: async (router) => router.signal('SIGKILL'),
    bfd: SILENT,
    // The router's kernel closes the TCP connection, so BGP may notice before BFD.
    bgp: /BFD: nothing was heard|closed|reset|connection/i,
    mend: async (router) => {
      await router.stop()
      await start(router)
    },
  },
  {
    name: 'restarted',
    title: 'BFD detects a gracefully stopped router and recovers when it restarts',
    breakIt: async (router) => router.stop(),
    bfd: FAREWELL,
    bgp: /BFD|cease|closed|reset|connection/i,
    mend: start,
  },
  {
    name: 'frozen',
    title: 'BFD detects a router suspended by SIGSTOP and recovers when it resumes',
    breakIt: async (router) => router.signal('SIGSTOP'),
    bfd: SILENT,
    mend: async (router) => router.signal('SIGCONT'),
  },
  {
    name: 'unplugged',
    title: "BFD detects that the router's link is down and recovers when it is up",
    breakIt: async ({ host }) => setCable(host.name, 'down'),
    bfd: SILENT,
    mend: async ({ host }) => setCable(host.name, 'up'),
  },
  {
    name: 'unheard',
    title: "BFD times out when the router stops receiving and no longer sends the speaker's discriminator",
    breakIt: async (router) => drop(router, `input ${BFD_UDP}`),
    bfd: SILENT,
    bgp: new RegExp(`${SILENT.source}|BFD Down|Cease`, 'i'),
    mend: undrop,
  },
  {
    name: 'mute',
    title: "BFD detects the loss of the router's packets and recovers",
    breakIt: async (router) => drop(router, `output ${BFD_UDP}`),
    bfd: SILENT,
    mend: undrop,
  },
  {
    name: 'six',
    title: "BFD over IPv6 detects that the router's link is down and recovers when it is up",
    ipv6: true,
    breakIt: async ({ host }) => setCable(host.name, 'down'),
    bfd: SILENT,
    mend: async ({ host }) => setCable(host.name, 'up'),
  },
  {
    name: 'cease',
    title: 'a BFD-only failure sends Cease/BFD Down immediately, and BGP reconnects as soon as BFD is up',
    profile: 'patient',
    breakIt: async (router) => drop(router, `input ${BFD_UDP}`, `output ${BFD_UDP}`),
    bfd: SILENT,
    mend: undrop,
  },
]

const scene = await BgpScene.build(['node', ...ROWS.map(({ name }) => name)])
const routers = new Map<string, Router>()

function endsOf({ name, ipv6 }: Row): Pick<NeighborPlan, 'address' | 'localAddress'> {
  const [address, localAddress] = ipv6 ? [scene.ipv6('node'), scene.ipv6(name)] : [scene.ipv4('node'), scene.ipv4(name)]
  return { address, localAddress }
}

async function start(router: Router): Promise<void> {
  const row = ROWS.find(({ name }) => name === router.host.name)
  assert(row)
  const neighbor = nodeAt(endsOf(row), { bfd: theirs(INTERVAL_MS) })
  await router.start({ asn: THEIRS, routerId: scene.ipv4(row.name), neighbors: [neighbor] })
}

async function peerOf(row: Row): Promise<ReturnType<typeof peer>> {
  const { localAddress: peerAddress } = endsOf(row)
  return peer(row.name, { myASN: OURS, peerASN: THEIRS, peerAddress, bfdProfile: row.profile ?? 'quick' })
}

scene.write('base', [
  node('node', scene.ipv4('node')),
  pool(),
  advertisement('all'),
  ...service('both', ['198.51.100.7', 'fd11::7']),
  bfdProfile('quick', every(INTERVAL_MS)),
  // The router's detection time is 30 s, so it can only learn of the failure from the speaker's BGP NOTIFICATION.
  bfdProfile('patient', { ...every(INTERVAL_MS, 150), strictStart: true }),
  ...(await Promise.all(ROWS.map(peerOf))),
])
for (const { name } of ROWS) routers.set(name, scene.router(kind, name, ['zebra', 'bfdd']))
await Promise.all(routers.values().map(start))
const speaker = await scene.speaker('node', { flags: ['--port', '7472'] })

const told = (name: string) => (): readonly Said[] => saidOf(scene, speaker, name)

async function isUpOnBothSides(row: Row, router: Router): Promise<void> {
  const says = (): string => `${router.describe()}\n${JSON.stringify(told(row.name)(), null, 1)}`
  await waitForStableBfd({ host: 'node', name: row.name, says })
  const { address } = endsOf(row)
  await eventually(
    async () => ((await theirBfd(router, address)).isUp ? true : undefined),
    async () => `${(await theirBfd(router, address)).text}. ${says()}`,
  )
}

/**
 * Waits until the session has been up for a second. FRR recreates its BFD session whenever BGP comes up, which causes a
 * spurious Down.
 */
async function isSettled(row: Row, router: Router): Promise<void> {
  await isUpOnBothSides(row, router)
  if (kind !== 'frr') return
  const asked = async (): Promise<string> => (await theirBfd(router, endsOf(row).address)).text
  await eventually(async () => (/"uptime":[1-9]/.test(await asked()) ? true : undefined), asked)
}

async function ignored(): Promise<number> {
  return (await ourPeers('node')).bfdDropped['unproven'] ?? 0
}

async function downEventsOf({ name }: Row): Promise<number> {
  const { bfd } = await ourPeer('node', name)
  assert(bfd, `${name} has no BFD`)
  return bfd.downEvents
}

/** Asserts that the speaker promptly logs both BGP and BFD as down, each with the expected reason. */
async function bothAreDown(row: Row, router: Router, sinceMs: number): Promise<void> {
  const bgp = await saidSince(told(row.name), 'sessionDown', sinceMs)
  assert.match(bgp.msg, row.bgp ?? row.bfd)
  const bfd = await saidSince(told(row.name), 'bfdDown', sinceMs)
  assert.match(bfd.msg, row.bfd)
  for (const { atMs, msg } of [bgp, bfd])
    assert.ok(atMs - sinceMs < NOTICED_MS, `${msg}: it took ${atMs - sinceMs} ms. ${router.describe()}`)
}

/**
 * Waits until the router logs the Cease/BFD Down NOTIFICATION (RFC 9384). Its own BFD timer is too slow to be the
 * cause.
 */
async function loggedCease(router: Router): Promise<void> {
  const words =
    kind === 'frr'
      ? /received from neighbor \S+ 6\/10 \(Cease\/BFD Down\)/
      : /Received: BFD (?:s|S)ession down|Received: .*6\.10/
  await eventually(
    async () => (words.test(router.log()) ? true : undefined),
    () => router.log().split('\n').slice(-40).join('\n'),
  )
}

async function reconnectedAtOnce({ name }: Row, sinceMs: number): Promise<void> {
  const bfdUp = await saidSince(told(name), 'bfdUp', sinceMs)
  const bgpUp = await saidSince(told(name), 'sessionUp', sinceMs)
  const tookMs = bgpUp.atMs - bfdUp.atMs
  assert.ok(tookMs >= 0 && tookMs < 1000, `BGP was up ${tookMs} ms after BFD`)
}

// All tests share one root suite, because the fixture's processes are stopped when the first root suite ends.
await suite(`BFD with ${kind}`, () => {
  suite('failures of individual BFD peers', { concurrency: 4 }, () => {
    for (const row of ROWS) {
      test(row.title, async () => {
        const router = routers.get(row.name)
        assert(router)
        await isSettled(row, router)
        const [downEvents, sinceMs] = [await downEventsOf(row), Date.now()]
        await row.breakIt(router)
        await bothAreDown(row, router, sinceMs)
        assert.ok((await downEventsOf(row)) > downEvents)
        if (row.name === 'cease') await loggedCease(router)
        const mendedMs = Date.now()
        await row.mend?.(router)
        await isUpOnBothSides(row, router)
        if (row.name === 'cease') await reconnectedAtOnce(row, mendedMs)
      })
    }
  })

  test('after SIGSTOP and SIGCONT of the speaker, BFD recovers without blaming peers for the pause', async () => {
    const row = ROWS.find(({ name }) => name === 'mute')
    const router = routers.get('mute')
    assert(row && router)
    const { address } = endsOf(row)
    await freeze(speaker.pid)
    await eventually(
      async () => ((await theirBfd(router, address)).isUp ? undefined : true),
      async () => `the router's BFD status: ${(await theirBfd(router, address)).text}`,
    )
    const sinceMs = Date.now()
    speaker.signal('SIGCONT')
    await isUpOnBothSides(row, router)
    const ended = told('mute')().filter(({ atMs, event }) => atMs >= sinceMs && event === 'sessionDown')
    const silent = ended.filter(({ msg }) => SILENT.test(msg))
    assert.deepEqual(silent, [], "the speaker's own pause is not reported as a peer timeout")
  })

  test('BFD ignores forged Down packets that lack the local discriminator', async () => {
    const row = ROWS.find(({ name }) => name === 'mute')
    const router = routers.get('mute')
    assert(row && router)
    await isSettled(row, router)
    const [sinceMs, before] = [Date.now(), await ignored()]
    await router.host.run([process.execPath, '-e', FORGER, endsOf(row).localAddress, scene.ipv4('node')])
    await eventually(
      async () => ((await ignored()) >= before + FORGED ? true : undefined),
      async () => `${(await ignored()) - before} packets were ignored. ${JSON.stringify(told('mute')(), null, 1)}`,
    )
    const ended = told('mute')().filter(({ atMs, msg }) => atMs >= sinceMs && msg.includes('gives no reason'))
    assert.deepEqual(ended, [])
  })

  test('BFD metrics report the state and counters of each session', async () => {
    const text = await metricsOf(scene.host('node'), scene.ipv4('node'))
    const value = (metric: string, row: string): number => {
      const found = ROWS.find(({ name }) => name === row)
      assert(found)
      const line = text.split('\n').find((one) => one.startsWith(`${metric}{peer="${endsOf(found).localAddress}`))
      return Number(/ (\S+)$/.exec(line ?? '')?.[1])
    }
    for (const { name } of ROWS) assert.equal(value('metallb_bfd_session_up', name), 1, name)
    assert.ok(value('metallb_bfd_session_up_events', 'mute') >= 2)
    assert.ok(value('metallb_bfd_session_down_events', 'mute') >= 1)
    assert.ok(value('metallb_bfd_control_packet_input', 'mute') > 10)
    assert.ok(value('metallb_bfd_control_packet_output', 'mute') > 10)
    assert.equal(value('metallb_bfd_echo_packet_output', 'mute'), 0)
  })
})
