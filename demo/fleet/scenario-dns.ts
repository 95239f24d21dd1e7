// SPDX-License-Identifier: Apache-2.0
/**
 * Fleet demo steps in which each cluster has a separate address, and clients reach the clusters through DNS or a
 * balancer.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { startResolver } from '../../test/framework/fleet/dns-resolver.ts'
import type { FleetFixture } from '../../test/framework/fleet/fleet-fixture.ts'
import {
  BALANCER,
  buildBalancerObjects,
  buildDnsGlobalService,
  buildSiteObjects,
  DNS_ZONE,
  GLOBAL_HOSTNAME,
  getSiteAddress,
  MAX_FAILURE_DETECTION_MS,
  SITE_SERVICE,
} from '../../test/framework/fleet/fleet-manifests.ts'
import {
  applyToAllClusters,
  BALANCER_URL,
  formatClusterMarker,
  HOSTNAME_URL,
  startFleetTraffic,
  waitForServingCluster,
} from '../../test/framework/fleet/fleet-traffic.ts'
import type { FleetClusterConfig } from '../../test/framework/fleet/topology.ts'
import { waitForDnsTargets } from '../../test/framework/fleet/traffic-paths.ts'
import type { NetnsHost } from '../../test/framework/netns/netns-host.ts'
import { createExpectationError, pollUntil } from '../../test/framework/netns/poll.ts'
import type { DemoLogger } from '../run-steps.ts'

/** Traffic weights of clusters a, b and c, in percent. */
const WEIGHTS = [70, 20, 10]
const DNS_QUERIES = 2000
const BALANCER_REQUESTS = 200
const TIMEOUT_MS = 900
const POLL_INTERVAL_MS = 50
/** Same as Prometheus's default scrape timeout. */
const SCRAPE_TIMEOUT_MS = 10_000
/** Allowed deviation from a weight in percentage points: four standard deviations of the largest share. */
const MAX_DEVIATION_PERCENT = 4.1

export async function publishHostname(fixture: FleetFixture, log: DemoLogger): Promise<string> {
  const { clusters, client, directory } = fixture
  const servers = clusters.map(({ config }) => config.address)
  await startResolver(client, { zone: DNS_ZONE, servers, directory })

  const members = clusters.map(({ name }) => ({ name }))
  const buildObjects = (plan: FleetClusterConfig) => [
    ...buildSiteObjects(plan),
    buildDnsGlobalService(members, 'failover'),
  ]

  await applyToAllClusters(clusters.slice(0, -1), buildObjects)
  await waitForDnsTargets(fixture, clusters.slice(0, 1)) // Clients may query any of the DNS servers.
  await checkNsRecords(fixture)
  log(
    `every cluster's DNS server serves ${GLOBAL_HOSTNAME}, including cluster c, which does not have the GlobalService yet`,
  )

  await applyToAllClusters(clusters, buildObjects)
  log(
    `applied to each cluster: Service site with a cluster-specific address, and a GlobalService with hostname ${GLOBAL_HOSTNAME}`,
  )
  await waitForServingCluster(clusters, 'a', SITE_SERVICE)

  const traffic = await startFleetTraffic(fixture, HOSTNAME_URL)
  await traffic.waitForResponseContaining(formatClusterMarker('a'), performance.now())
  await traffic.stop()

  const [a] = clusters.map(({ config }) => getSiteAddress(config))
  log(
    `client: the hostname resolves to ${await resolveHostname(client)}, and GET ${HOSTNAME_URL} is served by cluster a`,
  )
  return `${GLOBAL_HOSTNAME} resolves to ${a}`
}

/**
 * Verifies that each DNS server has NS records for all clusters. It is installed with only its local address and learns
 * the others through `fleet join`.
 */
async function checkNsRecords({ clusters, client }: FleetFixture): Promise<void> {
  const expected = clusters.map(({ name }) => `ns-${name}.${DNS_ZONE}.`).join()
  for (const { name, config } of clusters) {
    const output = await client.run(['dig', `@${config.address}`, DNS_ZONE, 'NS', '+tcp', '+short'])
    const found = output.trim().split('\n').toSorted().join()
    if (found !== expected) {
      throw createExpectationError(`The DNS server of cluster ${name} returns unexpected NS records: ${found}.`)
    }
  }
}

export async function deployBalancer(fixture: FleetFixture, log: DemoLogger): Promise<string> {
  await applyToAllClusters(fixture.clusters, buildBalancerObjects)
  log(`applied to each cluster: the Service and GlobalService for HAProxy, with address ${BALANCER.address}`)
  await waitForServingCluster(fixture.clusters, 'a,b,c', BALANCER.name)

  const traffic = await startFleetTraffic(fixture, BALANCER_URL)
  await traffic.waitForResponseContaining(formatClusterMarker('a'), performance.now())
  await traffic.stop()
  log(`client: GET ${BALANCER_URL} is served by cluster a`)
  return 'served by cluster a'
}

