// SPDX-License-Identifier: Apache-2.0
/** Steps of `make fleet-demo`: three clusters share one address, which a client requests 100 times per second. */
import { setTimeout as sleep } from 'node:timers/promises'
import { fieldAt, listAt } from '../../src/lib/unchecked.ts'
import { observed } from '../cluster/observe.ts'
import type { Step, Tell } from '../play.ts'
import { describeVisits, noneLost, type Outcome } from '../visits.ts'
import { notObserved, until } from '../wait.ts'
import type { FleetCluster } from './cluster.ts'
import { ADDRESS, demoObjects, FAILURE_MS, globalService, ownAddress, SITE } from './objects.ts'
import { cutLink, type FleetScene, healLink } from './scene.ts'
import { measure, shareBalancer, shareName, weigh } from './story-names.ts'
import { switchAndReturn, typeFleet } from './story-switch.ts'
import {
  applyToAll,
  from,
  GLOBAL_SERVICES,
  PAGE,
  PAGE_BY_BALANCER,
  PAGE_BY_NAME,
  trafficIs,
  visit,
} from './watching.ts'
import { namesLeadTo } from './ways.ts'

/** Fleet fixture plus `tolerance`, the factor by which all time limits are multiplied. */
type Play = FleetScene & Readonly<{ tolerance: number }>

export const FLEET_STORY: readonly Step<Play>[] = [
  { name: 'three clusters share an address', play: shareAddress },
  { name: 'they have one name, too', play: shareName },
  { name: 'and one balancer', play: shareBalancer },
  { name: 'traffic is switched, and back', play: switchAndReturn },
  { name: 'a cluster is lost', play: loseCluster },
  { name: 'it comes back', play: bringBack },
  { name: 'it is drained', play: drain },
  { name: 'the others are lost meanwhile', play: loseOthers },
  { name: 'its drain ends', play: undrain },
  { name: 'its application fails', play: failApplication },
  { name: 'the application works again', play: mendApplication },
  { name: 'a link between clusters is cut', play: cut },
  { name: 'the clusters share traffic by weight', play: weigh },
  { name: 'all clusters have metrics', play: measure },
]

/** Documented failover limit for a cluster whose nodes have BFD sessions with the routers. */
const MOST_LOST_MS = 1000
/** Long enough for the other clusters to respond to health probes, even on a busy machine. */
const PATIENCE_MS = 30_000
/**
 * The failover limit for a hostname, `FAILURE_MS`, applies to the DNS servers. A client also waits for its resolver,
 * which caches the old record for the TTL and retries the lost servers with exponential backoff. Unbound needs a random
 * 0 to 5 s for that (docs/dev/demo.md), so the client's limit is the sum of both.
 */
const RESOLVER_LIMIT_MS = FAILURE_MS + 5000
/** Covers several evaluations by each fleet controller. */
const CALM_MS = 3000
const DEMO_APP = { path: GLOBAL_SERVICES, name: 'demo-app' }

async function shareAddress(scene: FleetScene, tell: Tell): Promise<string> {
  const { clusters, routers } = scene
  await Promise.all(clusters.map(async (cluster) => await cluster.joinFleet([], { publishes: true })))
  tell('a fleet controller in each cluster')
  await typeFleet(scene, tell, 'join b --context b --with a')
  await typeFleet(scene, tell, 'join c --context c --with a,b')
  const plans = clusters.map(({ plan }) => plan)
  await Promise.all(clusters.map(async (cluster) => await cluster.forward(ADDRESS, ownAddress(cluster.plan))))
  await applyToAll(clusters, (plan) => [...demoObjects(plan), globalService(plans)])
  tell(`applied to each: the Service demo-app and a GlobalService with the address ${ADDRESS}: a first, then b, then c`)
  await trafficIs(clusters, 'a')
  for (const { name, router } of routers) {
    const paths = await until(
      async () => {
        const found = (await router.routes()).filter(({ prefix }) => prefix === `${ADDRESS}/32`)
        return found.length === plans.flatMap(({ nodes }) => nodes).length ? found : undefined
      },
      () => `${name} should have a path by each node. ${router.describe()}`,
      PATIENCE_MS,
    )
    const texts = new Set(paths.map(({ asPath }) => asPath.join(' ')))
    const shortestFirst = [...texts].toSorted((one, other) => one.length - other.length)
    tell(`${name}: ${ADDRESS}/32 by ${paths.length} nodes, with the AS paths ${shortestFirst.join(', ')}`)
  }
  const visits = await visit(scene)
  const ms = await visits.answeredWith(from('a'), performance.now())
  await visits.stop()
  tell(`client: GET ${PAGE} is answered by cluster a`)
  return `a answers, after ${Math.round(ms)} ms`
}

