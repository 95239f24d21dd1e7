// SPDX-License-Identifier: Apache-2.0
/**
 * Tests forwarding with ECMP over three nodes, through a node failure and a speaker restart, and multihop, VRF and
 * unnumbered sessions.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseIp } from '../../../src/net/ip.ts'
import { encodeIpToBytes } from '../../../src/net/ip-bytes.ts'
import { encodeHex } from '../../../src/net/mac-and-hex.ts'
import { fetchSpeakerPeers, readPeerLogEntries } from '../../framework/interop/bfd-fixture.ts'
import type { BackendResponse } from '../../framework/netns/backend-pods.ts'
import { EthernetTap } from '../../framework/netns/network-namespace.ts'
import { pollUntil, SLOW_POLLING } from '../../framework/netns/poll.ts'
import { buildIcmpv6Frame } from '../contract/router-discovery-fixture.ts'
import {
  buildForwardingManifests,
  buildForwardingTopology,
  buildNeighborPlan,
  createVethPair,
  NODE_ASN,
  NODES,
  ROUTER_ASN,
  SERVICE_ADDRESS,
  setHostLinkState,
  VRF_NODE_ADDRESS,
  VRF_ROUTER_ADDRESS,
  waitForServiceRoute,
} from './bgp-forwarding-fixture.ts'

const { fixture, router } = await buildForwardingTopology()
const client = fixture.host('client')
const REQUESTS_PER_ROUND = 24

/**
 * Sends a request from the client on a new connection. Returns the node that served it, or the reason for the failure.
 */
async function sendRequest(): Promise<string> {
  const response = await client.fetch(`http://${SERVICE_ADDRESS}/`, 1000)
  if (!response.ok) return response.reason
  const body: BackendResponse = JSON.parse(response.body)
  return body.node
}

async function sendRequestRound(): Promise<ReadonlySet<string>> {
  const responses = new Set<string>()
  for (let count = 0; count < REQUESTS_PER_ROUND; count++) responses.add(await sendRequest())
  return responses
}

/** Waits until requests are served by exactly these nodes. */
async function waitForServingNodes(nodes: readonly string[]): Promise<void> {
  let seen: ReadonlySet<string> = new Set()
  const condition = async () => {
    seen = await sendRequestRound()
    return [...seen].toSorted().join(' ') === nodes.join(' ') ? true : undefined
  }
  await pollUntil(condition, () => `responses: ${[...seen].join(', ')}; ${router.describe()}`, SLOW_POLLING)
}

// Two routers have this address: one on the switch, reached by a host route, and one on node-1's link `blue`.
await createVethPair(
  fixture,
  { host: 'node-1', link: 'blue', address: `${VRF_NODE_ADDRESS}/30` },
  { host: 'blue', link: 'side', address: `${VRF_ROUTER_ADDRESS}/30` },
)
await fixture.host('node-1').run(['ip', 'route', 'add', `${VRF_ROUTER_ADDRESS}/32`, 'via', fixture.ipv4('router')])
await createVethPair(fixture, { host: 'node-1', link: 'bare' }, { host: 'bare', link: 'node' })

const buildMultihopOptions = (index: number) => ({ localAddress: `10.9.${index}.2`, multihop: 2 })
const farBird = fixture.createRouter('bird', 'far-bird')
const farFrr = fixture.createRouter('frr', 'far-frr', ['zebra'])
const blue = fixture.createRouter('bird', 'blue')
const bare = fixture.createRouter('frr', 'bare', ['zebra'])
await Promise.all([
  farBird.start({
    asn: ROUTER_ASN,
    routerId: '10.9.2.2',
    neighbors: [buildNeighborPlan(fixture, 'node-1', { ...buildMultihopOptions(2), ttlSecurityHops: 2 })],
  }),
  farFrr.start({
    asn: ROUTER_ASN,
    routerId: '10.9.3.2',
    neighbors: [buildNeighborPlan(fixture, 'node-1', buildMultihopOptions(3))],
  }),
  blue.start({
    asn: ROUTER_ASN,
    routerId: VRF_ROUTER_ADDRESS,
    neighbors: [buildNeighborPlan(fixture, 'node-1', { address: VRF_NODE_ADDRESS, localAddress: VRF_ROUTER_ADDRESS })],
  }),
  bare.start({
    asn: ROUTER_ASN,
    routerId: fixture.ipv4('bare'),
    neighbors: [],
    extra: [
      ` neighbor node interface remote-as ${NODE_ASN}`,
      ' address-family ipv4 unicast',
      '  neighbor node activate',
      ' exit-address-family',
    ],
  }),
])
fixture.write(
  'all',
  buildForwardingManifests(fixture, {
    'far-bird': { peerAddress: '10.9.2.2', ebgpMultiHop: true, ttlSecurityHops: 2 },
    'far-frr': { peerAddress: '10.9.3.2', ebgpMultiHop: true },
    blue: { peerAddress: VRF_ROUTER_ADDRESS, vrf: 'blue' },
    bare: { interface: 'bare' },
  }),
)
const [first] = await Promise.all(NODES.map((name) => fixture.startSpeaker(name, { flags: ['--bgp-listen', ':179'] })))

