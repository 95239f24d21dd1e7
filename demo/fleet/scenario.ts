// SPDX-License-Identifier: Apache-2.0
/** Steps of `make fleet-demo`: three clusters share one address, which a client requests 100 times per second. */
import { setTimeout as sleep } from 'node:timers/promises'
import { getNestedField, getNestedList } from '../../src/lib/unstructured.ts'
import { waitForObject } from '../../test/framework/apiserver/wait-for-objects.ts'
import type { FleetCluster } from '../../test/framework/fleet/fleet-cluster.ts'
import { type FleetFixture, healPartitions, partitionClusters } from '../../test/framework/fleet/fleet-fixture.ts'
import {
  ANYCAST_ADDRESS,
  buildAnycastGlobalService,
  buildDemoObjects,
  getSiteAddress,
  MAX_FAILURE_DETECTION_MS,
  SITE_SERVICE,
} from '../../test/framework/fleet/fleet-manifests.ts'
import {
  ANYCAST_URL,
  applyToAllClusters,
  BALANCER_URL,
  formatClusterMarker,
  GLOBAL_SERVICES_PATH,
  HOSTNAME_URL,
  startFleetTraffic,
  waitForServingCluster,
} from '../../test/framework/fleet/fleet-traffic.ts'
import { waitForDnsTargets } from '../../test/framework/fleet/traffic-paths.ts'
import { createExpectationError, pollUntil } from '../../test/framework/netns/poll.ts'
import { run } from '../../test/framework/netns/run-command.ts'
import {
  assertNoRequestsLost,
  assertOnlyResets,
  formatTrafficStats,
  type TrafficStats,
} from '../../test/framework/netns/traffic-generator.ts'
import type { DemoLogger, DemoStep } from '../run-steps.ts'
import { checkWeightedPolicy, deployBalancer, publishHostname, scrapeMetrics } from './scenario-dns.ts'

/** Fleet fixture plus `tolerance`, the factor by which all time limits are multiplied. */
type FleetDemoContext = FleetFixture & Readonly<{ tolerance: number }>

export const FLEET_DEMO_STEPS: readonly DemoStep<FleetDemoContext>[] = [
  { name: 'three clusters share an address', run: shareAddress },
  { name: 'the clusters share a hostname', run: publishHostname },
  { name: 'the clusters share a balancer', run: deployBalancer },
  { name: 'cluster a fails', run: loseCluster },
  { name: 'cluster a recovers', run: restoreCluster },
  { name: 'cluster a is drained', run: drain },
  { name: 'clusters b and c fail meanwhile', run: loseOtherClusters },
  { name: 'cluster a is undrained', run: undrain },
  { name: 'the application in a fails', run: failApplication },
  { name: 'the application in a recovers', run: recoverApplication },
  { name: 'two clusters are partitioned', run: partitionTwoClusters },
  { name: 'the clusters share traffic by weight', run: checkWeightedPolicy },
  { name: 'all clusters export metrics', run: scrapeMetrics },
]

/** The bound of docs/guides/multi-cluster/choose.md for a cluster whose nodes have BFD sessions with the routers. */
const MAX_ANYCAST_FAILOVER_MS = 2000
/** Long enough for the other clusters to respond to health probes, even on a busy machine. */
const TIMEOUT_MS = 30_000
/**
 * The failover limit for a hostname, `MAX_FAILURE_DETECTION_MS`, applies to the DNS servers. A client also waits for
 * its resolver, which caches the old record for the TTL and retries the lost servers with exponential backoff. Unbound
 * needs a random 0 to 5 s for that, so the client's limit is the sum of both.
 */
const RESOLVER_LIMIT_MS = MAX_FAILURE_DETECTION_MS + 5000
/** Covers several evaluations by each fleet controller. */
const STABILITY_WINDOW_MS = 3000
const DEMO_APP = { path: GLOBAL_SERVICES_PATH, name: 'demo-app' }

