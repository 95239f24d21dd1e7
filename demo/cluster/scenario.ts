// SPDX-License-Identifier: Apache-2.0
/** Steps of `make cluster-demo`: administrator actions and failures on a real cluster, verified from a client. */
import { setTimeout as sleep } from 'node:timers/promises'
import { OperationalError } from '../../src/lib/errors.ts'
import { getNestedField } from '../../test/framework/apiserver/nested-field.ts'
import { isNodeReady } from '../../test/framework/cluster/e2e-cluster.ts'
import {
  applyDemoManifest,
  E2E_TIMEOUT_MS,
  type E2eFixture,
  installMetallb,
  isPodReady,
  retryUntilAccepted,
  runKubectl,
  waitForAnnouncingNode,
  waitForClusterObject,
  waitForLeader,
  waitForLoadBalancerIp,
  waitForReadyPods,
  waitForRespondingNode,
  waitForSpeakerPod,
} from '../../test/framework/cluster/e2e-fixture.ts'
import {
  findUnexplainedFailures,
  formatRequestStats,
  type RequestStats,
} from '../../test/framework/cluster/polling-client.ts'
import { createExpectationError, pollUntil } from '../../test/framework/netns/poll.ts'
import type { DemoLogger, DemoStep } from '../run-steps.ts'

/** Initial demo steps, which leave all nodes and Services in place. */
export const NON_DESTRUCTIVE_STEPS: readonly DemoStep<E2eFixture>[] = [
  { name: 'the project is installed', run: installAll },
  { name: 'a Service gets an address', run: serveWeb },
  { name: 'the client gets its pages', run: requestAllPods },
  { name: 'a mistake is refused at the door', run: applyOverlappingPool },
  { name: 'the leading controller is deleted', run: deleteLeader },
  { name: 'the announcing speaker is deleted', run: deleteSpeaker },
]

export const CLUSTER_DEMO_STEPS: readonly DemoStep<E2eFixture>[] = [
  ...NON_DESTRUCTIVE_STEPS,
  { name: 'a node that announces nothing stops', run: stopNode },
  { name: 'the announcing node dies', run: loseOwner },
  { name: 'the Service is deleted', run: deleteService },
]

const ADDRESS = '192.168.1.240'
const LATE_ADDRESS = '192.168.1.241'
/** Time for which the client keeps sending requests after a change, to verify that the state is stable. */
const QUIET_PERIOD_MS = 2000

async function installAll(fixture: E2eFixture, log: DemoLogger): Promise<string> {
  await installMetallb(fixture)
  log('kubectl apply -k deploy/manifests')
  await waitForReadyPods(fixture, 'deployments', 'controller', 3)
  log(`3 controllers are ready; ${await waitForLeader(fixture)} leads`)
  await waitForReadyPods(fixture, 'daemonsets', 'speaker', 3)
  log('3 speakers are ready, one on each node, each with CAP_NET_RAW and no other capability')
  return '3 controllers and 3 speakers are ready'
}

async function serveWeb(fixture: E2eFixture, log: DemoLogger): Promise<string> {
  const mark = fixture.neighbors.mark()
  // A ready controller serves webhooks, but the API server may need a moment to discover its endpoint.
  await retryUntilAccepted(() => applyDemoManifest(fixture, 'pool.yaml'))
  log('kubectl apply: pool first-pool (192.168.1.240-192.168.1.250) and its L2Advertisement')
  await applyDemoManifest(fixture, 'web.yaml')
  log('kubectl apply: Deployment web, three Pods, and its Service of type LoadBalancer')
  const address = await waitForLoadBalancerIp(fixture, 'web')
  log(`default/web has EXTERNAL-IP ${address}`)
  if (address !== ADDRESS) throw createExpectationError(`the first address of the pool is ${ADDRESS}, not ${address}`)
  const owner = await waitForAnnouncingNode(fixture, address, mark)
  log(`client: heard, without asking, that ${address} is at ${owner} now`)
  await waitForReadyPods(fixture, 'deployments', 'web', 3)
  return `${owner} announces ${address}`
}

async function requestAllPods(fixture: E2eFixture, log: DemoLogger): Promise<string> {
  const owner = await waitForRespondingNode(fixture, ADDRESS)
  log(`client: who has ${ADDRESS}? ${owner} answers`)
  const pods = new Set<string>()
  await pollUntil(
    async () => {
      const response = await fixture.client.fetch(`http://${ADDRESS}/`)
      if (response.ok && !pods.has(response.body)) {
        pods.add(response.body)
        const { pod, node }: { pod: string; node: string } = JSON.parse(response.body)
        log(`client: GET http://${ADDRESS}/ is answered by ${pod} on ${node}`)
      }
      return pods.size === 3 ? true : undefined
    },
    () => `the client got pages of ${pods.size} of 3 Pods`,
    E2E_TIMEOUT_MS,
  )
  fixture.traffic.start(`http://${ADDRESS}/`)
  return `${owner} answers, and pages come from 3 Pods on 3 nodes`
}

