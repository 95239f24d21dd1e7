// SPDX-License-Identifier: Apache-2.0
/**
 * Tests BFDProfile options against FRR and BIRD: interval changes without a flap, echo mode, passive mode, strictStart,
 * and two BGPPeers that share a session.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { encodeControlPacket } from '../../../src/bfd/codec.ts'
import {
  buildBfdProfile,
  buildBfdTimers,
  buildNodeNeighbor,
  buildRouterBfdConfig,
  NODE_ASN,
  ROUTER_ASN,
} from '../../framework/interop/bfd-config-builders.ts'
import {
  addDropRules,
  fetchRouterBfdStatus,
  fetchSpeakerPeer,
  fetchSpeakerPeers,
  isBgpAndBfdUp,
  readPeerLogEntries,
  removeDropRules,
  type SpeakerLogEntry,
  type SpeakerPeerStatus,
  waitForLogEvent,
  waitForSpeakerPeer,
} from '../../framework/interop/bfd-fixture.ts'
import { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import {
  buildAddressPool,
  buildBgpAdvertisement,
  buildBgpPeerManifest,
  buildNode,
  buildServiceWithEndpoint,
  type Manifest,
} from '../../framework/interop/bgp-manifest-builders.ts'
import { pollUntil, SLOW_POLLING } from '../../framework/netns/poll.ts'
import { FrrRouter } from '../../framework/routers/frr.ts'
import { formatBfdProfileName } from '../../framework/routers/frr-config.ts'
import type { RouterBfdConfig, RouterKind, RouterNeighborConfig, TestRouter } from '../../framework/routers/router.ts'

type ProfileCase = Readonly<{ name: string; kind: RouterKind; profile: object; bfd?: RouterBfdConfig; ipv6?: boolean }>

const ECHO_MS = 100
const ECHO_CASE = {
  kind: 'frr',
  profile: { ...buildBfdTimers(300), echoMode: true, echoInterval: ECHO_MS },
  bfd: buildRouterBfdConfig(300, 3, { echoMs: ECHO_MS }),
} as const
const CASES: readonly ProfileCase[] = [
  { name: 'frr', kind: 'frr', profile: buildBfdTimers(400), bfd: buildRouterBfdConfig(100) },
  { name: 'bird', kind: 'bird', profile: buildBfdTimers(400), bfd: buildRouterBfdConfig(100) },
  { name: 'echo', ...ECHO_CASE },
  // FRR handles IPv6 echo differently: it addresses its packets to the peer, and bfdd, not the kernel, loops the
  // speaker's.
  { name: 'echo6', ipv6: true, ...ECHO_CASE },
  {
    name: 'passive',
    kind: 'frr',
    profile: { ...buildBfdTimers(200), passiveMode: true },
    bfd: buildRouterBfdConfig(200, 3, { isPassive: true }),
  },
  {
    name: 'passive-bird',
    kind: 'bird',
    profile: { ...buildBfdTimers(200), passiveMode: true },
    bfd: buildRouterBfdConfig(200, 3, { isPassive: true }),
  },
  {
    name: 'listener',
    kind: 'frr',
    profile: { ...buildBfdTimers(200), passiveMode: true },
    bfd: buildRouterBfdConfig(200),
  },
  { name: 'strict', kind: 'frr', profile: { ...buildBfdTimers(200), strictStart: true } },
  { name: 'shared', kind: 'bird', profile: buildBfdTimers(200), bfd: buildRouterBfdConfig(200) },
]

const fixture = await BgpFixture.build(['node', ...CASES.map(({ name }) => name)])
const nodeAddress = fixture.ipv4('node')

function getAddresses({ name, ipv6 }: ProfileCase): Pick<RouterNeighborConfig, 'address' | 'localAddress'> {
  return ipv6
    ? { address: fixture.ipv6('node'), localAddress: fixture.ipv6(name) }
    : { address: nodeAddress, localAddress: fixture.ipv4(name) }
}

function buildPeerSpec(testCase: ProfileCase, overrides: object = {}): object {
  return {
    myASN: NODE_ASN,
    peerASN: ROUTER_ASN,
    peerAddress: getAddresses(testCase).localAddress,
    bfdProfile: testCase.name,
    ...overrides,
  }
}

async function startRouter(testCase: ProfileCase): Promise<[string, TestRouter]> {
  const { name, kind, bfd } = testCase
  const router = fixture.createRouter(kind, name, ['zebra', 'bfdd'])
  const neighbor = buildNodeNeighbor(getAddresses(testCase), bfd && { bfd })
  await router.start({ asn: ROUTER_ASN, routerId: fixture.ipv4(name), neighbors: [neighbor] })
  return [name, router]
}

function buildProfiles(changed: Readonly<Record<string, object>> = {}): Manifest[] {
  return CASES.map(({ name, profile }) => buildBfdProfile(name, changed[name] ?? profile))
}

fixture.write('base', [
  buildNode('node', nodeAddress),
  buildAddressPool(),
  // Echo mode cannot be combined with IPv6 addresses, which the pool contains.
  buildBgpAdvertisement('most', { peers: CASES.flatMap(({ name, bfd }) => (bfd?.echoMs ? [] : [name])) }),
  ...buildServiceWithEndpoint('web', ['198.51.100.7']),
  ...CASES.map((testCase) => buildBgpPeerManifest(testCase.name, buildPeerSpec(testCase))),
  ...CASES.filter(({ name }) => name === 'shared').map((testCase) =>
    buildBgpPeerManifest('shared-again', buildPeerSpec(testCase, { peerPort: 1790 })),
  ),
])
fixture.write('profiles', buildProfiles())
// A router loops echo packets back by IP forwarding.
await fixture.host('echo').run(['sysctl', '-qw', 'net.ipv4.ip_forward=1'])
const routers = new Map(await Promise.all(CASES.map(startRouter)))
const speaker = await fixture.startSpeaker('node')

const createLogReader = (name: string) => (): readonly SpeakerLogEntry[] => readPeerLogEntries(fixture, speaker, name)

function getRouter(name: string): TestRouter {
  const router = routers.get(name)
  assert(router)
  return router
}

async function waitForPeer(name: string, condition: (peer: SpeakerPeerStatus) => boolean): Promise<SpeakerPeerStatus> {
  const diagnostics = (): string => `${getRouter(name).describe()} ${JSON.stringify(createLogReader(name)(), null, 1)}`
  return await waitForSpeakerPeer({ host: 'node', name, describeState: diagnostics }, condition)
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

async function queryFrrBfd(name: string, topic: 'peers' | 'peers counters'): Promise<FrrPeer> {
  const router = getRouter(name)
  assert(router instanceof FrrRouter)
  const all: readonly FrrPeer[] = JSON.parse(await router.runDaemonCommand('bfdd', `show bfd ${topic} json`))
  const found = all.find((entry) => entry.peer === nodeAddress || entry.peer === fixture.ipv6('node'))
  assert(found, `${name} has no BFD session with the node`)
  return found
}

await suite('BFDProfile options take effect on BFD sessions with real routers', { concurrency: 4 }, () => {
  test('changed BFD intervals are renegotiated with FRR and BIRD without a flap', async () => {
    for (const name of ['frr', 'bird']) await waitForPeer(name, isBgpAndBfdUp)
    await waitForBirdStatus(/ Up .* 0\.400 +1\.200$/)
    await pollUntil(
      async () => ((await queryFrrBfd('frr', 'peers')).uptime >= 1 ? true : undefined),
      () => 'uptime',
      SLOW_POLLING,
    )

    const before = await queryFrrBfd('frr', 'peers')
    assert.equal(before['remote-transmit-interval'], 400)
    // FRR recreates its BFD session when BGP comes up, which may flap BGP. Take the baseline after that.
    const counts = { frr: await readFlapCounts('frr'), bird: await readFlapCounts('bird') }
    const beforeMs = await readBirdUpSinceMs()

    fixture.write('profiles', buildProfiles({ frr: buildBfdTimers(150, 5), bird: buildBfdTimers(250, 4) }))
    const after = await pollUntil(
      async () => {
        const seen = await queryFrrBfd('frr', 'peers')
        return seen['remote-transmit-interval'] === 150 && seen['remote-receive-interval'] === 150 ? seen : undefined
      },
      async () => JSON.stringify(await queryFrrBfd('frr', 'peers')),
      SLOW_POLLING,
    )

    assert.ok(after.uptime >= before.uptime)
    await waitForBirdStatus(/ Up .* 0\.250 +1\.000$/)
    assert.ok(Math.abs((await readBirdUpSinceMs()) - beforeMs) < 100, "BIRD's session has stayed up")
    await waitForPeer('frr', (entry) => isBgpAndBfdUp(entry) && entry.bfd?.intervalMs === 150)
    await waitForPeer('bird', (entry) => isBgpAndBfdUp(entry) && entry.bfd?.intervalMs === 250)

    const diagnostics = JSON.stringify([createLogReader('frr')(), createLogReader('bird')()], null, 1)
    assert.deepEqual({ frr: await readFlapCounts('frr'), bird: await readFlapCounts('bird') }, counts, diagnostics)
    assert.equal((await queryFrrBfd('frr', 'peers counters'))['session-down'], 0)
  })

  for (const name of ['echo', 'echo6']) {
    test(`BFD echo (${name}) works both ways with FRR, slows control packets to one per second, and detects echo loss`, async () => {
      const { bfd } = await waitForPeer(name, (entry) => isBgpAndBfdUp(entry) && (entry.bfd?.counters.echoIn ?? 0) > 10)
      assert.deepEqual(bfd?.echo, { intervalMs: ECHO_MS, detectMs: 3 * ECHO_MS })
      assert.ok(bfd.detectMs >= 3000, `the control packet detection time is ${bfd.detectMs} ms`)

      await pollUntil(
        async () => ((await queryFrrBfd(name, 'peers counters'))['echo-packet-input'] > 10 ? true : undefined),
        async () =>
          `FRR's echo packets are not looped back: ${JSON.stringify(await queryFrrBfd(name, 'peers counters'))}`,
        SLOW_POLLING,
      )
      if (name === 'echo6') await waitForPeer(name, (entry) => (entry.bfd?.counters.looped ?? 0) > 10)
      const rate = await measureControlRate(name)
      assert.ok(rate < 2.5, `FRR sends ${rate} control packets a second`)

      const sinceMs = Date.now()
      await addDropRules(getRouter(name), 'forward udp dport 3785', 'input udp dport 3785')
      // FRR loses its own echo packets too and may end BGP first, so the reason is read from the BFD log entry.
      await waitForLogEvent(createLogReader(name), 'sessionDown', sinceMs)
      const down = await waitForLogEvent(createLogReader(name), 'bfdDown', sinceMs)
      assert.match(
        down.msg,
        /no echo packet returned for 300 ms \(Echo Function Failed\)|peer signaled Down \(Echo Function/,
      )

      await removeDropRules(getRouter(name))
      await waitForPeer(name, (entry) => isBgpAndBfdUp(entry) && (entry.bfd?.echo ?? null) !== null)
    })
  }

  for (const name of ['passive', 'passive-bird']) {
    test(`BFD stays down when both sides are passive (${name}), and BGP runs without it`, async () => {
      // FRR recreates its session when BGP comes up. Ending the old one sends one packet, to which the speaker replies.
      await waitForPeer(name, ({ state, bfd }) => state === 'Established' && bfd?.state === 'Down')
      await sleep(1500) // An active side would have sent packets by then.
      const { bfd, flaps } = await fetchSpeakerPeer('node', name)
      assert.deepEqual([bfd?.upEvents, flaps], [0, 0])
      assert.ok((bfd?.counters.controlIn ?? 9) <= 1, 'the passive router sent packets')
      assert.equal((await fetchRouterBfdStatus(getRouter(name), nodeAddress)).isUp, false)
    })
  }

  test('BFD in passive mode comes up when the router initiates', async () => {
    await waitForPeer('listener', isBgpAndBfdUp)
  })

  test('strictStart delays BGP until BFD is up, then connects immediately', async () => {
    await waitForPeer(
      'strict',
      ({ state, dialBlocker }) => state !== 'Established' && dialBlocker?.reason === 'waitsForBfd',
    )
    const router = getRouter('strict')
    assert.ok(router instanceof FrrRouter)
    const profile = formatBfdProfileName(nodeAddress)
    const sinceMs = Date.now()
    await router.runDaemonCommand('bfdd', `configure terminal\nbfd\nprofile ${profile}\ntransmit-interval 200`)
    await router.runCommand(
      `configure terminal\nrouter bgp ${ROUTER_ASN}\nneighbor ${nodeAddress} bfd profile ${profile}`,
    )
    await waitForPeer('strict', isBgpAndBfdUp)
    const [bfdUp, bgpUp] = [
      await waitForLogEvent(createLogReader('strict'), 'bfdUp', sinceMs),
      await waitForLogEvent(createLogReader('strict'), 'sessionUp', sinceMs),
    ]
    const elapsedMs = bgpUp.atMs - bfdUp.atMs
    assert.ok(elapsedMs >= 0 && elapsedMs < 1000, `BGP was up ${elapsedMs} ms after BFD`)
  })

  test('two BGPPeers with the same address share one BFD session', async () => {
    await waitForPeer('shared', isBgpAndBfdUp)
    const { bfd } = await fetchSpeakerPeers('node')
    const sessions = bfd.filter(({ address }) => address === fixture.ipv4('shared'))
    assert.deepEqual(
      sessions.map(({ peers }) => peers),
      [['shared', 'shared-again']],
    )
  })

  test('a BFD packet with the Authentication bit is dropped and counted without affecting the session', async () => {
    await waitForPeer('shared', isBgpAndBfdUp)

    const packet = encodeControlPacket({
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
    await pollUntil(
      async () => ((await fetchSpeakerPeers('node')).bfdDropped['authentication'] === 1 ? true : undefined),
      async () => JSON.stringify((await fetchSpeakerPeers('node')).bfdDropped),
      SLOW_POLLING,
    )

    const { flaps, bfd } = await fetchSpeakerPeer('node', 'shared')
    assert.deepEqual([flaps, bfd?.state, bfd?.downEvents], [0, 'Up', 0])
  })
})

/** Sends a BFD packet from the router's address with TTL 255, as RFC 5881 requires. */
async function sendFrom(name: string, bytes: Buffer): Promise<void> {
  const script = `
    const socket = require('node:dgram').createSocket('udp4')
    socket.bind(0, '${fixture.ipv4(name)}', () => {
      socket.setTTL(255)
      socket.send(Buffer.from('${bytes.toString('hex')}', 'hex'), 3784, '${nodeAddress}', () => socket.close())
    })`
  await fixture.host(name).run([process.execPath, '-e', script])
}

