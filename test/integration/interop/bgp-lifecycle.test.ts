// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the life cycle of a BGP session as third-party routers see it: route changes without a reset, route refresh,
 * shutdown, and a hang or restart of either side.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import { buildServiceWithEndpoint } from '../../framework/interop/bgp-manifest-builders.ts'
import { pollUntil, SLOW_POLLING } from '../../framework/netns/poll.ts'
import type { ReceivedRoute, RouterKind } from '../../framework/routers/router.ts'
import { BgpSessionFixture, getSessionHostNames, ROUTER_ASN } from './bgp-session-fixture.ts'

const KINDS: readonly RouterKind[] = ['frr', 'bird', 'gobgp', 'exabgp']

const INITIAL_PREFIXES = ['198.51.100.1/32', 'fd11::1/128']
const ADDED_PREFIXES = ['198.51.100.2/32', 'fd11::2/128']
const listPrefixes = (routes: readonly ReceivedRoute[]): string[] =>
  [...new Set(routes.map(({ prefix }) => prefix))].toSorted()
const isAllStale = (routes: readonly ReceivedRoute[]): boolean => routes.every(({ stale }) => stale)
const matchPrefixes = (prefixes: readonly string[]) => (routes: readonly ReceivedRoute[]) =>
  listPrefixes(routes).join(' ') === prefixes.toSorted().join(' ')

async function testRouteChanges(pair: BgpSessionFixture): Promise<void> {
  const { upSince } = await pair.waitForEndOfRib()
  await pair.waitForRoutes(matchPrefixes(INITIAL_PREFIXES))

  pair.write('new', buildServiceWithEndpoint('new', ['198.51.100.2', 'fd11::2']))
  await pair.waitForRoutes(matchPrefixes([...INITIAL_PREFIXES, ...ADDED_PREFIXES]))

  pair.advertise({ communities: ['64500:2', 'large:64500:3:4'], med: 77 })
  const changed = await pair.waitForRoutes((routes) => routes.every(({ med }) => med === 77))
  assert.deepEqual(
    listPrefixes(changed),
    [...INITIAL_PREFIXES, ...ADDED_PREFIXES].toSorted(),
    'no prefix was lost in the update',
  )
  for (const { communities, largeCommunities } of changed) {
    assert.deepEqual([communities, largeCommunities], [['64500:2'], ['64500:3:4']])
  }

  pair.remove('new')
  await pair.waitForRoutes(matchPrefixes(INITIAL_PREFIXES))
  assert.equal((await pair.router.getSession(pair.nodeAddress)).upSince, upSince, 'the session was never reset')
}

/** Tests route refresh. GoBGP is excluded because it has no command to request one. */
async function testRouteRefresh(pair: BgpSessionFixture): Promise<void> {
  const { upSince, updates } = await pair.waitForEndOfRib()
  await pair.router.refresh(pair.nodeAddress)
  const after = await pair.waitForSession((session) => session.updates > updates)
  await pair.waitForRoutes(matchPrefixes(INITIAL_PREFIXES))
  assert.equal(after.upSince, upSince)
}

/**
 * Tests graceful restart (RFC 4724): the router retains the routes while the speaker is dead and loses none when it
 * returns.
 */
async function testSpeakerCrash(pair: BgpSessionFixture): Promise<void> {
  const { upSince } = await pair.waitForEndOfRib()
  await pair.stopSpeaker('SIGKILL')
  await pair.waitForSession(({ isUp }) => !isUp)
  const retained = await pair.router.listRoutes()
  if (pair.kind !== 'exabgp') {
    assert.deepEqual(listPrefixes(retained), INITIAL_PREFIXES.toSorted(), 'all routes are retained')
    if (pair.kind !== 'bird') assert.ok(isAllStale(retained), 'retained routes are marked stale')
  }
  await pair.startSpeaker()
  await pair.waitForEndOfRib(upSince)
  const fresh = await pair.waitForRoutes((routes) => routes.length > 0 && routes.every(({ stale }) => !stale))
  assert.deepEqual(listPrefixes(fresh), INITIAL_PREFIXES.toSorted())
}