async function applyOverlappingPool(fixture: E2eFixture, log: DemoLogger): Promise<string> {
  const errorMessage = await applyDemoManifest(fixture, 'mistake.yaml').then(
    () => '',
    (error: unknown) => (error instanceof OperationalError ? error.message : Promise.reject(error)),
  )
  const denial = /denied the request: (.*)/.exec(errorMessage)?.[1]
  if (denial === undefined)
    throw createExpectationError(`a pool that overlaps first-pool was not refused by a webhook: ${errorMessage}`)
  log(`kubectl apply: second-pool is refused: ${denial}`)
  return 'an overlapping pool is refused, and the reason is told'
}

async function deleteLeader(fixture: E2eFixture, log: DemoLogger): Promise<string> {
  const [mark, first] = [fixture.traffic.mark(), await waitForLeader(fixture)]
  const startMs = performance.now()
  await runKubectl(fixture, '-n', 'metallb-system', 'delete', 'pod', first, '--wait=false')
  log(`kubectl delete pod ${first}, which leads`)
  const next = await waitForLeader(fixture, (holder) => holder !== first)
  const tookMs = Math.round(performance.now() - startMs)
  log(`${next} holds the Lease, ${tookMs} ms later`)
  await applyDemoManifest(fixture, 'late.yaml')
  const address = await waitForLoadBalancerIp(fixture, 'late')
  if (address !== LATE_ADDRESS) throw createExpectationError(`the next free address is ${LATE_ADDRESS}, not ${address}`)
  log(`kubectl apply: Service late; it has EXTERNAL-IP ${address}`)
  await observeQuietPeriod(fixture)
  log(`client: ${assertNoFailures(fixture, mark)}`)
  return `led on after ${tookMs} ms, and no visit failed`
}

/**
 * Deletes the announcing speaker, so that the address moves to another node and back. Connection forwarding is off, so
 * only new connections are guaranteed to succeed.
 */
async function deleteSpeaker(fixture: E2eFixture, log: DemoLogger): Promise<string> {
  const [mark, owner] = [fixture.traffic.mark(), await waitForRespondingNode(fixture, ADDRESS)]
  const first = await waitForSpeakerPod(fixture, owner, () => true)
  const [neighborMark, startMs] = [fixture.neighbors.mark(), performance.now()]
  await runKubectl(fixture, '-n', 'metallb-system', 'delete', 'pod', first, '--wait=false')
  log(`kubectl delete pod ${first}, which announces ${ADDRESS} from ${owner}`)
  const next = await waitForSpeakerPod(fixture, owner, (pod) => isPodReady(pod) && getPodName(pod) !== first)
  log(`${next} is ready there, ${Math.round(performance.now() - startMs)} ms later`)
  await observeQuietPeriod(fixture)
  const moves = fixture.neighbors.listMacChangeTimes(ADDRESS, neighborMark)
  const stats = fixture.traffic.getStatsSince(mark)
  log(`client: ${ADDRESS} moved ${moves.length} times; ${formatRequestStats(stats)}`)
  const [failure] = findUnexplainedFailures(fixture.traffic.listSince(mark), moves)
  if (failure)
    throw createExpectationError(`a request failed that was not open while the address moved: ${failure.reason}`)
  const responder = await waitForRespondingNode(fixture, ADDRESS)
  log(`client: who has ${ADDRESS}? ${responder} answers`)
  return `no new connection failed, ${stats.failed} open ones broke; ${responder} answers again`
}