async function shareAddress(fixture: FleetFixture, log: DemoLogger): Promise<string> {
  const { clusters, routers } = fixture
  await Promise.all(clusters.map(async (cluster) => await cluster.joinFleet([], { publishes: true })))
  log('started a fleet controller in each cluster')
  await runWorkstationKubectl(fixture, log, 'metallb fleet join b --context b --with a')
  await runWorkstationKubectl(fixture, log, 'metallb fleet join c --context c --with a,b')

  const configs = clusters.map(({ config }) => config)
  await Promise.all(
    clusters.map(async (cluster) => await cluster.installServiceRules(ANYCAST_ADDRESS, getSiteAddress(cluster.config))),
  )
  await applyToAllClusters(clusters, (config) => [...buildDemoObjects(config), buildAnycastGlobalService(configs)])
  log(
    `applied to each cluster: Service demo-app and a GlobalService with address ${ANYCAST_ADDRESS} and failover order a, b, c`,
  )
  await waitForServingCluster(clusters, 'a')

  for (const { name, router } of routers) {
    const paths = await pollUntil(
      async () => {
        const found = (await router.listRoutes()).filter(({ prefix }) => prefix === `${ANYCAST_ADDRESS}/32`)
        return found.length === configs.flatMap(({ nodes }) => nodes).length ? found : undefined
      },
      () => `${name} does not have a path through every node. ${router.describe()}`,
      TIMEOUT_MS,
    )

    const texts = new Set(paths.map(({ asPath }) => asPath.join(' ')))
    const shortestFirst = [...texts].toSorted((a, b) => a.length - b.length)
    log(`${name}: ${ANYCAST_ADDRESS}/32 via ${paths.length} nodes, with AS paths ${shortestFirst.join(', ')}`)
  }

  const traffic = await startFleetTraffic(fixture)
  const ms = await traffic.waitForResponseContaining(formatClusterMarker('a'), performance.now())
  await traffic.stop()
  log(`client: GET ${ANYCAST_URL} is served by cluster a`)
  return `served by cluster a after ${Math.round(ms)} ms`
}

async function loseCluster(fixture: FleetDemoContext, log: DemoLogger): Promise<string> {
  const [a, b] = getFirstTwoClusters(fixture)

  const routes = [
    { name: 'the address', url: ANYCAST_URL, limitMs: MAX_ANYCAST_FAILOVER_MS },
    { name: 'the hostname', url: HOSTNAME_URL, limitMs: RESOLVER_LIMIT_MS },
    { name: 'the balancer', url: BALANCER_URL, limitMs: MAX_FAILURE_DETECTION_MS },
  ]
  const all = await Promise.all(
    routes.map(async (route) => ({ ...route, traffic: await startFleetTraffic(fixture, route.url) })),
  )

  const lostMs = performance.now()
  const poweringOff = a.powerOff()
  log('failed: cluster a loses all links and then all processes')

  const [dnsMs, ...times] = await Promise.all([
    measureDnsFailover(fixture, { target: b, servers: fixture.clusters.slice(1), lostMs }, log),
    ...all.map(async ({ name, traffic, limitMs }) => {
      const ms = Math.round(await traffic.waitForResponseContaining(formatClusterMarker('b'), lostMs, TIMEOUT_MS))
      log(`client: via ${name}, served by cluster b after ${ms} ms`)
      return { name, ms, limitMs }
    }),
  ])
  await poweringOff

  const movedMs = performance.now()
  await sleep(STABILITY_WINDOW_MS)
  const results = await Promise.all(all.map(async ({ traffic }) => await traffic.stop()))
  const misrouted = all.reduce(
    (sum, { traffic }) => sum + traffic.countResponsesWithout(formatClusterMarker('b'), movedMs),
    0,
  )
  if (misrouted > 0) {
    throw createExpectationError(`${misrouted} requests were served by another cluster after the failover.`)
  }

  const [byAddress] = results
  if (byAddress) log(`client, via the address: ${formatTrafficStats(byAddress)}`)
  for (const { ms, limitMs } of times) assertWithin(ms, limitMs * fixture.tolerance)
  assertWithin(dnsMs, MAX_FAILURE_DETECTION_MS * fixture.tolerance)

  return `b serves after ${times.map(({ name, ms }) => `${ms} ms via ${name}`).join(', ')}`
}

async function restoreCluster(fixture: FleetFixture, log: DemoLogger): Promise<string> {
  const [a] = getFirstTwoClusters(fixture)
  log('cluster a restarts with its persisted state')
  return await assertGracefulMove(fixture, 'a', log, async () => await a.powerOn())
}

