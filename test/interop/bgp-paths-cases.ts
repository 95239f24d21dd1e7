// SPDX-License-Identifier: Apache-2.0
/**
 * Tests forwarding with ECMP over three nodes, through a node failure and a speaker restart, and multihop, VRF and
 * unnumbered sessions. bgp-forwarding.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Page } from '../../lab/backends.ts'
import { toHex } from '../../src/lib/bytes.ts'
import { parseIp } from '../../src/lib/ip.ts'
import { ipBytes } from '../../src/lib/ip-bytes.ts'
import { frame } from '../contract/routers-scene.ts'
import { Tap } from '../lab/wire-namespace.ts'
import { ourPeers, saidOf } from './bfd-scene.ts'
import {
  ADDRESS,
  BLUE_NODE,
  BLUE_ROUTER,
  buildPaths,
  hasRoute,
  link,
  NODES,
  neighborOf,
  OURS,
  objects,
  setCable,
  THEIRS,
} from './bgp-paths-scene.ts'
import { eventually } from './bgp-scene.ts'

const { scene, router } = await buildPaths()
const client = scene.host('client')
const ROUND = 24

/**
 * Sends a request from the client on a new connection. Returns the node that served it, or the reason for the failure.
 */
async function ask(): Promise<string> {
  const answer = await client.fetch(`http://${ADDRESS}/`, 1000)
  if (!answer.ok) return answer.reason
  const page: Page = JSON.parse(answer.body)
  return page.node
}

async function askOften(): Promise<ReadonlySet<string>> {
  const answers = new Set<string>()
  for (let count = 0; count < ROUND; count++) answers.add(await ask())
  return answers
}

/** Waits until requests are served by exactly these nodes. */
async function answeredBy(nodes: readonly string[]): Promise<void> {
  let seen: ReadonlySet<string> = new Set()
  const isSo = async () => {
    seen = await askOften()
    return [...seen].toSorted().join(' ') === nodes.join(' ') ? true : undefined
  }
  await eventually(isSo, () => `responses: ${[...seen].join(', ')}; ${router.describe()}`)
}

// Two routers have this address: one on the switch, reached by a host route, and one on node-1's link `blue`.
await link(
  scene,
  { host: 'node-1', link: 'blue', address: `${BLUE_NODE}/30` },
  { host: 'blue', link: 'side', address: `${BLUE_ROUTER}/30` },
)
await scene.host('node-1').run(['ip', 'route', 'add', `${BLUE_ROUTER}/32`, 'via', scene.ipv4('router')])
await link(scene, { host: 'node-1', link: 'bare' }, { host: 'bare', link: 'node' })

const far = (index: number) => ({ localAddress: `10.9.${index}.2`, multihop: 2 })
const farBird = scene.router('bird', 'far-bird')
const farFrr = scene.router('frr', 'far-frr', ['zebra'])
const blue = scene.router('bird', 'blue')
const bare = scene.router('frr', 'bare', ['zebra'])
await Promise.all([
  farBird.start({
    asn: THEIRS,
    routerId: '10.9.2.2',
    neighbors: [neighborOf(scene, 'node-1', { ...far(2), ttlSecurityHops: 2 })],
  }),
  farFrr.start({ asn: THEIRS, routerId: '10.9.3.2', neighbors: [neighborOf(scene, 'node-1', far(3))] }),
  blue.start({
    asn: THEIRS,
    routerId: BLUE_ROUTER,
    neighbors: [neighborOf(scene, 'node-1', { address: BLUE_NODE, localAddress: BLUE_ROUTER })],
  }),
  bare.start({
    asn: THEIRS,
    routerId: scene.ipv4('bare'),
    neighbors: [],
    extra: [
      ` neighbor node interface remote-as ${OURS}`,
      ' address-family ipv4 unicast',
      '  neighbor node activate',
      ' exit-address-family',
    ],
  }),
])
scene.write(
  'all',
  objects(scene, {
    'far-bird': { peerAddress: '10.9.2.2', ebgpMultiHop: true, ttlSecurityHops: 2 },
    'far-frr': { peerAddress: '10.9.3.2', ebgpMultiHop: true },
    blue: { peerAddress: BLUE_ROUTER, vrf: 'blue' },
    bare: { interface: 'bare' },
  }),
)
const [first] = await Promise.all(NODES.map((name) => scene.speaker(name, { flags: ['--bgp-listen', ':179'] })))