async function loseCluster(scene: Play, tell: Tell): Promise<string> {
  const [a, b] = named(scene)
  const ways = [
    { name: 'one address', url: PAGE, mostMs: MOST_LOST_MS },
    { name: 'one name', url: PAGE_BY_NAME, mostMs: RESOLVER_LIMIT_MS },
    { name: 'the balancer', url: PAGE_BY_BALANCER, mostMs: FAILURE_MS },
  ]
  const all = await Promise.all(ways.map(async (way) => ({ ...way, visits: await visit(scene, way.url) })))
  const lostMs = performance.now()
  const losing = a.lose()
  tell('lost: cluster a, all links and then all processes at once')
  const [dnsMs, ...times] = await Promise.all([
    measureDnsFailover(scene, { target: b, servers: scene.clusters.slice(1), lostMs }, tell),
    ...all.map(async ({ name, visits, mostMs }) => {
      const ms = Math.round(await visits.answeredWith(from('b'), lostMs, PATIENCE_MS))
      tell(`client: by ${name}, cluster b answers after ${ms} ms`)
      return { name, ms, mostMs }
    }),
  ])
  await losing
  const movedMs = performance.now()
  await sleep(CALM_MS)
  const outcomes = await Promise.all(all.map(async ({ visits }) => await visits.stop()))
  const strays = all.reduce((sum, { visits }) => sum + visits.without(from('b'), movedMs), 0)
  if (strays > 0) throw notObserved(`${strays} requests were answered by another cluster after that.`)
  const [byAddress] = outcomes
  if (byAddress) tell(`client, by one address: ${describeVisits(byAddress)}`)
  for (const { ms, mostMs } of times) assertWithin(ms, mostMs * scene.tolerance)
  assertWithin(dnsMs, FAILURE_MS * scene.tolerance)
  return `b answers after ${times.map(({ name, ms }) => `${ms} ms by ${name}`).join(', ')}`
}

async function bringBack(scene: FleetScene, tell: Tell): Promise<string> {
  const [a] = named(scene)
  tell('cluster a starts again, with what its disks have')
  return await moveTo(scene, 'a', tell, async () => await a.comeBack())
}

async function drain(scene: FleetScene, tell: Tell): Promise<string> {
  const [a] = named(scene)
  return await moveTo(scene, 'b', tell, async () => await command(a, tell, 'metallb', 'fleet', 'drain', 'a'))
}

/** Verifies that a drained cluster still serves when all others fail, even while its API server is down. */
async function loseOthers(scene: Play, tell: Tell): Promise<string> {
  const [a, ...others] = scene.clusters
  if (!a) throw new Error('there are three clusters')
  await a.server.stop()
  tell('the API server of cluster a stops, to be upgraded')
  const ways = [
    { name: 'one address', url: PAGE, mostMs: MOST_LOST_MS },
    { name: 'one name', url: PAGE_BY_NAME, mostMs: RESOLVER_LIMIT_MS },
  ]
  const all = await Promise.all(ways.map(async (way) => ({ ...way, visits: await visit(scene, way.url) })))
  await sleep(CALM_MS)
  await namesLeadTo(scene, others.slice(0, 1), [a])
  const lostMs = performance.now()
  await Promise.all(others.map(async (cluster) => await cluster.links('down')))
  tell('lost: all links of b and c')
  const [dnsMs, ...times] = await Promise.all([
    measureDnsFailover(scene, { target: a, servers: [a], lostMs }, tell),
    ...all.map(async ({ name, visits, mostMs }) => {
      const ms = Math.round(await visits.answeredWith(from('a'), lostMs, PATIENCE_MS))
      tell(`client: by ${name}, cluster a answers after ${ms} ms, though it is drained`)
      await visits.stop()
      return { name, ms, mostMs }
    }),
  ])
  await Promise.all([a.server.start(), ...others.map(async (cluster) => await cluster.links('up'))])
  await trafficIs(scene.clusters, 'b')
  for (const { ms, mostMs } of times) assertWithin(ms, mostMs * scene.tolerance)
  assertWithin(dnsMs, FAILURE_MS * scene.tolerance)
  return `a answers after ${times.map(({ name, ms }) => `${ms} ms by ${name}`).join(', ')}`
}

async function undrain(scene: FleetScene, tell: Tell): Promise<string> {
  const [a] = named(scene)
  return await moveTo(scene, 'a', tell, async () => await command(a, tell, 'metallb', 'fleet', 'undrain', 'a'))
}

