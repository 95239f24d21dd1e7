// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the life cycle of a BGP session as third-party routers see it: route changes without a reset, route refresh,
 * shutdown, and a hang or restart of either side. bgp-lifecycle.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { Kind, SeenRoute } from '../../lab/routers/router.ts'
import { service } from './bgp-objects.ts'
import { hostsOf, Pair, THEIRS } from './bgp-pair.ts'
import { BgpScene, eventually } from './bgp-scene.ts'

const KINDS: readonly Kind[] = ['frr', 'bird', 'gobgp', 'exabgp']

const KEPT = ['198.51.100.1/32', 'fd11::1/128']
const NEW = ['198.51.100.2/32', 'fd11::2/128']
const prefixesOf = (routes: readonly SeenRoute[]): string[] =>
  [...new Set(routes.map(({ prefix }) => prefix))].toSorted()
const isAllStale = (routes: readonly SeenRoute[]): boolean => routes.every(({ stale }) => stale)
const are = (prefixes: readonly string[]) => (routes: readonly SeenRoute[]) =>
  prefixesOf(routes).join(' ') === prefixes.toSorted().join(' ')

async function changes(pair: Pair): Promise<void> {
  const { upSince } = await pair.complete()
  await pair.routesThat(are(KEPT))

  pair.write('new', service('new', ['198.51.100.2', 'fd11::2']))
  await pair.routesThat(are([...KEPT, ...NEW]))

  pair.advertise({ communities: ['64500:2', 'large:64500:3:4'], med: 77 })
  const changed = await pair.routesThat((routes) => routes.every(({ med }) => med === 77))
  assert.deepEqual(prefixesOf(changed), [...KEPT, ...NEW].toSorted(), 'no prefix was lost in the update')
  for (const { communities, largeCommunities } of changed) {
    assert.deepEqual([communities, largeCommunities], [['64500:2'], ['64500:3:4']])
  }

  pair.remove('new')
  await pair.routesThat(are(KEPT))
  assert.equal((await pair.router.session(pair.us)).upSince, upSince, 'the session was never reset')
}

/** Tests route refresh. GoBGP is excluded because it has no command to request one. */
async function refreshes(pair: Pair): Promise<void> {
  const { upSince, updates } = await pair.complete()
  await pair.router.refresh(pair.us)
  const after = await pair.sessionThat((session) => session.updates > updates)
  await pair.routesThat(are(KEPT))
  assert.equal(after.upSince, upSince)
}

/**
 * Tests graceful restart (RFC 4724): the router retains the routes while the speaker is dead and loses none when it
 * returns.
 */
async function isKilled(pair: Pair): Promise<void> {
  const { upSince } = await pair.complete()
  await pair.stopSpeaker('SIGKILL')
  await pair.sessionThat(({ isUp }) => !isUp)
  const kept = await pair.router.routes()
  if (pair.kind !== 'exabgp') {
    assert.deepEqual(prefixesOf(kept), KEPT.toSorted(), 'all routes are retained')
    if (pair.kind !== 'bird') assert.ok(isAllStale(kept), 'retained routes are marked stale')
  }
  await pair.startSpeaker()
  await pair.complete(upSince)
  const fresh = await pair.routesThat((routes) => routes.length > 0 && routes.every(({ stale }) => !stale))
  assert.deepEqual(prefixesOf(fresh), KEPT.toSorted())
}

async function routerIsKilled(pair: Pair): Promise<void> {
  await pair.complete()
  await pair.says('session down', () => pair.router.stop('SIGKILL'))
  await pair.startRouter()
  await pair.complete()
  await pair.routesThat(are(KEPT))
}

/** Tests hold timer expiry. Both sides enforce the hold time, report its expiry and close the session. */
async function fallsSilent(pair: Pair): Promise<void> {
  const { upSince } = await pair.complete()
  await pair.says('hold time expired', () => pair.router.signal('SIGSTOP'))
  pair.router.signal('SIGCONT')
  await pair.complete(upSince)
  await pair.routesThat(are(KEPT))
}

async function weFallSilent(pair: Pair): Promise<void> {
  const { upSince } = await pair.complete()
  pair.signalSpeaker('SIGSTOP')
  await pair.sessionThat(({ isUp }) => !isUp)
  pair.signalSpeaker('SIGCONT')
  await pair.complete(upSince)
  await pair.routesThat(are(KEPT))
}

/** Router commands that shut the session down with a message, and that enable it again. */
const ENDED_BY: Readonly<Record<'frr' | 'bird' | 'gobgp', (us: string) => readonly [string, string]>> = {
  frr: (us) => {
    const into = `configure terminal\nrouter bgp ${THEIRS}`
    return [`${into}\nneighbor ${us} shutdown message maintenance`, `${into}\nno neighbor ${us} shutdown`]
  },
  bird: () => ['disable n0 "maintenance"', 'enable n0'],
  // GoBGP restarts the session by itself, so the second command only shows the neighbor.
  gobgp: (us) => [`neighbor ${us} shutdown --reason maintenance`, `neighbor ${us}`],
}

