// SPDX-License-Identifier: Apache-2.0
/**
 * Follows docs/guides/at-most-one.md with clusters a and b, and the API server of c as the witness. The tests run in
 * order; fleet-strict.long.test.ts runs this file.
 */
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
/** If the Leases did not protect their holder, the other cluster would be serving after this time. */
const BEYOND_LEASE_MS = LEASE_MS + 4000
/** Allows for one Lease duration, two election rounds, one permit request by the speakers, and a busy machine. */
const SWITCH_MS = LEASE_MS + 12_000

const strict = globalServices([a, b]).map((one) => {
  return { ...one, spec: { ...Object(one['spec']), strict: true, failback: 'manual' } }
})

/**
 * Without the GlobalService `site`, the balancer of c fails its readiness probe. There is no kubelet here to mark it
 * unready.
 */
const unreadyBalancer = balancerObjects(c.plan).flatMap((object) =>
  object.kind === 'EndpointSlice' ? { ...object, endpoints: [] } : [],
)

/**
 * The slowest BFD profile that `strict` allows, so that a busy machine drops no session. The fixture starts without
 * BFD.
 */
const BFD_PROFILE = 'four-seconds'
const BFD_TIMERS = { transmitInterval: 1000, detectMultiplier: 4, receiveInterval: 2000 }

async function setBfdProfile(cluster: FleetCluster, peer: string, bfdProfile: string | null): Promise<void> {
  const patch = JSON.stringify({ spec: { bfdProfile } })
  await cluster.kubectl(['-n', NAMESPACE, 'patch', 'bgppeer', peer, '--type=merge', '-p', patch])
}

/** Resolves when the API server of this cluster has completed a write. */
async function completeWrite({ server }: FleetCluster): Promise<void> {
  const metadata = { name: 'progress', namespace: 'default' }
  await server.client.apply({ apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { time: `${Date.now()}` } })
}

async function isReady({ server, name }: FleetCluster, reason: string): Promise<void> {
  const holds = (object: unknown) => textAt(listAt(object, 'status', 'conditions')[0], 'reason') === reason
  await observed(server.client, { path: GLOBAL_SERVICES, name: 'site' }, holds, `${name} reports ${reason}`)
}

/** Waits until the controller of a reports this reason why no node announces the two Services. */
async function isSilentInA(reason: string): Promise<void> {
  const holds = (object: unknown) =>
    listAt(object, 'status', 'conditions').some((one) => textAt(one, 'reason') === reason)
  for (const name of ['demo-app', 'site']) {
    await observed(a.server.client, { path: '/api/v1/namespaces/default/services', name }, holds, `${name}: ${reason}`)
  }
}

/**
 * Returns the clusters, joined by '+', from which the first router has a route to the shared or the cluster-specific
 * address.
 */
async function announcing(): Promise<string> {
  const routes = (await scene.routers[0]?.router.routes()) ?? []
  const announces = ({ plan }: FleetCluster) => {
    const prefixes = new Set([`${ADDRESS}/32`, `${ownAddress(plan)}/32`])
    return routes.some(({ prefix, asPath }) => prefixes.has(prefix) && asPath.includes(plan.asn))
  }
  return [a, b].flatMap((cluster) => (announces(cluster) ? cluster.name : [])).join('+')
}

/** The sequence of announcing clusters that the router has seen since route polling began. */
const turns: string[] = []
const watching = new AbortController()
after(() => watching.abort())
async function watchRoutes(): Promise<void> {
  while (!watching.signal.aborted) {
    const now = await announcing().catch(() => turns.at(-1) ?? '') // The router stops when the fixture is closed.
    if (turns.at(-1) !== now) turns.push(now)
    await sleep(400)
  }
}

/** Runs `work`, and fails if a client reaches another cluster or the routes change in that time. */
async function nothingMoves(cluster: FleetCluster, work: () => Promise<void>): Promise<void> {
  const [before, visitors] = [turns.length, await Visitors.start(scene)]
  try {
    await visitors.stayWith([cluster], work)
  } finally {
    await visitors.stop()
  }
  assert.deepEqual(turns.slice(before - 1), [cluster.name])
}

