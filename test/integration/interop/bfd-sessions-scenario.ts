// SPDX-License-Identifier: Apache-2.0
/**
 * Makes single-hop BFD sessions with a router come up and fail in every possible way. The BGP hold time is 90 s, so
 * only BFD can end a BGP session in time.
 */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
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
  readPeerLogEntries,
  removeDropRules,
  type SpeakerLogEntry,
  scrapeSpeakerMetrics,
  setHostLinkState,
  waitForLogEvent,
  waitForStableBfd,
} from '../../framework/interop/bfd-fixture.ts'
import { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import {
  buildAddressPool,
  buildBgpAdvertisement,
  buildBgpPeerManifest,
  buildNode,
  buildServiceWithEndpoint,
} from '../../framework/interop/bgp-manifest-builders.ts'
import { suspendProcess } from '../../framework/netns/network-namespace.ts'
import { pollUntil, SLOW_POLLING } from '../../framework/netns/poll.ts'
import type { RouterNeighborConfig, TestRouter } from '../../framework/routers/router.ts'

const INTERVAL_MS = 200
/**
 * Upper bound for detecting a failure. It allows for one extra interval and a loaded machine, and is far below any BGP
 * timer.
 */
const DETECTION_LIMIT_MS = 3 * INTERVAL_MS + 4000
const DETECTION_TIMEOUT_MESSAGE = /no packet received for 600 ms \(Control Detection Time Expired\)/
/** On a graceful stop, FRR signals the end of the BFD session, whereas BIRD just stops sending. */
const SHUTDOWN_MESSAGES = { frr: /the peer (?:signaled Down|has disabled BFD)/, bird: DETECTION_TIMEOUT_MESSAGE }
const BFD_UDP = 'udp dport 3784'

const FORGED_PACKET_COUNT = 10
/** Script that sends BFD Down packets from the first address to the second, as any host on the link could. */
const FORGER_SCRIPT = `
const [, from, to] = process.argv
const socket = require('node:dgram').createSocket('udp4')
const packet = Buffer.from('2040031800001234000000000003d0900003d09000000000', 'hex')
socket.bind(0, from, () => {
  socket.setTTL(255)
  let left = ${FORGED_PACKET_COUNT}
  const timer = setInterval(() => {
    socket.send(packet, 3784, to)
    if (--left === 0) clearInterval(timer), setTimeout(() => socket.close(), 100)
  }, 50)
})`

type BfdRouterKind = keyof typeof SHUTDOWN_MESSAGES

type FailureCase = Readonly<{
  /** Name of the case, and also of its host and its BGPPeer. */
  name: string
  title: string
  ipv6?: boolean
  profile?: string
  injectFailure: (router: TestRouter) => Promise<unknown>
  /** Expected log message for the end of the BFD session. */
  bfd: RegExp
  /** Expected log message for the end of the BGP session, if the cause may be other than BFD. */
  bgp?: RegExp
  /** Reverts the failure. If absent, the failure stays in place. */
  recover?: (router: TestRouter) => Promise<unknown>
}>

const listFailureCases = (
  kind: BfdRouterKind,
  startRouter: (router: TestRouter) => Promise<void>,
): readonly FailureCase[] => [
  {
    name: 'killed',
    title: 'BFD detects a killed router and recovers when it restarts',
    injectFailure: async (router) => router.signal('SIGKILL'),
    bfd: DETECTION_TIMEOUT_MESSAGE,
    // The router's kernel closes the TCP connection, so BGP may notice before BFD.
    bgp: /BFD: no packet received|closed|reset|connection/i,
    recover: async (router) => {
      await router.stop()
      await startRouter(router)
    },
  },
  {
    name: 'restarted',
    title: 'BFD detects a gracefully stopped router and recovers when it restarts',
    injectFailure: async (router) => router.stop(),
    bfd: SHUTDOWN_MESSAGES[kind],
    bgp: /BFD|cease|closed|reset|connection/i,
    recover: startRouter,
  },
  {
    name: 'frozen',
    title: 'BFD detects a router suspended by SIGSTOP and recovers when it resumes',
    injectFailure: async (router) => router.signal('SIGSTOP'),
    bfd: DETECTION_TIMEOUT_MESSAGE,
    recover: async (router) => router.signal('SIGCONT'),
  },
  {
    name: 'unplugged',
    title: "BFD detects that the router's link is down and recovers when it is up",
    injectFailure: async ({ host }) => setHostLinkState(host.name, 'down'),
    bfd: DETECTION_TIMEOUT_MESSAGE,
    recover: async ({ host }) => setHostLinkState(host.name, 'up'),
  },
  {
    name: 'no-rx',
    title: "BFD times out when the router stops receiving and no longer sends the speaker's discriminator",
    injectFailure: async (router) => addDropRules(router, `input ${BFD_UDP}`),
    bfd: DETECTION_TIMEOUT_MESSAGE,
    bgp: new RegExp(`${DETECTION_TIMEOUT_MESSAGE.source}|BFD Down|Cease`, 'i'),
    recover: removeDropRules,
  },
  {
    name: 'no-tx',
    title: "BFD detects the loss of the router's packets and recovers",
    injectFailure: async (router) => addDropRules(router, `output ${BFD_UDP}`),
    bfd: DETECTION_TIMEOUT_MESSAGE,
    recover: removeDropRules,
  },
  {
    name: 'six',
    title: "BFD over IPv6 detects that the router's link is down and recovers when it is up",
    ipv6: true,
    injectFailure: async ({ host }) => setHostLinkState(host.name, 'down'),
    bfd: DETECTION_TIMEOUT_MESSAGE,
    recover: async ({ host }) => setHostLinkState(host.name, 'up'),
  },
  {
    name: 'cease',
    title: 'a BFD-only failure sends Cease/BFD Down immediately, and BGP reconnects as soon as BFD is up',
    profile: 'tolerant',
    injectFailure: async (router) => addDropRules(router, `input ${BFD_UDP}`, `output ${BFD_UDP}`),
    bfd: DETECTION_TIMEOUT_MESSAGE,
    recover: removeDropRules,
  },
]

async function countIgnoredPackets(): Promise<number> {
  return (await fetchSpeakerPeers('node')).bfdDropped['authFailed'] ?? 0
}

async function countDownEvents({ name }: FailureCase): Promise<number> {
  const { bfd } = await fetchSpeakerPeer('node', name)
  assert(bfd, `${name} has no BFD`)
  return bfd.downEvents
}

/**
 * Waits until the router logs the Cease/BFD Down NOTIFICATION (RFC 9384). Its own BFD timer is too slow to be the
 * cause.
 */
async function waitForCeaseLogged(router: TestRouter, kind: BfdRouterKind): Promise<void> {
  const pattern =
    kind === 'frr'
      ? /received from neighbor \S+ 6\/10 \(Cease\/BFD Down\)/
      : /Received: BFD (?:s|S)ession down|Received: .*6\.10/
  await pollUntil(
    async () => (pattern.test(router.readLog()) ? true : undefined),
    () => router.readLog().split('\n').slice(-40).join('\n'),
    SLOW_POLLING,
  )
}

/** Starts a speaker and one router for each failure, and runs the steps as subtests of `t`. */
export async function runBfdScenario(t: TestContext, kind: BfdRouterKind): Promise<void> {
  const cases = listFailureCases(kind, startRouter)
  const fixture = await BgpFixture.build(['node', ...cases.map(({ name }) => name)])
  const routers = new Map<string, TestRouter>()

  function getAddresses({ name, ipv6 }: FailureCase): Pick<RouterNeighborConfig, 'address' | 'localAddress'> {
    const [address, localAddress] = ipv6
      ? [fixture.ipv6('node'), fixture.ipv6(name)]
      : [fixture.ipv4('node'), fixture.ipv4(name)]
    return { address, localAddress }
  }

  async function startRouter(router: TestRouter): Promise<void> {
    const testCase = cases.find(({ name }) => name === router.host.name)
    assert(testCase)
    const neighbor = buildNodeNeighbor(getAddresses(testCase), { bfd: buildRouterBfdConfig(INTERVAL_MS) })
    await router.start({ asn: ROUTER_ASN, routerId: fixture.ipv4(testCase.name), neighbors: [neighbor] })
  }

  async function buildBgpPeer(testCase: FailureCase): Promise<ReturnType<typeof buildBgpPeerManifest>> {
    const { localAddress: peerAddress } = getAddresses(testCase)
    return buildBgpPeerManifest(testCase.name, {
      myASN: NODE_ASN,
      peerASN: ROUTER_ASN,
      peerAddress,
      bfdProfile: testCase.profile ?? 'quick',
    })
  }

  fixture.write('base', [
    buildNode('node', fixture.ipv4('node')),
    buildAddressPool(),
    buildBgpAdvertisement('all'),
    ...buildServiceWithEndpoint('both', ['198.51.100.7', 'fd11::7']),
    buildBfdProfile('quick', buildBfdTimers(INTERVAL_MS)),
    // The router's detection time is 30 s, so it can only learn of the failure from the speaker's BGP NOTIFICATION.
    buildBfdProfile('tolerant', { ...buildBfdTimers(INTERVAL_MS, 150), strictStart: true }),
    ...(await Promise.all(cases.map(buildBgpPeer))),
  ])
  for (const { name } of cases) routers.set(name, fixture.createRouter(kind, name, ['zebra', 'bfdd']))
  await Promise.all(routers.values().map(startRouter))
  const speaker = await fixture.startSpeaker('node', { flags: ['--port', '7472'] })

  const createLogReader = (name: string) => (): readonly SpeakerLogEntry[] => readPeerLogEntries(fixture, speaker, name)

  async function waitForBothUp(testCase: FailureCase, router: TestRouter): Promise<void> {
    const describeState = (): string =>
      `${router.describe()}\n${JSON.stringify(createLogReader(testCase.name)(), null, 1)}`
    await waitForStableBfd({ host: 'node', name: testCase.name, describeState })
    const { address } = getAddresses(testCase)
    await pollUntil(
      async () => ((await fetchRouterBfdStatus(router, address)).isUp ? true : undefined),
      async () => `${(await fetchRouterBfdStatus(router, address)).text}. ${describeState()}`,
      SLOW_POLLING,
    )
  }

  /**
   * Waits until the session has been up for a second. FRR recreates its BFD session whenever BGP comes up, which causes a
   * spurious Down.
   */
  async function waitUntilStable(testCase: FailureCase, router: TestRouter): Promise<void> {
    await waitForBothUp(testCase, router)
    if (kind !== 'frr') return
    const readStatus = async (): Promise<string> =>
      (await fetchRouterBfdStatus(router, getAddresses(testCase).address)).text
    await pollUntil(
      async () => (/"uptime":[1-9]/.test(await readStatus()) ? true : undefined),
      readStatus,
      SLOW_POLLING,
    )
  }

  /** Asserts that the speaker promptly logs both BGP and BFD as down, each with the expected reason. */
  async function assertBgpAndBfdDown(testCase: FailureCase, router: TestRouter, sinceMs: number): Promise<void> {
    const bgp = await waitForLogEvent(createLogReader(testCase.name), 'sessionDown', sinceMs)
    assert.match(bgp.msg, testCase.bgp ?? testCase.bfd)
    const bfd = await waitForLogEvent(createLogReader(testCase.name), 'bfdDown', sinceMs)
    assert.match(bfd.msg, testCase.bfd)
    for (const { atMs, msg } of [bgp, bfd]) {
      assert.ok(atMs - sinceMs < DETECTION_LIMIT_MS, `${msg}: it took ${atMs - sinceMs} ms. ${router.describe()}`)
    }
  }

  async function assertImmediateReconnect({ name }: FailureCase, sinceMs: number): Promise<void> {
    const bfdUp = await waitForLogEvent(createLogReader(name), 'bfdUp', sinceMs)
    const bgpUp = await waitForLogEvent(createLogReader(name), 'sessionUp', sinceMs)
    const elapsedMs = bgpUp.atMs - bfdUp.atMs
    assert.ok(elapsedMs >= 0 && elapsedMs < 1000, `BGP was up ${elapsedMs} ms after BFD`)
  }

  async function assertDetectionAndRecovery(testCase: FailureCase): Promise<void> {
    const router = routers.get(testCase.name)
    assert(router)
    await waitUntilStable(testCase, router)
    const [downEvents, sinceMs] = [await countDownEvents(testCase), Date.now()]
    await testCase.injectFailure(router)
    await assertBgpAndBfdDown(testCase, router, sinceMs)
    assert.ok((await countDownEvents(testCase)) > downEvents)
    if (testCase.name === 'cease') await waitForCeaseLogged(router, kind)
    const recoveredMs = Date.now()
    await testCase.recover?.(router)
    await waitForBothUp(testCase, router)
    if (testCase.name === 'cease') await assertImmediateReconnect(testCase, recoveredMs)
  }

  await t.test('BFD detects the failure of an individual router and recovers', { concurrency: 4 }, async (parent) => {
    await Promise.all(cases.map((testCase) => parent.test(testCase.title, () => assertDetectionAndRecovery(testCase))))
  })

  await t.test(
    'after SIGSTOP and SIGCONT of the speaker, BFD recovers without blaming peers for the pause',
    async () => {
      const testCase = cases.find(({ name }) => name === 'no-tx')
      const router = routers.get('no-tx')
      assert(testCase && router)
      const { address } = getAddresses(testCase)
      await suspendProcess(speaker.pid)
      await pollUntil(
        async () => ((await fetchRouterBfdStatus(router, address)).isUp ? undefined : true),
        async () => `the router's BFD status: ${(await fetchRouterBfdStatus(router, address)).text}`,
        SLOW_POLLING,
      )
      const sinceMs = Date.now()
      speaker.signal('SIGCONT')
      await waitForBothUp(testCase, router)
      const ended = createLogReader('no-tx')().filter(({ atMs, event }) => atMs >= sinceMs && event === 'sessionDown')
      const timeouts = ended.filter(({ msg }) => DETECTION_TIMEOUT_MESSAGE.test(msg))
      assert.deepEqual(timeouts, [], "the speaker's own pause is not reported as a peer timeout")
    },
  )

  await t.test('BFD ignores forged Down packets that lack the local discriminator', async () => {
    const testCase = cases.find(({ name }) => name === 'no-tx')
    const router = routers.get('no-tx')
    assert(testCase && router)
    await waitUntilStable(testCase, router)
    const [sinceMs, before] = [Date.now(), await countIgnoredPackets()]
    await router.host.run([
      process.execPath,
      '-e',
      FORGER_SCRIPT,
      getAddresses(testCase).localAddress,
      fixture.ipv4('node'),
    ])
    await pollUntil(
      async () => ((await countIgnoredPackets()) >= before + FORGED_PACKET_COUNT ? true : undefined),
      async () =>
        `${(await countIgnoredPackets()) - before} packets were ignored. ${JSON.stringify(createLogReader('no-tx')(), null, 1)}`,
      SLOW_POLLING,
    )
    const ended = createLogReader('no-tx')().filter(
      ({ atMs, msg }) => atMs >= sinceMs && msg.includes('without a diagnostic'),
    )
    assert.deepEqual(ended, [])
  })

  await t.test('BFD metrics report the state and counters of each session', async () => {
    const text = await scrapeSpeakerMetrics(fixture.host('node'), fixture.ipv4('node'))
    const readMetric = (metric: string, testCase: string): number => {
      const found = cases.find(({ name }) => name === testCase)
      assert(found)
      const line = text
        .split('\n')
        .find((entry) => entry.startsWith(`${metric}{peer="${getAddresses(found).localAddress}`))
      return Number(/ (\S+)$/.exec(line ?? '')?.[1])
    }
    for (const { name } of cases) assert.equal(readMetric('metallb_bfd_session_up', name), 1, name)
    assert.ok(readMetric('metallb_bfd_session_up_events', 'no-tx') >= 2)
    assert.ok(readMetric('metallb_bfd_session_down_events', 'no-tx') >= 1)
    assert.ok(readMetric('metallb_bfd_control_packet_input', 'no-tx') > 10)
    assert.ok(readMetric('metallb_bfd_control_packet_output', 'no-tx') > 10)
    assert.equal(readMetric('metallb_bfd_echo_packet_output', 'no-tx'), 0)
  })
}