async function failApplication(scene: Play, tell: Tell): Promise<string> {
  const [a] = named(scene)
  const visits = await visit(scene)
  const failedMs = performance.now()
  a.toggleFailure()
  tell('the application of cluster a answers with status 500')
  const ms = Math.round(await visits.answeredWith(from('b'), failedMs, PATIENCE_MS))
  await visits.stop()
  tell(`client: cluster b answers after ${ms} ms`)
  assertWithin(ms, FAILURE_MS * scene.tolerance)
  return `b answers after ${ms} ms`
}

async function mendApplication(scene: FleetScene, tell: Tell): Promise<string> {
  const [a] = named(scene)
  tell('the application of cluster a works again')
  const outcome = await moveTo(scene, 'a', tell, () => a.toggleFailure())
  // Cluster a has failed several times by now, so the other clusters require more successful probes before DNS and
  // balancers fail back to it. Wait for that, so that it does not overlap with the next step.
  await trafficIs(scene.clusters, 'a', SITE)
  tell('the DNS servers and balancers of all clusters lead to cluster a again')
  return outcome
}

async function cut(scene: FleetScene, tell: Tell): Promise<string> {
  const [a, b] = named(scene)
  const visits = await visit(scene)
  const cutMs = performance.now()
  await cutLink(a, b)
  tell('cut: the link between a and b; both reach c, and the routers reach all')
  await Promise.all([losesSight(a, 'b'), losesSight(b, 'a')])
  tell('a and b do not know any more whether the other one serves; c sees both up')
  await sleep(CALM_MS)
  const strays = visits.without(from('a'), cutMs)
  await healLink()
  const outcome = await visits.stop()
  tell(`client: ${describeVisits(outcome)}, all answered by cluster a`)
  noneLost(outcome, 'while the link was cut')
  if (strays > 0) throw notObserved(`${strays} requests were answered by another cluster.`)
  return `nothing moves; ${describeVisits(outcome)}`
}

/**
 * Returns the milliseconds from `lostMs` until the DNS servers of `servers`, queried directly, all return the address
 * of `target`.
 */
async function measureDnsFailover(
  scene: FleetScene,
  { target, servers, lostMs }: Readonly<{ target: FleetCluster; servers: readonly FleetCluster[]; lostMs: number }>,
  tell: Tell,
): Promise<number> {
  await namesLeadTo(scene, [target], servers)
  const ms = Math.round(performance.now() - lostMs)
  tell(`the remaining DNS servers answer with the address of cluster ${target.name} after ${ms} ms`)
  return ms
}

function assertWithin(ms: number, boundMs: number): void {
  if (ms > boundMs) throw notObserved(`It took ${ms} ms, and the limit is ${boundMs} ms.`)
}

/** Runs an action that moves traffic to the cluster `name`, and verifies that no request is lost. */
async function moveTo(scene: FleetScene, name: string, tell: Tell, move: () => unknown): Promise<string> {
  const visits = await visit(scene)
  const startMs = performance.now()
  await move()
  const ms = Math.round(await visits.answeredWith(from(name), startMs, PATIENCE_MS))
  await trafficIs(scene.clusters, name)
  await visits.answeredWith(from(name), performance.now())
  const outcome: Outcome = await visits.stop()
  tell(`client: cluster ${name} answers after ${ms} ms; ${describeVisits(outcome)}`)
  noneLost(outcome, `on the way to cluster ${name}`)
  return `${name} answers; ${describeVisits(outcome)}`
}

async function command(cluster: FleetCluster, tell: Tell, ...args: readonly string[]): Promise<void> {
  tell(`$ kubectl ${args.join(' ')}`)
  for (const line of (await cluster.kubectl(args)).trimEnd().split('\n')) tell(`  ${line}`)
}

/** Waits until a cluster reports another member's health as Unknown, because its probes get no response. */
async function losesSight({ server, name }: FleetCluster, member: string): Promise<void> {
  const isSo = (object: unknown) =>
    listAt(object, 'status', 'members').some(
      (one) => fieldAt(one, 'cluster') === member && fieldAt(one, 'health') === 'Unknown',
    )
  await observed(server.client, DEMO_APP, isSo, `cluster ${name} does not see ${member}`)
}

function named({ clusters }: FleetScene): readonly [a: FleetCluster, b: FleetCluster] {
  const [a, b] = clusters
  if (!a || !b) throw new Error('there are three clusters')
  return [a, b]
}
