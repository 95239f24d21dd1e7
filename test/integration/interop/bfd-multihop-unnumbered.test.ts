// SPDX-License-Identifier: Apache-2.0
/** Tests multihop BFD through an intermediate router, and BFD over an unnumbered link. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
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
import { pollUntil, SLOW_POLLING } from '../../framework/netns/poll.ts'
import type { RouterKind, TestRouter } from '../../framework/routers/router.ts'
import { withMainThreadSuspended } from '../netns/hang-thread.ts'

const MULTIHOP = 'udp dport 4784'
const DETECTION_TIMEOUT_MESSAGE = /no packet received for 600 ms/
/** Four times the routers' detection time. */
const HUNG_MS = 2400

type MultihopCase = Readonly<{ name: string; kind: RouterKind; title: string; profile: string; isUp: boolean }>

/** BIRD sends with its host's default TTL of 64, whereas other routers use 255. */
const MULTIHOP_CASES: readonly MultihopCase[] = [
  {
    name: 'far-frr',
    kind: 'frr',
    title: 'multihop BFD with FRR comes up, detects packet loss and recovers',
    profile: 'quick',
    isUp: true,
  },
  {
    name: 'far-bird',
    kind: 'bird',
    title: 'multihop BFD with BIRD comes up, detects packet loss and recovers',
    profile: 'lax',
    isUp: true,
  },
  {
    name: 'too-far',
    kind: 'bird',
    title: 'multihop BFD drops packets below minimumTtl, and BGP runs without BFD',
    profile: 'quick',
    isUp: false,
  },
]

const fixture = await BgpFixture.build(['node', 'middle', ...MULTIHOP_CASES.map(({ name }) => name), 'bare'])
const nodeAddress = fixture.ipv4('node')

type LinkEnd = Readonly<{ host: string; link: string; address?: string }>

async function createVethPair(...ends: readonly [LinkEnd, LinkEnd]): Promise<void> {
  const [near, far] = ends
  const netnsArgs = ['netns', far.host]
  await fixture
    .host(near.host)
    .run(['ip', 'link', 'add', near.link, 'type', 'veth', 'peer', 'name', far.link, ...netnsArgs])
  for (const { host, link: name, address } of ends) {
    if (address !== undefined) await fixture.host(host).run(['ip', 'address', 'add', address, 'dev', name])
    await fixture.host(host).run(['ip', 'link', 'set', 'dev', name, 'up'])
  }
}

function formatRouterAddress(name: string, end = 2): string {
  return `10.9.${MULTIHOP_CASES.findIndex((far) => far.name === name) + 1}.${end}`
}

await fixture.host('middle').run(['sysctl', '-qw', 'net.ipv4.ip_forward=1'])
await fixture.host('node').run(['ip', 'route', 'add', '10.9.0.0/16', 'via', fixture.ipv4('middle')])
for (const { name } of MULTIHOP_CASES) {
  await fixture.host(name).run(['ip', 'link', 'set', 'eth0', 'down'])
  await createVethPair(
    { host: 'middle', link: name, address: `${formatRouterAddress(name, 1)}/24` },
    { host: name, link: 'side', address: `${formatRouterAddress(name)}/24` },
  )
  await fixture.host(name).run(['ip', 'route', 'add', 'default', 'via', formatRouterAddress(name, 1)])
}
await createVethPair({ host: 'node', link: 'bare' }, { host: 'bare', link: 'uplink' })

async function startMultihopRouter({ name, kind }: MultihopCase): Promise<[string, TestRouter]> {
  const router = fixture.createRouter(kind, name, ['zebra', 'bfdd'])
  const ends = { address: nodeAddress, localAddress: formatRouterAddress(name) }
  const neighbors = [buildNodeNeighbor(ends, { multihop: 2, bfd: buildRouterBfdConfig(200, 3, { minimumTtl: 254 }) })]
  await router.start({ asn: ROUTER_ASN, routerId: formatRouterAddress(name), neighbors })
  return [name, router]
}

async function startUnnumberedRouter(): Promise<[string, TestRouter]> {
  const router = fixture.createRouter('frr', 'bare', ['zebra', 'bfdd'])
  const extra = [
    ` neighbor uplink interface remote-as ${NODE_ASN}`,
    ' neighbor uplink bfd 3 200 200',
    ' address-family ipv4 unicast',
    '  neighbor uplink activate',
    ' exit-address-family',
  ]
  await router.start({ asn: ROUTER_ASN, routerId: fixture.ipv4('bare'), neighbors: [], extra })
  return ['bare', router]
}