export async function checkWeightedPolicy(
  fixture: FleetFixture & Readonly<{ tolerance: number }>,
  log: DemoLogger,
): Promise<string> {
  const { clusters, client } = fixture
  const members = clusters.map(({ name }, index) => ({ name, weight: WEIGHTS[index] ?? 0 }))
  await applyToAllClusters(clusters, () => [buildDnsGlobalService(members, 'weighted')])
  await waitForServingCluster(clusters, 'a,b,c', SITE_SERVICE)

  const waitedMs = await waitForBalancerWeights(fixture, MAX_FAILURE_DETECTION_MS * fixture.tolerance)
  log(
    `every HAProxy has the weights and passing health checks for all clusters, ${waitedMs} ms after the status changed`,
  )

  // Before the change, only cluster a was in the answers.
  await waitForDnsTargets(fixture, clusters.slice(1), clusters.slice(0, 1))
  const queries = `${GLOBAL_HOSTNAME}\n`.repeat(DNS_QUERIES)
  const [server] = clusters
  const output = await client.run(['dig', `@${server?.config.address}`, '+short', '-f', '-'], queries)
  const answers = output.trim().split('\n')
  const dnsShares = clusters.map(({ config }) => {
    return (answers.filter((ip) => ip === getSiteAddress(config)).length / DNS_QUERIES) * 100
  })
  const text = dnsShares.map((share, index) => `${clusters[index]?.name} ${share.toFixed(1)} %`).join(', ')

  const responses = await repeatSequentially(
    BALANCER_REQUESTS,
    async () => await client.fetch(BALANCER_URL, TIMEOUT_MS),
  )
  const counts = clusters.map(
    ({ name }) =>
      responses.filter((response) => response.ok && response.body.includes(formatClusterMarker(name))).length,
  )
  const balancerShares = counts.map((count) => (count / BALANCER_REQUESTS) * 100)

  log(`weights ${WEIGHTS.join(', ')}: distribution of ${DNS_QUERIES} single-address DNS responses: ${text}`)
  log(`distribution of ${BALANCER_REQUESTS} requests through the balancer: ${counts.join(', ')}`)
  if (deviatesFromWeights(balancerShares)) {
    throw createExpectationError('The request counts deviate too much from the weights.')
  }
  if (deviatesFromWeights(dnsShares)) {
    throw createExpectationError(`The DNS distribution deviates too much from the weights ${WEIGHTS.join(', ')}.`)
  }

  return text
}

/** Returns whether any cluster's share of the traffic, in percent, is too far from its weight. */
function deviatesFromWeights(shares: readonly number[]): boolean {
  return shares.some((share, index) => Math.abs(share - (WEIGHTS[index] ?? 0)) > MAX_DEVIATION_PERCENT)
}

/**
 * Waits until every HAProxy has the weights and sees all clusters up, and returns the milliseconds that this took. The
 * status of the GlobalService does not show this state: HAProxy runs its own health checks, which need up to 2.3 s to
 * pass again after a network partition.
 */
async function waitForBalancerWeights({ clusters }: FleetFixture, limitMs: number): Promise<number> {
  const startMs = performance.now()
  const expected = WEIGHTS.map((weight, index) => ({ name: `active${index + 1}`, weight, isUp: true }))

  for (const cluster of clusters) {
    const hasWeights = async () => {
      if (isDeepStrictEqual(await cluster.readBalancerServers(), expected)) return true

      await sleep(POLL_INTERVAL_MS)
      return undefined
    }
    const explain = async () =>
      `The HAProxy of cluster ${cluster.name} has the servers ${JSON.stringify(await cluster.readBalancerServers())}.`
    await pollUntil(hasWeights, explain, startMs + limitMs - performance.now())
  }
  return Math.round(performance.now() - startMs)
}

/** Scrapes each cluster's controller metrics, as Prometheus would, and reports the number of addresses in use. */
export async function scrapeMetrics({ clusters, client }: FleetFixture, log: DemoLogger): Promise<string> {
  const used = await Promise.all(
    clusters.map(async ({ name, config }) => {
      const response = await client.fetch(`http://${config.address}:7472/metrics`, SCRAPE_TIMEOUT_MS)
      if (!response.ok) {
        throw createExpectationError(`Cannot scrape the metrics of cluster ${name}: ${response.reason}.`)
      }
      const counts = [...response.body.matchAll(/^metallb_allocator_addresses_in_use_total\{.*\} (\d+)$/gm)]
      return `${name} ${counts.reduce((sum, [, count]) => sum + Number(count), 0)}`
    }),
  )
  log(`metallb_allocator_addresses_in_use_total of all pools: ${used.join(', ')}`)
  return `addresses in use: ${used.join(', ')}`
}

async function repeatSequentially<T>(times: number, work: () => Promise<T>): Promise<T[]> {
  const results: T[] = []
  for (let count = 0; count < times; count++) results.push(await work())
  return results
}

/** Resolves the demo hostname through the client's resolver. */
async function resolveHostname(client: NetnsHost): Promise<string> {
  return (await client.run(['dig', '@127.0.0.1', '+short', GLOBAL_HOSTNAME])).trim()
}
