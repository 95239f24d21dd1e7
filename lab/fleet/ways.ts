// SPDX-License-Identifier: Apache-2.0
/** Sets up and verifies the three paths to a multi-cluster application: anycast address, DNS hostname and balancer. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Manifest } from '../cluster/api-client.ts'
import type { Program } from '../program.ts'
import type { Visits } from '../visits.ts'
import { notObserved, until } from '../wait.ts'
import type { FleetCluster } from './cluster.ts'
import { ADDRESS, balancerObjects, demoObjects, HOSTNAME, ownAddress, siteObjects, ZONE } from './objects.ts'
import { startResolver } from './resolver.ts'
import type { FleetScene } from './scene.ts'
import { applyToAll, from, PAGE, PAGE_BY_BALANCER, PAGE_BY_NAME, visit } from './watching.ts'

const PATIENCE_MS = 30_000
/** Polling is slow because each query spawns a process. */
const PAUSE_MS = 100
/** The hostname's 1 s TTL, plus the partial second in which it started. */
const CACHE_MS = 2000

/**
 * Joins all clusters into a fleet and gives each the Services `demo-app` and `site`, a DNS server and a balancer. The
 * caller creates the GlobalServices for the two Services. `args` are passed to the fleet controllers. Returns the
 * client's resolver process, which the caller must stop.
 */
export async function openWays(
  { clusters, client, directory }: FleetScene,
  args: readonly string[] = [],
): Promise<Program> {
  const servers = clusters.map(({ plan }) => plan.address)
  await applyToAll(clusters, (plan) => [
    ...demoObjects(plan).map(withoutBfd),
    ...siteObjects(plan),
    ...balancerObjects(plan),
  ])
  const secrets = await Promise.all(clusters.map(async (cluster) => await cluster.joinFleet(args, { publishes: true })))
  const [resolver] = await Promise.all([
    startResolver(client, { zone: ZONE, servers, directory }),
    ...clusters.map(async (cluster) => await cluster.kubectl(['apply', '-f', '-'], secrets.join('---\n'))),
    ...clusters.map(async (cluster) => await cluster.forward(ADDRESS, ownAddress(cluster.plan))),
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
async function answers(who: string, ask: () => Promise<string>, wanted: readonly string[]): Promise<void> {
  let seen = ''
  const probe = async () => {
    seen = (await ask()).trim()
    return wanted.includes(seen) || (await sleep(PAUSE_MS, undefined))
  }
  await until(probe, () => `${who} '${seen}', not ${wanted.join(' or ')}`, PATIENCE_MS)
}

/** Waits until both routers forward the anycast address to exactly the nodes of the expected clusters. */
export async function routersUse({ routers }: FleetScene, expected: readonly FleetCluster[]): Promise<void> {
  const wanted = expected.flatMap(({ plan }) => plan.nodes.map(({ address }) => address)).toSorted()
  for (const router of routers) {
    const hops = async () => (await router.nextHops(ADDRESS)).toSorted().join()
    await answers(`${router.name} uses`, hops, [wanted.join()])
  }
}

/** Waits until the DNS server of each queried cluster returns the address of one of the expected clusters. */
export async function namesLeadTo(
  { client, clusters }: FleetScene,
  expected: readonly FleetCluster[],
  asked: readonly FleetCluster[] = clusters,
): Promise<void> {
  const wanted = expected.map(({ plan }) => ownAddress(plan))
  for (const { name, plan } of asked) {
    const dig = async () => await client.run(['dig', `@${plan.address}`, HOSTNAME, '+short']).catch(String)
    await answers(`the DNS server of cluster ${name} answers`, dig, wanted)
  }
}

/**
 * Generates client traffic to the anycast address, the hostname and the balancer, and checks which cluster serves it.
 */
export class Visitors {
  readonly #ways: ReadonlyMap<string, Visits>

  /** Wraps running traffic generators. Use `start` to create an instance. */
  constructor(ways: ReadonlyMap<string, Visits>) {
    this.#ways = ways
  }

  /** Starts traffic on all three paths and resolves once each gets responses. */
  static async start(scene: FleetScene): Promise<Visitors> {
    const ways = [PAGE, PAGE_BY_NAME, PAGE_BY_BALANCER].map(
      async (url) => [url, await visit(scene, url, PAUSE_MS)] as const,
    )
    return new Visitors(new Map(await Promise.all(ways)))
  }

  /** Waits until the cluster serves all three paths and older DNS records have expired from resolver caches. */
  async reach({ name }: FleetCluster): Promise<void> {
    const nowMs = performance.now()
    await Promise.all(
      this.#ways.values().map(async (visits) => await visits.answeredWith(from(name), nowMs, PATIENCE_MS)),
    )
    await sleep(Math.max(0, nowMs + CACHE_MS - performance.now()))
  }

  /**
   * Runs `work` and waits for 10 more responses per path. Throws if any response in that time is an error or comes from
   * another cluster.
   */
  async stayWith(clusters: readonly FleetCluster[], work: () => Promise<unknown> = async () => {}): Promise<void> {
    const sinceMs = performance.now()
    await work()
    await Promise.all(this.#ways.values().map(async (visits) => await visits.answered(10)))
    for (const [url, visits] of this.#ways) {
      const strays = visits.replies(sinceMs).filter((reply) => !clusters.some(({ name }) => reply.includes(from(name))))
      if (strays.length > 0) throw notObserved(`${strays.length} visits of ${url} went elsewhere: ${strays[0]}`)
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.#ways.values().map(async (visits) => await visits.stop()))
  }
}
