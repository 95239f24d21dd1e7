// SPDX-License-Identifier: Apache-2.0
/**
 * Fleet demo steps in which each cluster has a separate address, and clients reach the clusters through DNS or a
 * balancer.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { Host } from '../host.ts'
import type { Tell } from '../play.ts'
import { notObserved, until } from '../wait.ts'
import {
  BALANCER,
  balancerObjects,
  FAILURE_MS,
  HOSTNAME,
  namedService,
  ownAddress,
  SITE,
  siteObjects,
  ZONE,
} from './objects.ts'
import type { ClusterPlan } from './plans.ts'
import { startResolver } from './resolver.ts'
import type { FleetScene } from './scene.ts'
import { applyToAll, from, PAGE_BY_BALANCER, PAGE_BY_NAME, trafficIs, visit } from './watching.ts'
import { namesLeadTo } from './ways.ts'

/** Traffic weights of clusters a, b and c, in percent. */
const WEIGHTS = [70, 20, 10]
const QUESTIONS = 2000
const VISITS = 200
const TIMEOUT_MS = 900
const POLL_MS = 50
/** Same as Prometheus's default scrape timeout. */
const SCRAPE_MS = 10_000
/** Allowed deviation from a weight in percentage points: four standard deviations of the largest share. */
const MOST_OFF = 4.1

export async function shareName(scene: FleetScene, tell: Tell): Promise<string> {
  const { clusters, client, directory } = scene
  const servers = clusters.map(({ plan }) => plan.address)
  await startResolver(client, { zone: ZONE, servers, directory })
  const members = clusters.map(({ name }) => ({ name }))
  const objects = (plan: ClusterPlan) => [...siteObjects(plan), namedService(members, 'failover')]
  await applyToAll(clusters.slice(0, -1), objects)
  await namesLeadTo(scene, clusters.slice(0, 1)) // Clients may query any of the DNS servers.
  await knowEachOther(scene)
  tell(
    `the DNS server of each cluster answers for ${HOSTNAME}, also that of c, which does not have the GlobalService yet`,
  )
  await applyToAll(clusters, objects)
  tell(`applied to each: the Service site with an address of its own, and a GlobalService with the name ${HOSTNAME}`)
  await trafficIs(clusters, 'a', SITE)
  const visits = await visit(scene, PAGE_BY_NAME)
  await visits.answeredWith(from('a'), performance.now())
  await visits.stop()
  const [a] = clusters.map(({ plan }) => ownAddress(plan))
  tell(`client: its resolver answers ${await resolved(client)}, and GET ${PAGE_BY_NAME} is answered by cluster a`)
  return `${HOSTNAME} is ${a}`
}

/**
 * Verifies that each DNS server has NS records for all clusters. It is installed with only its local address and learns
 * the others through `fleet join`.
 */
async function knowEachOther({ clusters, client }: FleetScene): Promise<void> {
  const wanted = clusters.map(({ name }) => `ns-${name}.${ZONE}.`).join()
  for (const { name, plan } of clusters) {
    const said = await client.run(['dig', `@${plan.address}`, ZONE, 'NS', '+tcp', '+short'])
    const found = said.trim().split('\n').toSorted().join()
    if (found !== wanted) throw notObserved(`The DNS server of cluster ${name} names the servers ${found}.`)
  }
}

export async function shareBalancer(scene: FleetScene, tell: Tell): Promise<string> {
  await applyToAll(scene.clusters, balancerObjects)
  tell(`applied to each: the Service and the GlobalService of an HAProxy with the address ${BALANCER.address}`)
  await trafficIs(scene.clusters, 'a,b,c', BALANCER.name)
  const visits = await visit(scene, PAGE_BY_BALANCER)
  await visits.answeredWith(from('a'), performance.now())
  await visits.stop()
  tell(`client: GET ${PAGE_BY_BALANCER} is answered by cluster a`)
  return 'a answers'
}