const STRANGER = 'fe80::66'

async function linkLocal(host: string, device: string): Promise<string> {
  const words = await scene.host(host).run(['ip', '-6', '-o', 'address', 'show', 'dev', device, 'scope', 'link'])
  return /fe80::[0-9a-f:]+/.exec(words)?.[0] ?? 'none'
}

async function dialled(): Promise<readonly (string | null)[]> {
  return (await ourPeers('node-1')).peers.map(({ address }) => address)
}

function sessions(): void {
  test('a multihop BGP session with GTSM delivers routes to BIRD', async () => hasRoute(farBird, scene.ipv4('node-1')))
  test('a multihop BGP session delivers routes to FRR', async () => hasRoute(farFrr, scene.ipv4('node-1')))
  test('a BGPPeer with vrf binds to that device although the main routing table leads to another router', async () => {
    await hasRoute(blue, BLUE_NODE)
  })
  test('an unnumbered session gives FRR IPv4 routes and survives rogue router advertisements', async () => {
    await hasRoute(bare, await linkLocal('node-1', 'bare'))
    const stranger = new Tap('node', ['ip', 'netns', 'exec', 'bare'])
    await stranger.ready
    const known = await linkLocal('bare', 'node')
    for (const from of [known, STRANGER]) {
      const address = parseIp(from)
      assert(address)
      // Forge a lifetime of 1 s for the real router, and advertise a second router.
      const message = `8600 0000 40 00 ${from === known ? '0001' : '0708'} 00000000 00000000`
      stranger.send(frame({ from: toHex(ipBytes(address)), message }))
    }
    await stranger.settle()
    await stranger.close()
    await eventually(
      async () => ((await dialled()).includes(`${STRANGER}%bare`) ? true : undefined),
      async () => `peers: ${(await dialled()).join(', ')}`,
    )
    assert(first)
    const ended = saidOf(scene, first, 'bare').filter(({ event }) => event === 'sessionDown')
    assert.deepEqual(ended, [])
    await hasRoute(bare, await linkLocal('node-1', 'bare'))
  })
}

async function speakerIsKilled(): Promise<void> {
  const answers: string[] = []
  const over = new AbortController()
  const asking = (async () => {
    while (!over.signal.aborted) {
      answers.push(await ask())
      await sleep(10)
    }
  })()
  first?.signal('SIGKILL')
  await first?.ended()
  const session = await eventually(
    async () => {
      const seen = await router.session(scene.ipv4('node-1'))
      return seen.isUp ? undefined : seen
    },
    () => router.describe(),
  )
  assert.equal(session.isUp, false)
  const stale = (await router.routes()).filter((route) => route.stale)
  assert.deepEqual(
    stale.map(({ peer }) => peer),
    [scene.ipv4('node-1')],
  )
  const before = answers.length
  await eventually(
    async () => (answers.length > before + ROUND ? true : undefined),
    () => 'no responses',
  )
  const meanwhile = answers.slice(before)
  await scene.speaker('node-1', { flags: ['--bgp-listen', ':179'] })
  await eventually(
    async () => ((await router.session(scene.ipv4('node-1'))).endOfRib.length > 0 ? true : undefined),
    () => router.describe(),
  )
  const fresh = async () => ((await router.routes()).every((route) => !route.stale) ? true : undefined)
  await eventually(fresh, () => router.describe())
  over.abort()
  await asking
  assert.deepEqual([...new Set(answers)].toSorted(), NODES)
  assert.ok(meanwhile.includes('node-1'), 'the node keeps serving while its speaker is dead')
}

async function nodeDies(): Promise<void> {
  await setCable('node-3', 'down')
  await answeredBy(['node-1', 'node-2'])
  await setCable('node-3', 'up')
  await answeredBy(NODES)
}

// The tests run in sequence under one suite, because the fixture's processes are stopped when it ends.
await suite('BGP sessions and forwarding', () => {
  void suite('multihop, VRF and unnumbered sessions', { concurrency: 4 }, sessions)
  test('ECMP spreads traffic over all nodes', async () => answeredBy(NODES))
  test('graceful restart loses no request while a speaker is killed and restarted', speakerIsKilled)
  test('traffic moves to the remaining nodes when a node fails, and returns when it recovers', nodeDies)
})
