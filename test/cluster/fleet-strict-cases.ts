// SPDX-License-Identifier: Apache-2.0
/** docs/guides/at-most-one.md with a and b, and the API server of c as the third. fleet-strict.long.test.ts runs this story. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { NAMESPACE } from '../../lab/cluster/credentials.ts'
import { metallb } from '../../lab/cluster/objects.ts'
import { observed } from '../../lab/cluster/observe.ts'
import type { FleetCluster } from '../../lab/fleet/cluster.ts'
import { ADDRESS, balancerObjects, HOSTNAME, ownAddress } from '../../lab/fleet/objects.ts'
import { ROUTERS } from '../../lab/fleet/plans.ts'
import { cutLink, healLink } from '../../lab/fleet/scene.ts'
import { from, GLOBAL_SERVICES, PAGE, visit } from '../../lab/fleet/watching.ts'
import { Visitors } from '../../lab/fleet/ways.ts'
import { LEASE_MS } from '../../src/fleet/quorum.ts'
import { listAt, textAt } from '../../src/lib/unchecked.ts'
import { a, allLeadTo, applyTo, b, c, globalServices, says } from './fleet-faults-open.ts'
import { scene } from './routers-fleet-open.ts'

const LEASES = join(import.meta.dirname, '../../deploy/manifests/leases.yaml')
/** If the Leases did not protect the holder, the other cluster would serve by then. */
const BEYOND_LEASE_MS = LEASE_MS + 4000
/** A Lease, two rounds, a question of the speakers, and a busy machine. */
const SWITCH_MS = LEASE_MS + 12_000

const strict = globalServices([a, b]).map((one) => {
  return { ...one, spec: { ...Object(one['spec']), strict: true, failback: 'manual' } }
})

/** Without the GlobalService `site`, the balancer of c fails its readiness probe. The lab has no kubelet that would notice. */
const unreadyBalancer = balancerObjects(c.plan).flatMap((object) =>
  object.kind === 'EndpointSlice' ? { ...object, endpoints: [] } : [],
)

/** The slowest BFD that `strict` allows, so that a busy machine ends no session. The scene begins without BFD. */
const BFD_PROFILE = 'four-seconds'
const BFD_TIMERS = { transmitInterval: 1000, detectMultiplier: 4, receiveInterval: 2000 }

async function setBfdProfile(cluster: FleetCluster, peer: string, bfdProfile: string | null): Promise<void> {
  const patch = JSON.stringify({ spec: { bfdProfile } })
  await cluster.kubectl(['-n', NAMESPACE, 'patch', 'bgppeer', peer, '--type=merge', '-p', patch])
}

/** Resolves when the API server of this cluster has stored a change. */
async function completeWrite({ server }: FleetCluster): Promise<void> {
  const metadata = { name: 'progress', namespace: 'default' }
  await server.client.apply({ apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { time: `${Date.now()}` } })
}

async function isReady({ server, name }: FleetCluster, reason: string): Promise<void> {
  const holds = (object: unknown) => textAt(listAt(object, 'status', 'conditions')[0], 'reason') === reason
  await observed(server.client, { path: GLOBAL_SERVICES, name: 'site' }, holds, `${name} says ${reason}`)
}

/** Waits until the controller of a gives this reason why no node announces the two Services. */
async function isSilentInA(reason: string): Promise<void> {
  const holds = (object: unknown) =>
    listAt(object, 'status', 'conditions').some((one) => textAt(one, 'reason') === reason)
  for (const name of ['demo-app', 'site']) {
    await observed(a.server.client, { path: '/api/v1/namespaces/default/services', name }, holds, `${name}: ${reason}`)
  }
}

/** The clusters from which the first router has a route to the shared address, or to an own one. */
async function announcing(): Promise<string> {
  const routes = (await scene.routers[0]?.router.routes()) ?? []
  const announces = ({ plan }: FleetCluster) => {
    const prefixes = new Set([`${ADDRESS}/32`, `${ownAddress(plan)}/32`])
    return routes.some(({ prefix, asPath }) => prefixes.has(prefix) && asPath.includes(plan.asn))
  }
  return [a, b].flatMap((cluster) => (announces(cluster) ? cluster.name : [])).join('+')
}

/** Who has announced, one after the other, from the first test on. */
const turns: string[] = []
const watching = new AbortController()
after(() => watching.abort())
async function watchRoutes(): Promise<void> {
  while (!watching.signal.aborted) {
    const now = await announcing().catch(() => turns.at(-1) ?? '') // the router ends with the scene
    if (turns.at(-1) !== now) turns.push(now)
    await sleep(400)
  }
}

/** Does the work, and fails if a client reaches another cluster meanwhile, or if the routes change. */
async function nothingMoves(cluster: FleetCluster, work: () => Promise<void>): Promise<void> {
  const [before, visitors] = [turns.length, await Visitors.start(scene)]
  try {
    await visitors.stayWith([cluster], work)
  } finally {
    await visitors.stop()
  }
  assert.deepEqual(turns.slice(before - 1), [cluster.name])
}