async function stopNode(fixture: E2eFixture, log: DemoLogger): Promise<string> {
  const [owner, owners] = [await waitForRespondingNode(fixture, ADDRESS), await findAnnouncingNodes(fixture)]
  const victim = fixture.nodes.find(({ name }) => !owners.has(name)) ?? fixture.nodes.find(({ name }) => name !== owner)
  if (!victim) throw createExpectationError('every node announces an address')
  const [mark, startMs] = [fixture.traffic.mark(), performance.now()]
  await victim.powerOff()
  log(`${victim.name} has no power any more; ${owner} announces`)
  const ref = { path: '/api/v1/nodes', name: victim.name }
  await waitForClusterObject(fixture, ref, (node) => !isNodeReady(node), `${victim.name} is not Ready`)
  log(`Kubernetes notices after ${Math.round(performance.now() - startMs)} ms, and leads nobody to its Pods any more`)
  log(
    `client: until then, while a third of the Pods are dead: ${formatRequestStats(fixture.traffic.getStatsSince(mark))}`,
  )
  const later = await waitForErrorFreePeriod(fixture)
  const still = await waitForRespondingNode(fixture, ADDRESS)
  if (still !== owner) throw createExpectationError(`${still} answers for ${ADDRESS}, though ${owner} never stopped`)
  log(`client: ${owner} answers as before; ${formatRequestStats(later)}`)
  await runKubectl(fixture, 'delete', 'node', victim.name, '--wait=false')
  log(`kubectl delete node ${victim.name}, as with a machine that does not come back`)
  return `${owner} goes on announcing, and no visit fails once Kubernetes knows`
}

async function loseOwner(fixture: E2eFixture, log: DemoLogger): Promise<string> {
  const owner = await waitForRespondingNode(fixture, ADDRESS)
  const ownerNode = fixture.nodes.find(({ name }) => name === owner)
  const [failoverMark, startMs] = [fixture.neighbors.mark(), performance.now()]
  await ownerNode?.powerOff()
  log(`${owner}, which announces ${ADDRESS}, has no power any more`)
  let next = await waitForAnnouncingNode(fixture, ADDRESS, failoverMark)
  while (next === owner) next = await waitForAnnouncingNode(fixture, ADDRESS, fixture.neighbors.mark())
  const tookMs = Math.round(performance.now() - startMs)
  log(`client: ${next} announces ${ADDRESS}, ${tookMs} ms after the power went`)
  const arpMark = fixture.neighbors.mark()
  const responder = await waitForRespondingNode(fixture, ADDRESS)
  if (responder !== next) throw createExpectationError(`${responder} answers for ${ADDRESS}, which ${next} announced`)
  const claimants = fixture.neighbors.listClaimants(ADDRESS, arpMark)
  if (claimants.size > 1)
    throw createExpectationError(`more than one node answers for ${ADDRESS}: ${[...claimants].join(', ')}`)
  log(`client: who has ${ADDRESS}? ${responder} answers, and nobody else`)
  return `${next} took over after ${tookMs} ms`
}

async function deleteService(fixture: E2eFixture, log: DemoLogger): Promise<string> {
  fixture.traffic.stop()
  await runKubectl(fixture, '-n', 'default', 'delete', 'service', 'web', 'late')
  log('kubectl delete service web late')
  await pollUntil(
    async () => ((await fixture.neighbors.resolve(ADDRESS)) === null ? true : undefined),
    () => `somebody still answers for ${ADDRESS}`,
    E2E_TIMEOUT_MS,
  )
  return `nobody answers for ${ADDRESS} any more`
}

function getPodName(pod: unknown): unknown {
  return getNestedField(pod, 'metadata', 'name')
}

/** Returns the nodes that reply to ARP for the two demo addresses. */
async function findAnnouncingNodes(fixture: E2eFixture): Promise<Set<string>> {
  return new Set([await waitForRespondingNode(fixture, ADDRESS), await waitForRespondingNode(fixture, LATE_ADDRESS)])
}

/**
 * Returns the statistics of the first period without failed requests. kube-proxy learns of a NotReady node with some
 * delay.
 */
async function waitForErrorFreePeriod({ traffic }: E2eFixture): Promise<RequestStats> {
  return await pollUntil(
    async () => {
      const mark = traffic.mark()
      await sleep(QUIET_PERIOD_MS)
      const stats = traffic.getStatsSince(mark)
      return stats.failed === 0 && stats.succeeded > 0 ? stats : undefined
    },
    () => 'visits go on failing though Kubernetes knows that the node is gone',
    E2E_TIMEOUT_MS,
  )
}

/** Lets the client keep sending requests for a short period, and throws if none succeeds. */
async function observeQuietPeriod(fixture: E2eFixture): Promise<void> {
  const mark = fixture.traffic.mark()
  await sleep(QUIET_PERIOD_MS)
  if (fixture.traffic.getStatsSince(mark).succeeded === 0)
    throw createExpectationError('the client gets no answers any more')
}

function assertNoFailures({ traffic }: E2eFixture, mark: number): string {
  const stats = traffic.getStatsSince(mark)
  if (stats.failed > 0) throw createExpectationError(`the client missed its page: ${formatRequestStats(stats)}`)
  return formatRequestStats(stats)
}