export async function weigh(scene: FleetScene & Readonly<{ tolerance: number }>, tell: Tell): Promise<string> {
  const { clusters, client } = scene
  const members = clusters.map(({ name }, index) => ({ name, weight: WEIGHTS[index] ?? 0 }))
  await applyToAll(clusters, () => [namedService(members, 'weighted')])
  await trafficIs(clusters, 'a,b,c', SITE)
  const waitedMs = await waitForBalancerWeights(scene, FAILURE_MS * scene.tolerance)
  tell(
    `each HAProxy has the weights, and its own checks pass for all clusters, ${waitedMs} ms after the status changed`,
  )
  await namesLeadTo(scene, clusters.slice(1), clusters.slice(0, 1)) // Before the change, only cluster a was in the answers.
  const file = `${HOSTNAME}\n`.repeat(QUESTIONS)
  const [server] = clusters
  const answers = await client.run(['dig', `@${server?.plan.address}`, '+short', '-f', '-'], file)
  const found = answers.trim().split('\n')
  const shares = clusters.map(({ plan }) => {
    return (found.filter((ip) => ip === ownAddress(plan)).length / QUESTIONS) * 100
  })
  const text = shares.map((share, index) => `${clusters[index]?.name} ${share.toFixed(1)} %`).join(', ')
  const pages = await inTurn(VISITS, async () => await client.fetch(PAGE_BY_BALANCER, TIMEOUT_MS))
  const counts = clusters.map(({ name }) => pages.filter((page) => page.ok && page.body.includes(from(name))).length)
  tell(`weights ${WEIGHTS.join(', ')}: of ${QUESTIONS} answers of the DNS server, each with one address: ${text}`)
  tell(`of ${VISITS} clients of the balancer, ${counts.join(', ')} reached them`)
  if (counts.some((count, index) => Math.abs((count / VISITS) * 100 - (WEIGHTS[index] ?? 0)) > MOST_OFF)) {
    throw notObserved('These counts are too far from the weights.')
  }
  if (shares.some((share, index) => Math.abs(share - (WEIGHTS[index] ?? 0)) > MOST_OFF)) {
    throw notObserved(`These shares are too far from ${WEIGHTS.join(', ')}.`)
  }
  return text
}

/**
 * Waits until every HAProxy has the weights and sees all clusters up. The status of the GlobalService does not show this: HAProxy
 * runs its own health checks, which need up to 2.3 s to pass again after a network partition. Resolves to the milliseconds it took.
 */
async function waitForBalancerWeights({ clusters }: FleetScene, limitMs: number): Promise<number> {
  const startMs = performance.now()
  const expected = WEIGHTS.map((weight, index) => ({ name: `active${index + 1}`, weight, isUp: true }))
  for (const cluster of clusters) {
    const hasWeights = async () =>
      isDeepStrictEqual(await cluster.readBalancerServers(), expected) || (await sleep(POLL_MS, undefined))
    const explain = async () =>
      `The HAProxy of cluster ${cluster.name} has the servers ${JSON.stringify(await cluster.readBalancerServers())}.`
    await until(hasWeights, explain, startMs + limitMs - performance.now())
  }
  return Math.round(performance.now() - startMs)
}

/** Scrapes each cluster's controller metrics, as Prometheus would, and reports the number of addresses in use. */
export async function measure({ clusters, client }: FleetScene, tell: Tell): Promise<string> {
  const used = await Promise.all(
    clusters.map(async ({ name, plan }) => {
      const answer = await client.fetch(`http://${plan.address}:7472/metrics`, SCRAPE_MS)
      if (!answer.ok) throw notObserved(`Cluster ${name} has no metrics: ${answer.reason}.`)
      const counts = [...answer.body.matchAll(/^metallb_allocator_addresses_in_use_total\{.*\} (\d+)$/gm)]
      return `${name} ${counts.reduce((sum, [, count]) => sum + Number(count), 0)}`
    }),
  )
  tell(`metallb_allocator_addresses_in_use_total of all pools: ${used.join(', ')}`)
  return `addresses in use: ${used.join(', ')}`
}

async function inTurn<T>(times: number, work: () => Promise<T>): Promise<T[]> {
  const results: T[] = []
  for (let count = 0; count < times; count++) results.push(await work())
  return results
}

/** Resolves the demo hostname through the client's resolver. */
async function resolved(client: Host): Promise<string> {
  return (await client.run(['dig', '@127.0.0.1', '+short', HOSTNAME])).trim()
}