/** Tests that the router's shutdown communication (RFC 8203) appears in the speaker's log. */
async function operatorEnds(pair: Pair): Promise<void> {
  const { kind } = pair
  assert(kind !== 'exabgp' && kind !== 'openbgpd')
  const [end, begin] = ENDED_BY[kind](pair.us)
  const { upSince } = await pair.complete()
  await pair.says('maintenance', async () => void (await pair.router.command(end)))
  await pair.router.command(begin)
  await pair.complete(upSince)
  await pair.routesThat(are(KEPT))
}

/** Tests SIGTERM with graceful restart: no route is withdrawn, and the next process resumes the session. */
async function handsOver(pair: Pair): Promise<void> {
  await pair.complete()
  await pair.stopSpeaker('SIGTERM')
  await pair.sessionThat(({ isUp }) => !isUp)
  if (pair.kind !== 'exabgp') assert.deepEqual(prefixesOf(await pair.router.routes()), KEPT.toSorted())
  await pair.startSpeaker()
  await pair.complete()
}

/**
 * Tests excluding the node: routes are tagged GRACEFUL_SHUTDOWN and withdrawn, the reason is sent, and removing the
 * label restores them.
 */
async function nodeLeaves(pair: Pair): Promise<void> {
  await pair.complete()
  pair.excluded(true)
  await pair.routesThat((routes) => are(KEPT)(routes) && routes.every(isToAvoid))
  await pair.sessionThat(({ isUp }) => !isUp)
  assert.deepEqual(await pair.router.routes(), [])
  await hears(pair, 'is excluded from external load balancers')
  pair.excluded(false)
  await pair.complete()
  await pair.routesThat((routes) => are(KEPT)(routes) && !routes.some(isToAvoid))
}

/**
 * Tests SIGTERM without graceful restart: routes are tagged GRACEFUL_SHUTDOWN (RFC 8326), and then the reason is sent.
 */
async function takesLeave(pair: Pair): Promise<void> {
  await pair.says('session down', () => pair.restartsGracefully(false))
  await pair.complete()
  const stopping = pair.stopSpeaker('SIGTERM')
  await pair.routesThat((routes) => are(KEPT)(routes) && routes.every(isToAvoid))
  await stopping
  await pair.sessionThat(({ isUp }) => !isUp)
  assert.deepEqual(await pair.router.routes(), [])
  await hears(pair, 'metallb: the speaker stops')
}

function isToAvoid({ communities }: SeenRoute): boolean {
  return communities.includes('65535:0')
}

async function hears(pair: Pair, words: string): Promise<void> {
  const isTold = async () => (pair.router.log().includes(words) ? true : undefined)
  await eventually(isTold, () => `the router did not log the shutdown communication. ${pair.router.log().slice(-2000)}`)
}

type Step = readonly [title: string, step: (pair: Pair) => Promise<void>, except?: Kind]

/** The steps of each list run in order. The lists run concurrently, because most of the time is spent waiting. */
const STEPS: Readonly<Record<string, readonly Step[]>> = {
  a: [
    ['routes are added, updated and withdrawn without a session reset', changes],
    ['the speaker resends its routes on ROUTE-REFRESH', refreshes, 'gobgp'],
    ['the router retains routes while a killed speaker restarts', isKilled],
    ['the speaker reconnects after the router is killed and restarted', routerIsKilled],
    ["the speaker logs the router's shutdown communication and reconnects", operatorEnds, 'exabgp'],
    ['the session recovers after the speaker is suspended past the hold time', weFallSilent],
  ],
  b: [
    ['the speaker expires the hold timer of a suspended router and reconnects', fallsSilent],
    ['SIGTERM with graceful restart leaves the routes in place for the next speaker', handsOver],
    // ExaBGP cannot parse the NOTIFICATION that ends the session, and accepts no connection afterwards.
    ['excluding the node drains its routes, and including it restores them', nodeLeaves, 'exabgp'],
    ['SIGTERM without graceful restart drains the routes and sends a shutdown communication', takesLeave, 'exabgp'],
  ],
}
const PAIRS = KINDS.flatMap((kind) =>
  Object.entries(STEPS).map(([part, steps]) => ({ kind, name: `${kind}-${part}`, steps })),
)
const scene = await BgpScene.build(PAIRS.flatMap(({ name }) => hostsOf(name)))

await suite('BGP session life cycle', { concurrency: PAIRS.length }, () => {
  for (const { kind, name, steps } of PAIRS) {
    test(`BGP session life cycle with router ${name}`, async (context) => {
      const pair = new Pair(scene, kind, name)
      await pair.startRouter()
      await pair.startSpeaker()
      let isLost = false
      for (const [title, step, except] of steps) {
        if (except === kind) continue
        await context.test(title, async () => {
          assert.equal(isLost, false, 'the previous step failed')
          isLost = true
          await step(pair)
          isLost = false
        })
      }
    })
  }
})