async function testRouterCrash(pair: BgpSessionFixture): Promise<void> {
  await pair.waitForEndOfRib()
  await pair.expectLogLine('session down', () => pair.router.stop('SIGKILL'))
  await pair.startRouter()
  await pair.waitForEndOfRib()
  await pair.waitForRoutes(matchPrefixes(INITIAL_PREFIXES))
}

/** Tests hold timer expiry. Both sides enforce the hold time, report its expiry and close the session. */
async function testRouterHang(pair: BgpSessionFixture): Promise<void> {
  const { upSince } = await pair.waitForEndOfRib()
  await pair.expectLogLine('hold time expired', () => pair.router.signal('SIGSTOP'))
  pair.router.signal('SIGCONT')
  await pair.waitForEndOfRib(upSince)
  await pair.waitForRoutes(matchPrefixes(INITIAL_PREFIXES))
}

async function testSpeakerHang(pair: BgpSessionFixture): Promise<void> {
  const { upSince } = await pair.waitForEndOfRib()
  pair.signalSpeaker('SIGSTOP')
  await pair.waitForSession(({ isUp }) => !isUp)
  pair.signalSpeaker('SIGCONT')
  await pair.waitForEndOfRib(upSince)
  await pair.waitForRoutes(matchPrefixes(INITIAL_PREFIXES))
}

/** Router commands that shut the session down with a message, and that enable it again. */
const SHUTDOWN_COMMANDS: Readonly<
  Record<'frr' | 'bird' | 'gobgp', (nodeAddress: string) => readonly [string, string]>
> = {
  frr: (nodeAddress) => {
    const configPrefix = `configure terminal\nrouter bgp ${ROUTER_ASN}`
    return [
      `${configPrefix}\nneighbor ${nodeAddress} shutdown message maintenance`,
      `${configPrefix}\nno neighbor ${nodeAddress} shutdown`,
    ]
  },
  bird: () => ['disable n0 "maintenance"', 'enable n0'],
  // GoBGP restarts the session by itself, so the second command only shows the neighbor.
  gobgp: (nodeAddress) => [`neighbor ${nodeAddress} shutdown --reason maintenance`, `neighbor ${nodeAddress}`],
}

/** Tests that the router's shutdown communication (RFC 8203) appears in the speaker's log. */
async function testAdminShutdown(pair: BgpSessionFixture): Promise<void> {
  const { kind } = pair
  assert(kind !== 'exabgp' && kind !== 'openbgpd')
  const [end, begin] = SHUTDOWN_COMMANDS[kind](pair.nodeAddress)
  const { upSince } = await pair.waitForEndOfRib()
  await pair.expectLogLine('maintenance', async () => {
    await pair.router.runCommand(end)
  })
  await pair.router.runCommand(begin)
  await pair.waitForEndOfRib(upSince)
  await pair.waitForRoutes(matchPrefixes(INITIAL_PREFIXES))
}

/** Tests SIGTERM with graceful restart: no route is withdrawn, and the next process resumes the session. */
async function testGracefulRestart(pair: BgpSessionFixture): Promise<void> {
  await pair.waitForEndOfRib()
  await pair.stopSpeaker('SIGTERM')
  await pair.waitForSession(({ isUp }) => !isUp)
  if (pair.kind !== 'exabgp') {
    assert.deepEqual(listPrefixes(await pair.router.listRoutes()), INITIAL_PREFIXES.toSorted())
  }
  await pair.startSpeaker()
  await pair.waitForEndOfRib()
}

/**
 * Tests excluding the node: routes are tagged GRACEFUL_SHUTDOWN and withdrawn, the reason is sent, and removing the
 * label restores them.
 */
async function testNodeExclusion(pair: BgpSessionFixture): Promise<void> {
  await pair.waitForEndOfRib()
  pair.setNodeExcluded(true)
  await pair.waitForRoutes(
    (routes) => matchPrefixes(INITIAL_PREFIXES)(routes) && routes.every(hasGracefulShutdownCommunity),
  )
  await pair.waitForSession(({ isUp }) => !isUp)
  assert.deepEqual(await pair.router.listRoutes(), [])
  await waitForRouterLog(pair, 'is excluded from external load balancers')
  pair.setNodeExcluded(false)
  await pair.waitForEndOfRib()
  await pair.waitForRoutes(
    (routes) => matchPrefixes(INITIAL_PREFIXES)(routes) && !routes.some(hasGracefulShutdownCommunity),
  )
}