async function drain(fixture: FleetFixture, log: DemoLogger): Promise<string> {
  const [a] = getFirstTwoClusters(fixture)
  return await assertGracefulMove(
    fixture,
    'b',
    log,
    async () => await runKubectl(a, log, 'metallb', 'fleet', 'drain', 'a'),
  )
}

/** Verifies that a drained cluster still serves when all others fail, even while its API server is down. */
async function loseOtherClusters(fixture: FleetDemoContext, log: DemoLogger): Promise<string> {
  const [a, ...others] = fixture.clusters
  if (!a) throw new Error('expected three clusters')

  await a.server.stop()
  log('stopped: the API server of cluster a, as for an upgrade')

  const routes = [
    { name: 'the address', url: ANYCAST_URL, limitMs: MAX_ANYCAST_FAILOVER_MS },
    { name: 'the hostname', url: HOSTNAME_URL, limitMs: RESOLVER_LIMIT_MS },
  ]
  const all = await Promise.all(
    routes.map(async (route) => ({ ...route, traffic: await startFleetTraffic(fixture, route.url) })),
  )
  await sleep(STABILITY_WINDOW_MS)
  await waitForDnsTargets(fixture, others.slice(0, 1), [a])

  const lostMs = performance.now()
  await Promise.all(others.map(async (cluster) => await cluster.setLinks('down')))
  log('failed: all links of clusters b and c')

  const [dnsMs, ...times] = await Promise.all([
    measureDnsFailover(fixture, { target: a, servers: [a], lostMs }, log),
    ...all.map(async ({ name, traffic, limitMs }) => {
      const ms = Math.round(await traffic.waitForResponseContaining(formatClusterMarker('a'), lostMs, TIMEOUT_MS))
      log(`client: via ${name}, served by cluster a after ${ms} ms, although it is drained`)
      await traffic.stop()
      return { name, ms, limitMs }
    }),
  ])

  await Promise.all([a.server.start(), ...others.map(async (cluster) => await cluster.setLinks('up'))])
  await waitForServingCluster(fixture.clusters, 'b')

  for (const { ms, limitMs } of times) assertWithin(ms, limitMs * fixture.tolerance)
  assertWithin(dnsMs, MAX_FAILURE_DETECTION_MS * fixture.tolerance)
  return `a serves after ${times.map(({ name, ms }) => `${ms} ms via ${name}`).join(', ')}`
}

async function undrain(fixture: FleetFixture, log: DemoLogger): Promise<string> {
  const [a] = getFirstTwoClusters(fixture)
  return await assertGracefulMove(
    fixture,
    'a',
    log,
    async () => await runKubectl(a, log, 'metallb', 'fleet', 'undrain', 'a'),
  )
}

async function failApplication(fixture: FleetDemoContext, log: DemoLogger): Promise<string> {
  const [a] = getFirstTwoClusters(fixture)
  const traffic = await startFleetTraffic(fixture)

  const failedMs = performance.now()
  a.toggleFailure()
  log('the application in cluster a responds with HTTP 500')

  const ms = Math.round(await traffic.waitForResponseContaining(formatClusterMarker('b'), failedMs, TIMEOUT_MS))
  await traffic.stop()
  log(`client: served by cluster b after ${ms} ms`)
  assertWithin(ms, MAX_FAILURE_DETECTION_MS * fixture.tolerance)
  return `b serves after ${ms} ms`
}

async function recoverApplication(fixture: FleetFixture, log: DemoLogger): Promise<string> {
  const [a] = getFirstTwoClusters(fixture)
  log('the application in cluster a recovers')
  const result = await assertGracefulMove(fixture, 'a', log, () => a.toggleFailure())
  // Cluster a has failed several times by now, so the other clusters require more successful probes before DNS and
  // balancers fail back to it. Wait for that, so that it does not overlap with the next step.
  await waitForServingCluster(fixture.clusters, 'a', SITE_SERVICE)
  log('the DNS servers and balancers of all clusters point to cluster a again')
  return result
}