/** Runs `work`, and returns a message with the time until this cluster responded on the shared address. */
async function movesTo(cluster: FleetCluster, work: () => Promise<unknown>): Promise<string> {
  const [visits, sinceMs] = [await visit(scene, PAGE, 100), performance.now()]
  const [afterMs] = await Promise.all([visits.answeredWith(from(cluster.name), sinceMs, SWITCH_MS), work()])
  await visits.stop()
  await allLeadTo(cluster, [cluster])
  return `${cluster.name} responds after ${Math.round(afterMs)} ms`
}

test('in strict mode no cluster serves without the Lease Secrets, and the status reports what is missing', async () => {
  await applyTo([a, b], [metallb('BFDProfile', BFD_PROFILE, BFD_TIMERS)])
  for (const cluster of [a, b]) for (const { name } of ROUTERS) await setBfdProfile(cluster, name, BFD_PROFILE)
  await applyTo([c], unreadyBalancer)
  await applyTo([a, b], strict)
  await isReady(b, 'noQuorum')
  await says(a, 'no cluster serves; a and b cannot use two Leases; the Leases have no holder yet')
})

test('in strict mode with the Lease Secrets, only the first cluster announces and all DNS servers return its address', async () => {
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

test('in strict mode the active cluster keeps serving while its API server is upgraded', async () => {
  await nothingMoves(a, async () => {
    await a.server.kill()
    await sleep(BEYOND_LEASE_MS)
    await a.server.start()
    await isReady(a, 'Ready')
  })
})

test('in strict mode the active cluster keeps serving when its API server and the witness stall for 2.7 s of every 3 s', async (t) => {
  let longestRunMs = 0
  await nothingMoves(a, async () => {
    for (let passedMs = 0; passedMs < BEYOND_LEASE_MS; passedMs += 3000) {
      for (const { server } of [a, c]) server.pause()
      await sleep(2700)
      for (const { server } of [a, c]) server.resume()
      // On a busy machine an API server may get no CPU time within 0.3 s. It would then be down rather than slow.
      const resumedMs = performance.now()
      await Promise.all([sleep(300), ...[a, c].map(async (cluster) => await completeWrite(cluster))])
      longestRunMs = Math.max(longestRunMs, performance.now() - resumedMs)
    }
    await isReady(a, 'Ready')
  })
  t.diagnostic(`the API servers ran for at most ${Math.round(longestRunMs)} ms at a time`)
})

test('in strict mode both clusters report slowWithdrawal and name the BGPPeer while a peer of the standby has no BFD', async () => {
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

test('in strict mode the active cluster keeps serving and the standby stays passive when the link between them is cut', async () => {
  await nothingMoves(a, async () => {
    await cutLink(a, b)
    await sleep(BEYOND_LEASE_MS)
    await isReady(a, 'clusterUnreachable')
  })
})

test('in strict mode the standby takes over only after the speakers and DNS server of a partitioned cluster without a fleet controller have stopped', async (t) => {
  t.diagnostic(await movesTo(b, async () => await a.killFleetController()))
  assert.match(await scene.client.run(['dig', `@${a.plan.address}`, HOSTNAME]), /status: SERVFAIL/)
  assert.equal((await scene.client.fetch(`http://${ownAddress(a.plan)}/`)).ok, false)
})

test('in strict mode a recovered cluster waits for manual failback, and takes over when the active cluster is drained', async (t) => {
  await healLink()
  await isSilentInA('speakerSilent')
  await a.restartFleetController()
  await isSilentInA('clusterWithdrawn') // With the previous reason, cluster a would be treated as unable to serve.
  for (const name of ['demo-app', 'site']) await says(b, 'b serves; a can serve again and waits for its failback', name)
  await allLeadTo(b)
  t.diagnostic(await movesTo(a, async () => await b.kubectl(['metallb', 'fleet', 'drain', 'b'])))
})

test('in strict mode the router never has routes from both clusters at once', () => {
  assert.deepEqual(turns, ['a', '', 'b', '', 'a'])
})