const session = { myASN: NODE_ASN, peerASN: ROUTER_ASN }
fixture.write('all', [
  buildNode('node', nodeAddress),
  buildAddressPool(),
  buildBgpAdvertisement('all'),
  ...buildServiceWithEndpoint('web', ['198.51.100.7']),
  buildBfdProfile('quick', buildBfdTimers(200)),
  buildBfdProfile('lax', { ...buildBfdTimers(200), minimumTtl: 63 }),
  ...MULTIHOP_CASES.map(({ name, profile }) =>
    buildBgpPeerManifest(name, {
      ...session,
      peerAddress: formatRouterAddress(name),
      ebgpMultiHop: true,
      bfdProfile: profile,
    }),
  ),
  buildBgpPeerManifest('bare', { ...session, interface: 'bare', bfdProfile: 'quick' }),
])
const routers = new Map(await Promise.all([...MULTIHOP_CASES.map(startMultihopRouter), startUnnumberedRouter()]))
const speaker = await fixture.startSpeaker('node')

function getRouter(name: string): TestRouter {
  const router = routers.get(name)
  assert(router)
  return router
}

async function waitForBfdUp(name: string, fromAddress = nodeAddress): Promise<void> {
  const router = getRouter(name)
  const describeState = (): string => `${router.describe()} ${JSON.stringify(createLogReader(name)(), null, 1)}`
  await waitForStableBfd({ host: 'node', name, describeState })
  await pollUntil(
    async () => ((await fetchRouterBfdStatus(router, fromAddress)).isUp ? true : undefined),
    async () => `${(await fetchRouterBfdStatus(router, fromAddress)).text} ${describeState()}`,
    SLOW_POLLING,
  )
}

const createLogReader = (name: string) => (): readonly SpeakerLogEntry[] => readPeerLogEntries(fixture, speaker, name)

async function assertDetectionTimeout(name: string, sinceMs: number): Promise<void> {
  assert.match((await waitForLogEvent(createLogReader(name), 'sessionDown', sinceMs)).msg, DETECTION_TIMEOUT_MESSAGE)
}

await suite('multihop and unnumbered BFD sessions with real routers', () => {
  suite('multihop and unnumbered BFD sessions come up and detect failures', { concurrency: 4 }, () => {
    for (const { name, title, isUp: isExpected } of MULTIHOP_CASES) {
      test(title, async () => {
        if (!isExpected) return await assertBfdStaysDown(name)
        await waitForBfdUp(name)
        assert.equal((await fetchSpeakerPeer('node', name)).bfd?.link, null)
        const sinceMs = Date.now()
        await addDropRules(getRouter(name), `output ${MULTIHOP}`)
        await assertDetectionTimeout(name, sinceMs)
        await removeDropRules(getRouter(name))
        await waitForBfdUp(name)
      })
    }

    test('BFD with FRR over an unnumbered link uses the link-local address from router advertisements', async () => {
      const output = await fixture
        .host('node')
        .run(['ip', '-6', '-o', 'address', 'show', 'dev', 'bare', 'scope', 'link'])
      const nodeLinkLocal = /fe80::[0-9a-f:]+/.exec(output)?.[0] ?? 'none'
      await waitForBfdUp('bare', nodeLinkLocal)
      const { bfd } = await fetchSpeakerPeer('node', 'bare')
      assert.equal(bfd?.link, 'bare')
      assert.match(bfd.address, /^fe80::/)
      const sinceMs = Date.now()
      await fixture.host('bare').run(['ip', 'link', 'set', 'uplink', 'down'])
      await waitForLogEvent(createLogReader('bare'), 'sessionDown', sinceMs)
      await fixture.host('bare').run(['ip', 'link', 'set', 'uplink', 'up'])
      await waitForBfdUp('bare', nodeLinkLocal)
    })
  })

  test(`BFD sessions stay up while the speaker's main thread hangs for ${HUNG_MS / 1000} s`, async () => {
    const names = MULTIHOP_CASES.flatMap(({ name, isUp: isExpected }) => (isExpected ? [name] : []))
    for (const name of names) await waitForBfdUp(name)
    const ends = async () =>
      await Promise.all(names.map(async (name) => [name, (await fetchSpeakerPeer('node', name)).bfd?.downEvents]))
    const before = await ends()
    await withMainThreadSuspended(speaker.pid, async () => {
      await sleep(HUNG_MS)
      for (const name of names) {
        const { isUp: isStillUp, text } = await fetchRouterBfdStatus(getRouter(name), nodeAddress)
        assert.ok(isStillUp, text)
      }
    })
    await sleep(1000)
    for (const name of names) assert.ok(isBgpAndBfdUp(await fetchSpeakerPeer('node', name)))
    assert.deepEqual(await ends(), before)
  })
})

/**
 * Asserts that the speaker drops the peer's BFD packets because of their TTL, so BFD stays down while BGP is
 * established.
 */
async function assertBfdStaysDown(name: string): Promise<void> {
  await pollUntil(
    async () => (((await fetchSpeakerPeers('node')).bfdDropped['ttl'] ?? 0) >= 3 ? true : undefined),
    async () => JSON.stringify(await fetchSpeakerPeers('node')),
    SLOW_POLLING,
  )
  const { state, bfd } = await fetchSpeakerPeer('node', name)
  assert.deepEqual([state, bfd?.state, bfd?.counters.controlIn], ['Established', 'Down', 0])
  assert.equal((await fetchRouterBfdStatus(getRouter(name), nodeAddress)).isUp, false)
}