/**
 * Tests SIGTERM without graceful restart: routes are tagged GRACEFUL_SHUTDOWN (RFC 8326), and then the reason is sent.
 */
async function testGracefulShutdown(pair: BgpSessionFixture): Promise<void> {
  await pair.expectLogLine('session down', () => pair.setGracefulRestart(false))
  await pair.waitForEndOfRib()
  const stopping = pair.stopSpeaker('SIGTERM')
  await pair.waitForRoutes(
    (routes) => matchPrefixes(INITIAL_PREFIXES)(routes) && routes.every(hasGracefulShutdownCommunity),
  )
  await stopping
  await pair.waitForSession(({ isUp }) => !isUp)
  assert.deepEqual(await pair.router.listRoutes(), [])
  await waitForRouterLog(pair, 'metallb: the speaker is stopping')
}

function hasGracefulShutdownCommunity({ communities }: ReceivedRoute): boolean {
  return communities.includes('65535:0')
}

async function waitForRouterLog(pair: BgpSessionFixture, text: string): Promise<void> {
  const isLogged = async () => (pair.router.readLog().includes(text) ? true : undefined)
  await pollUntil(
    isLogged,
    () => `the router did not log the shutdown communication. ${pair.router.readLog().slice(-2000)}`,
    SLOW_POLLING,
  )
}

type Step = Readonly<{ title: string; step: (pair: BgpSessionFixture) => Promise<void>; except?: RouterKind }>

/** The steps of each list run in order. The lists run concurrently, because most of the time is spent waiting. */
const STEPS: Readonly<Record<string, readonly Step[]>> = {
  a: [
    { title: 'routes are added, updated and withdrawn without a session reset', step: testRouteChanges },
    { title: 'the speaker resends its routes on ROUTE-REFRESH', step: testRouteRefresh, except: 'gobgp' },
    { title: 'the router retains routes while a killed speaker restarts', step: testSpeakerCrash },
    { title: 'the speaker reconnects after the router is killed and restarted', step: testRouterCrash },
    {
      title: "the speaker logs the router's shutdown communication and reconnects",
      step: testAdminShutdown,
      except: 'exabgp',
    },
    { title: 'the session recovers after the speaker is suspended past the hold time', step: testSpeakerHang },
  ],
  b: [
    { title: 'the speaker expires the hold timer of a suspended router and reconnects', step: testRouterHang },
    {
      title: 'SIGTERM with graceful restart leaves the routes in place for the next speaker',
      step: testGracefulRestart,
    },
    // ExaBGP cannot parse the NOTIFICATION that ends the session, and accepts no connection afterwards.
    {
      title: 'excluding the node drains its routes, and including it restores them',
      step: testNodeExclusion,
      except: 'exabgp',
    },
    {
      title: 'SIGTERM without graceful restart drains the routes and sends a shutdown communication',
      step: testGracefulShutdown,
      except: 'exabgp',
    },
  ],
}
const PAIRS = KINDS.flatMap((kind) =>
  Object.entries(STEPS).map(([part, steps]) => ({ kind, name: `${kind}-${part}`, steps })),
)
const fixture = await BgpFixture.build(PAIRS.flatMap(({ name }) => getSessionHostNames(name)))

await suite('route changes, restarts and shutdowns during BGP sessions with real routers', {
  concurrency: PAIRS.length,
}, () => {
  for (const { kind, name, steps } of PAIRS) {
    test(`route changes, restarts and shutdowns during a BGP session with the router ${name}`, async (context) => {
      const pair = new BgpSessionFixture(fixture, kind, name)
      await pair.startRouter()
      await pair.startSpeaker()
      let hasFailed = false
      for (const { title, step, except } of steps) {
        if (except === kind) continue
        await context.test(title, async () => {
          assert.equal(hasFailed, false, 'the previous step failed')
          hasFailed = true
          await step(pair)
          hasFailed = false
        })
      }
    })
  }
})
