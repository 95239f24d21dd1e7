// SPDX-License-Identifier: Apache-2.0
/** The three ways to an application in several clusters, by address, name and balancer: how to set them up, and where they lead. */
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
/** Between two questions that each start a program. */
const PAUSE_MS = 100
/** The `ttl` of the name, and the second in which it began. */
const CACHE_MS = 2000

/**
 * Joins all clusters, and gives each the Services `demo-app` and `site`, a DNS server and a balancer. The GlobalServices of
 * the two Services are left to the caller. `args` are for the fleet controllers. Resolves to the client's resolver, which
 * the caller ends.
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

/** On a busy machine BFD may end a session, and no route may move for that reason. */
function withoutBfd(object: Manifest): Manifest {
  if (object.kind !== 'BGPPeer') return object
  const { bfdProfile: _, ...spec } = Object(object['spec'])
  return { ...object, spec: { ...spec, holdTime: '6s' } }
}

/** Waits until `ask` returns one of these texts. `who` begins the sentence that says otherwise. */
async function answers(who: string, ask: () => Promise<string>, wanted: readonly string[]): Promise<void> {
  let seen = ''
  const probe = async () => {
    seen = (await ask()).trim()
    return wanted.includes(seen) || (await sleep(PAUSE_MS, undefined))
  }
  await until(probe, () => `${who} '${seen}', not ${wanted.join(' or ')}`, PATIENCE_MS)
}

/** Waits until both routers send packets for the shared address to the nodes of these clusters, and to no others. */
export async function routersUse({ routers }: FleetScene, expected: readonly FleetCluster[]): Promise<void> {
  const wanted = expected.flatMap(({ plan }) => plan.nodes.map(({ address }) => address)).toSorted()
  for (const router of routers) {
    const hops = async () => (await router.nextHops(ADDRESS)).toSorted().join()
    await answers(`${router.name} uses`, hops, [wanted.join()])
  }
}

/** Waits until the DNS server of each of the clusters `asked` answers with the address of one of those `expected`. */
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

/** A client on each of the three ways. */
export class Visitors {
  readonly #ways: ReadonlyMap<string, Visits>

  /** Use `start`. */
  constructor(ways: ReadonlyMap<string, Visits>) {
    this.#ways = ways
  }

  /** Resolves when answers come by all ways. */
  static async start(scene: FleetScene): Promise<Visitors> {
    const ways = [PAGE, PAGE_BY_NAME, PAGE_BY_BALANCER].map(
      async (url) => [url, await visit(scene, url, PAUSE_MS)] as const,
    )
    return new Visitors(new Map(await Promise.all(ways)))
  }

  /** Waits until this cluster answers by each way, and resolvers have forgotten what they knew before. */
  async reach({ name }: FleetCluster): Promise<void> {
    const nowMs = performance.now()
    await Promise.all(
      this.#ways.values().map(async (visits) => await visits.answeredWith(from(name), nowMs, PATIENCE_MS)),
    )
    await sleep(Math.max(0, nowMs + CACHE_MS - performance.now()))
  }

  /** Throws NotObserved if a client reaches another cluster than these, or one that fails, during `work` and 10 visits after it. */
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
