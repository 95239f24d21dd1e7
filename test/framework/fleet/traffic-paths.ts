// SPDX-License-Identifier: Apache-2.0
/** Sets up and verifies the three paths to a multi-cluster application: anycast address, DNS hostname and balancer. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Manifest } from '../apiserver/api-client.ts'
import type { LoggedProcess } from '../netns/logged-process.ts'
import { createExpectationError, pollUntil } from '../netns/poll.ts'
import type { TrafficGenerator } from '../netns/traffic-generator.ts'
import { startResolver } from './dns-resolver.ts'
import type { FleetCluster } from './fleet-cluster.ts'
import type { FleetFixture } from './fleet-fixture.ts'
import {
  ANYCAST_ADDRESS,
  buildBalancerObjects,
  buildDemoObjects,
  buildSiteObjects,
  DNS_ZONE,
  GLOBAL_HOSTNAME,
  getSiteAddress,
} from './fleet-manifests.ts'
import {
  ANYCAST_URL,
  applyToAllClusters,
  BALANCER_URL,
  formatClusterMarker,
  HOSTNAME_URL,
  startFleetTraffic,
} from './fleet-traffic.ts'

const TIMEOUT_MS = 30_000
/** Polling is slow because each query spawns a process. */
const POLL_INTERVAL_MS = 100
/** How long a resolver may cache the hostname: its TTL of 1 s, plus the partial second in which the TTL started. */
const DNS_CACHE_MS = 2000

/**
 * Joins all clusters into a fleet and gives each the Services `demo-app` and `site`, a DNS server and a balancer. The
 * caller creates the GlobalServices for the two Services. `adapt` may change each object. Returns the
 * client's resolver process, which the caller must stop.
 */
export async function setUpTrafficPaths(
  { clusters, client, directory }: FleetFixture,
  adapt = withoutBfd,
): Promise<LoggedProcess> {
  const servers = clusters.map(({ config }) => config.address)

  await applyToAllClusters(clusters, (config) =>
    [...buildDemoObjects(config), ...buildSiteObjects(config), ...buildBalancerObjects(config)].map(adapt),
  )

  const secrets = await Promise.all(clusters.map(async (cluster) => await cluster.joinFleet([], { publishes: true })))

  const [resolver] = await Promise.all([
    startResolver(client, { zone: DNS_ZONE, servers, directory }),
    ...clusters.map(async (cluster) => await cluster.kubectl(['apply', '-f', '-'], secrets.join('---\n'))),
    ...clusters.map(
      async (cluster) => await cluster.installServiceRules(ANYCAST_ADDRESS, getSiteAddress(cluster.config)),
    ),
  ])
  return resolver
}

/** Removes BFD from a BGPPeer, because on a busy machine BFD may drop a session and move routes unexpectedly. */
function withoutBfd(object: Manifest): Manifest {
  if (object.kind !== 'BGPPeer') return object

  const { bfdProfile: _, ...spec } = Object(object['spec'])
  return { ...object, spec: { ...spec, holdTime: '6s' } }
}

/** Waits until `query` returns one of the accepted strings. `messagePrefix` starts the timeout message. */
async function waitForOutput(
  messagePrefix: string,
  query: () => Promise<string>,
  accepted: readonly string[],
): Promise<void> {
  let last = ''
  const probe = async () => {
    last = (await query()).trim()
    if (accepted.includes(last)) return true

    await sleep(POLL_INTERVAL_MS)
    return undefined
  }

  await pollUntil(probe, () => `${messagePrefix} '${last}', expected ${accepted.join(' or ')}`, TIMEOUT_MS)
}

/** Waits until both routers forward the anycast address to exactly the nodes of the expected clusters. */
export async function waitForRouterNextHops(
  { routers }: FleetFixture,
  expected: readonly FleetCluster[],
): Promise<void> {
  const addresses = expected.flatMap(({ config }) => config.nodes.map(({ address }) => address)).toSorted()
  for (const router of routers) {
    const readNextHops = async () => (await router.listNextHops(ANYCAST_ADDRESS)).toSorted().join()
    await waitForOutput(`${router.name} has the next hops`, readNextHops, [addresses.join()])
  }
}

/** Waits until the DNS server of each queried cluster returns the address of one of the expected clusters. */
export async function waitForDnsTargets(
  { client, clusters }: FleetFixture,
  expected: readonly FleetCluster[],
  queried: readonly FleetCluster[] = clusters,
): Promise<void> {
  const addresses = expected.map(({ config }) => getSiteAddress(config))
  for (const { name, config } of queried) {
    const dig = async () => await client.run(['dig', `@${config.address}`, GLOBAL_HOSTNAME, '+short']).catch(String)
    await waitForOutput(`the DNS server of cluster ${name} returns`, dig, addresses)
  }
}

/**
 * Generates client traffic to the anycast address, the hostname and the balancer, and checks which cluster serves it.
 */
export class FleetTrafficMonitor {
  readonly #generators: ReadonlyMap<string, TrafficGenerator>

  /** Wraps running traffic generators. Use `start` to create an instance. */
  constructor(generators: ReadonlyMap<string, TrafficGenerator>) {
    this.#generators = generators
  }

  /** Starts traffic on all three paths and resolves once each gets responses. */
  static async start(fixture: FleetFixture): Promise<FleetTrafficMonitor> {
    const generators = [ANYCAST_URL, HOSTNAME_URL, BALANCER_URL].map(
      async (url) => [url, await startFleetTraffic(fixture, url, POLL_INTERVAL_MS)] as const,
    )
    return new FleetTrafficMonitor(new Map(await Promise.all(generators)))
  }

  /** Waits until the cluster serves all three paths and older DNS records have expired from resolver caches. */
  async waitForCluster({ name }: FleetCluster): Promise<void> {
    const nowMs = performance.now()
    await Promise.all(
      this.#generators
        .values()
        .map(async (traffic) => await traffic.waitForResponseContaining(formatClusterMarker(name), nowMs, TIMEOUT_MS)),
    )

    await sleep(Math.max(0, nowMs + DNS_CACHE_MS - performance.now()))
  }

  /**
   * Runs `work` and waits for 10 more responses per path. Throws if any response in that time is an error or comes from
   * another cluster.
   */
  async assertServedOnlyBy(
    clusters: readonly FleetCluster[],
    work: () => Promise<unknown> = async () => {},
  ): Promise<void> {
    const sinceMs = performance.now()
    await work()

    await Promise.all(this.#generators.values().map(async (traffic) => await traffic.waitForResponses(10)))

    for (const [url, traffic] of this.#generators) {
      const misrouted = traffic
        .listResponses(sinceMs)
        .filter((reply) => !clusters.some(({ name }) => reply.includes(formatClusterMarker(name))))
      if (misrouted.length > 0) {
        throw createExpectationError(
          `${misrouted.length} requests to ${url} were not served by the expected clusters: ${misrouted[0]}`,
        )
      }
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.#generators.values().map(async (traffic) => await traffic.stop()))
  }
}