const ROGUE_ADDRESS = 'fe80::66'

async function readLinkLocal(host: string, device: string): Promise<string> {
  const output = await fixture.host(host).run(['ip', '-6', '-o', 'address', 'show', 'dev', device, 'scope', 'link'])
  return /fe80::[0-9a-f:]+/.exec(output)?.[0] ?? 'none'
}

async function listPeerAddresses(): Promise<readonly (string | null)[]> {
  return (await fetchSpeakerPeers('node-1')).peers.map(({ address }) => address)
}

function defineSessionTests(): void {
  test('a multihop BGP session with GTSM delivers routes to BIRD', async () =>
    waitForServiceRoute(farBird, fixture.ipv4('node-1')))
  test('a multihop BGP session delivers routes to FRR', async () => waitForServiceRoute(farFrr, fixture.ipv4('node-1')))
  test('a BGPPeer with vrf binds to that device although the main routing table leads to another router', async () => {
    await waitForServiceRoute(blue, VRF_NODE_ADDRESS)
  })
  test('an unnumbered session gives FRR IPv4 routes and survives rogue router advertisements', async () => {
    await waitForServiceRoute(bare, await readLinkLocal('node-1', 'bare'))

    const rogue = new EthernetTap('node', ['ip', 'netns', 'exec', 'bare'])
    await rogue.ready
    const known = await readLinkLocal('bare', 'node')
    for (const from of [known, ROGUE_ADDRESS]) {
      const address = parseIp(from)
      assert(address)
      // Forge a lifetime of 1 s for the real router, and advertise a second router.
      const message = `8600 0000 40 00 ${from === known ? '0001' : '0708'} 00000000 00000000`
      rogue.send(buildIcmpv6Frame({ from: encodeHex(encodeIpToBytes(address)), message }))
    }
    await rogue.drainWhenIdle()
    await rogue.close()

    await pollUntil(
      async () => ((await listPeerAddresses()).includes(`${ROGUE_ADDRESS}%bare`) ? true : undefined),
      async () => `peers: ${(await listPeerAddresses()).join(', ')}`,
      SLOW_POLLING,
    )

    assert(first)
    const ended = readPeerLogEntries(fixture, first, 'bare').filter(({ event }) => event === 'sessionDown')
    assert.deepEqual(ended, [])
    await waitForServiceRoute(bare, await readLinkLocal('node-1', 'bare'))
  })
}

async function testSpeakerCrash(): Promise<void> {
  const responses: string[] = []
  const abort = new AbortController()
  const traffic = (async () => {
    while (!abort.signal.aborted) {
      responses.push(await sendRequest())
      await sleep(10)
    }
  })()
  first?.signal('SIGKILL')
  await first?.waitForExit()
  const session = await pollUntil(
    async () => {
      const seen = await router.getSession(fixture.ipv4('node-1'))
      return seen.isUp ? undefined : seen
    },
    () => router.describe(),
    SLOW_POLLING,
  )
  assert.equal(session.isUp, false)
  const stale = (await router.listRoutes()).filter((route) => route.stale)
  assert.deepEqual(
    stale.map(({ peer }) => peer),
    [fixture.ipv4('node-1')],
  )
  const before = responses.length
  await pollUntil(
    async () => (responses.length > before + REQUESTS_PER_ROUND ? true : undefined),
    () => 'no responses',
    SLOW_POLLING,
  )
  const meanwhile = responses.slice(before)
  await fixture.startSpeaker('node-1', { flags: ['--bgp-listen', ':179'] })
  await pollUntil(
    async () => ((await router.getSession(fixture.ipv4('node-1'))).endOfRib.length > 0 ? true : undefined),
    () => router.describe(),
    SLOW_POLLING,
  )
  const areRoutesFresh = async () => ((await router.listRoutes()).every((route) => !route.stale) ? true : undefined)
  await pollUntil(areRoutesFresh, () => router.describe(), SLOW_POLLING)
  abort.abort()
  await traffic
  assert.deepEqual([...new Set(responses)].toSorted(), NODES)
  assert.ok(meanwhile.includes('node-1'), 'the node keeps serving while its speaker is dead')
}

async function testNodeFailure(): Promise<void> {
  await setHostLinkState('node-3', 'down')
  await waitForServingNodes(['node-1', 'node-2'])
  await setHostLinkState('node-3', 'up')
  await waitForServingNodes(NODES)
}

// The tests run in sequence under one suite, because the fixture's processes are stopped when it ends.
await suite('real routers establish BGP sessions with the speakers and forward traffic to them', () => {
  void suite(
    'multihop, VRF and unnumbered BGP sessions deliver routes to real routers',
    { concurrency: 4 },
    defineSessionTests,
  )
  test('ECMP spreads traffic over all nodes', async () => waitForServingNodes(NODES))
  test('graceful restart loses no request while a speaker is killed and restarted', testSpeakerCrash)
  test('traffic moves to the remaining nodes when a node fails, and returns when it recovers', testNodeFailure)
})