/** Returns the peer's number of BGP flaps and of BFD up events. */
async function readFlapCounts(name: string): Promise<readonly (number | undefined)[]> {
  const { flaps, bfd } = await fetchSpeakerPeer('node', name)
  return [flaps, bfd?.upEvents]
}

/** Returns the time of day since which BIRD's session is up. The value varies by a millisecond between queries. */
async function readBirdUpSinceMs(): Promise<number> {
  const [, since = ''] = await waitForBirdStatus(/ Up +(\S+)/)
  return Date.parse(`2000-01-01T${since}Z`)
}

async function readBirdStatus(): Promise<string> {
  return (await fetchRouterBfdStatus(getRouter('bird'), nodeAddress)).text.trimEnd()
}

async function waitForBirdStatus(pattern: RegExp): Promise<RegExpExecArray> {
  return await pollUntil(async () => pattern.exec(await readBirdStatus()) ?? undefined, readBirdStatus, SLOW_POLLING)
}

/** Returns the control packets per second from the peer, measured over 2 s in which the session stayed up. */
async function measureControlRate(name: string): Promise<number> {
  for (;;) {
    await sleep(1000)
    const [before, startedMs] = [(await fetchSpeakerPeer('node', name)).bfd, performance.now()]
    await sleep(2000)
    const after = (await fetchSpeakerPeer('node', name)).bfd
    const seconds = (performance.now() - startedMs) / 1000
    assert(before && after)
    if (after.downEvents === before.downEvents && after.echo && before.echo) {
      return (after.counters.controlIn - before.counters.controlIn) / seconds
    }
  }
}