async function partitionTwoClusters(fixture: FleetFixture, log: DemoLogger): Promise<string> {
  const [a, b] = getFirstTwoClusters(fixture)
  const traffic = await startFleetTraffic(fixture)

  const cutMs = performance.now()
  await partitionClusters(a, b)
  log('partitioned: clusters a and b; both still reach c, and the routers reach all three')
  await Promise.all([waitForUnknownHealth(a, 'b'), waitForUnknownHealth(b, 'a')])
  log("a and b report each other's health as Unknown; c sees both as healthy")
  await sleep(STABILITY_WINDOW_MS)

  const misrouted = traffic.countResponsesWithout(formatClusterMarker('a'), cutMs)
  await healPartitions()
  const result = await traffic.stop()
  log(`client: ${formatTrafficStats(result)}, all served by cluster a`)

  assertNoRequestsLost(result, 'during the partition')
  if (misrouted > 0) throw createExpectationError(`${misrouted} requests were served by another cluster.`)
  return `no failover; ${formatTrafficStats(result)}`
}

/**
 * Returns the milliseconds from `lostMs` until the DNS servers of `servers`, queried directly, all return the address
 * of `target`.
 */
async function measureDnsFailover(
  fixture: FleetFixture,
  { target, servers, lostMs }: Readonly<{ target: FleetCluster; servers: readonly FleetCluster[]; lostMs: number }>,
  log: DemoLogger,
): Promise<number> {
  await waitForDnsTargets(fixture, [target], servers)
  const ms = Math.round(performance.now() - lostMs)
  log(`the remaining DNS servers return the address of cluster ${target.name} after ${ms} ms`)
  return ms
}

function assertWithin(ms: number, boundMs: number): void {
  if (ms > boundMs) throw createExpectationError(`Failover took ${ms} ms, exceeding the limit of ${boundMs} ms.`)
}

/** Runs an action that moves traffic to the cluster `name`, and verifies that it only resets open connections. */
async function assertGracefulMove(
  fixture: FleetFixture,
  name: string,
  log: DemoLogger,
  move: () => unknown,
): Promise<string> {
  const traffic = await startFleetTraffic(fixture)

  const startMs = performance.now()
  await move()
  const ms = Math.round(await traffic.waitForResponseContaining(formatClusterMarker(name), startMs, TIMEOUT_MS))

  await waitForServingCluster(fixture.clusters, name)
  await traffic.waitForResponseContaining(formatClusterMarker(name), performance.now())
  const result: TrafficStats = await traffic.stop()
  log(`client: served by cluster ${name} after ${ms} ms; ${formatTrafficStats(result)}`)

  // The route of each node may change once.
  const pathChanges = fixture.clusters.flatMap(({ config }) => config.nodes).length
  assertOnlyResets(result, pathChanges, `while moving to cluster ${name}`)
  return `${name} serves; ${formatTrafficStats(result)}`
}

/** Runs kubectl on the operator's workstation and logs its output. */
async function runWorkstationKubectl({ kubectl }: FleetFixture, log: DemoLogger, args: string): Promise<void> {
  log(`$ kubectl ${args}`)
  const output = await run([kubectl, ...args.split(' ')])
  for (const line of output.trimEnd().split('\n')) log(`  ${line}`)
}

async function runKubectl(cluster: FleetCluster, log: DemoLogger, ...args: readonly string[]): Promise<void> {
  log(`$ kubectl ${args.join(' ')}`)
  const output = await cluster.kubectl(args)
  for (const line of output.trimEnd().split('\n')) log(`  ${line}`)
}

/** Waits until a cluster reports another member's health as Unknown, because its probes get no response. */
async function waitForUnknownHealth({ server, name }: FleetCluster, member: string): Promise<void> {
  const isUnknown = (object: unknown) =>
    getNestedList(object, 'status', 'members').some(
      (entry) => getNestedField(entry, 'cluster') === member && getNestedField(entry, 'health') === 'Unknown',
    )
  await waitForObject(server.client, DEMO_APP, isUnknown, `cluster ${name} reports the health of ${member} as Unknown`)
}

function getFirstTwoClusters({ clusters }: FleetFixture): readonly [a: FleetCluster, b: FleetCluster] {
  const [a, b] = clusters
  if (!a || !b) throw new Error('expected three clusters')
  return [a, b]
}