/** Does the work, and resolves to how long it took until this cluster answered at the shared address. */
async function movesTo(cluster: FleetCluster, work: () => Promise<unknown>): Promise<string> {
  const [visits, sinceMs] = [await visit(scene, PAGE, 100), performance.now()]
  const [afterMs] = await Promise.all([visits.answeredWith(from(cluster.name), sinceMs, SWITCH_MS), work()])
  await visits.stop()
  await allLeadTo(cluster, [cluster])
  return `${cluster.name} answers after ${Math.round(afterMs)} ms`
}

test('without the Secrets for the Leases nobody serves, and the status says what is missing', async () => {
  await applyTo([a, b], [metallb('BFDProfile', BFD_PROFILE, BFD_TIMERS)])
  for (const cluster of [a, b]) for (const { name } of ROUTERS) await setBfdProfile(cluster, name, BFD_PROFILE)
  await applyTo([c], unreadyBalancer)
  await applyTo([a, b], strict)
  await isReady(b, 'noQuorum')
  await says(a, 'no cluster serves; a and b cannot use two Leases; the Leases have no holder yet')
})

test('with them, as the guide says, only a announces, and all DNS servers name it', async () => {
  for (const third of [a, b, c]) {
    await third.kubectl(['apply', '-f', LEASES])
    await third.fillToken('metallb-leases', 'metallb-leases')
    const secret = await third.kubectl(['metallb', 'fleet', 'secret', third.name, '--leases'])
    for (const cluster of [a, b]) await cluster.kubectl(['apply', '-f', '-'], secret)
  }
  await allLeadTo(a)
  for (const cluster of [a, b]) await says(cluster, 'a serves; b stands by', 'site')
  await isReady(b, 'Ready')
  assert.match(await c.kubectl(['get', 'leases', '-n', 'metallb-leases']), /^default\.site +a /m)
  assert.equal((await scene.client.fetch(`http://${ownAddress(b.plan)}/`)).ok, false)
  void watchRoutes()
})

test('the API server of a is upgraded: a goes on', async () => {
  await nothingMoves(a, async () => {
    await a.server.kill()
    await sleep(BEYOND_LEASE_MS)
    await a.server.start()
    await isReady(a, 'Ready')
  })
})

test('the API server of a and the third one stand still for 2.7 s of every 3 s: a goes on', async (t) => {
  let longestRunMs = 0
  await nothingMoves(a, async () => {
    for (let passedMs = 0; passedMs < BEYOND_LEASE_MS; passedMs += 3000) {
      for (const { server } of [a, c]) server.pause()
      await sleep(2700)
      for (const { server } of [a, c]) server.resume()
      // On a busy machine an API server may get no CPU at all within 0.3 s. It would then be down, and not slow.
      const resumedMs = performance.now()
      await Promise.all([sleep(300), ...[a, c].map(async (cluster) => await completeWrite(cluster))])
      longestRunMs = Math.max(longestRunMs, performance.now() - resumedMs)
    }
    await isReady(a, 'Ready')
  })
  t.diagnostic(`the API servers ran for at most ${Math.round(longestRunMs)} ms at a time`)
})

test('a BGPPeer of the standby loses BFD: both clusters are not Ready and name it, until it has BFD again', async () => {
  const peer = ROUTERS[0]?.name ?? ''
  await setBfdProfile(b, peer, null)
  for (const cluster of [b, a]) await isReady(cluster, 'slowWithdrawal')
  const described = await a.kubectl(['get', 'globalservice', 'site', '-o', 'jsonpath={.status.conditions[0].message}'])
  assert.match(
    described,
    new RegExp(
      `cluster b reports: .* speaker of this cluster hangs: BGPPeer ${peer} of node \\S+ keeps its routes for \\d+ s`,
    ),
  )
  await setBfdProfile(b, peer, BFD_PROFILE)
  for (const cluster of [b, a]) await isReady(cluster, 'Ready')
})

test('the line between a and b is cut: a goes on, and b does not begin', async () => {
  await nothingMoves(a, async () => {
    await cutLink(a, b)
    await sleep(BEYOND_LEASE_MS)
    await isReady(a, 'clusterUnreachable')
  })
})

test('the fleet controller of a dies behind the cut: its speakers and its DNS server stop, and then b serves', async (t) => {
  t.diagnostic(await movesTo(b, async () => await a.killFleetController()))
  assert.match(await scene.client.run(['dig', `@${a.plan.address}`, HOSTNAME]), /status: SERVFAIL/)
  assert.equal((await scene.client.fetch(`http://${ownAddress(a.plan)}/`)).ok, false)
})

test('a comes back and waits, and takes over when b is drained', async (t) => {
  await healLink()
  await isSilentInA('speakerSilent')
  await a.restartFleetController()
  await isSilentInA('clusterWithdrawn') // with the old reason, a would count as unable to serve
  for (const name of ['demo-app', 'site']) await says(b, 'b serves; a can serve again and waits for its failback', name)
  await allLeadTo(b)
  t.diagnostic(await movesTo(a, async () => await b.kubectl(['metallb', 'fleet', 'drain', 'b'])))
})

test('the router never had routes of both', () => {
  assert.deepEqual(turns, ['a', '', 'b', '', 'a'])
})
