// SPDX-License-Identifier: Apache-2.0
/** The step of `make cluster-demo` that shows a client's requests while the announcing node and its Pod are dead. */
import { setTimeout as sleep } from 'node:timers/promises'
import { runKubectl } from '../../test/framework/apiserver/kubectl.ts'
import { isNodeReady } from '../../test/framework/cluster/e2e-cluster.ts'
import { E2E_TIMEOUT_MS, waitForRespondingNode } from '../../test/framework/cluster/e2e-fixture.ts'
import { ANSWER_TIMEOUT_MS, countOutcomes, SLOW_ANSWER_MS } from '../../test/framework/connections/connections.ts'
import { createExpectationError, pollUntil } from '../../test/framework/netns/poll.ts'
import type { DemoLogger } from '../run-steps.ts'
import type { ClusterDemo } from './polling-client.ts'

type TimedRequest = Readonly<{ latencyMs: number | null }>

const REQUEST_INTERVAL_MS = 100
const REQUESTS_PER_ROW = 40
/**
 * This limit only shows that connection retry is active: without it, a third of the requests fail.
 * `make bench-failover` has the real bound.
 */
const MAX_FAILED_SHARE = 0.15
/** Twice Kubernetes' grace period for a Node. */
const NOT_READY_TIMEOUT_MS = 100_000

/** Powers off the node that announces `address`, and prints the requests until all are fast again. */
export async function powerOffAnnouncer(fixture: ClusterDemo, address: string, log: DemoLogger): Promise<string> {
  fixture.traffic.stop()
  const owner = await waitForRespondingNode(fixture, address)
  const pods = await runKubectl(
    fixture,
    'get',
    'pods',
    '-n',
    'default',
    '-l',
    'app=web',
    `--field-selector=spec.nodeName=${owner}`,
    '-o',
    'name',
  )
  if (pods.trim() === '') throw createExpectationError(`expected a Pod of default/web on ${owner}, which announces it`)

  log(`powering off ${owner}, which announces ${address} and runs ${pods.trim()}`)
  log("with Kubernetes' default timers, kube-proxy keeps choosing that Pod for about 50 s")
  log(
    `each mark is a request: . answered, s slow (over ${SLOW_ANSWER_MS} ms), X failed (no answer in ${ANSWER_TIMEOUT_MS} ms)`,
  )

  const [moveMs, requests] = await Promise.all([
    waitForMove(fixture, address, log),
    showRequestsUntilNotReady(fixture, { address, node: owner }, log),
    fixture.nodes.find(({ name }) => name === owner)?.powerOff(),
  ])

  const { slow, failed } = countOutcomes(requests)
  const summary = `of ${requests.length} requests, ${slow} were slow and ${failed} failed`
  if (failed > MAX_FAILED_SHARE * requests.length) {
    throw createExpectationError(`${summary}; expected that connection retry takes nearly all to a live Pod`)
  }

  await pollUntil(
    async () => {
      const row = await Promise.all(await startRow(fixture, address))
      log(formatRow(row))
      return countOutcomes(row).fast === row.length || undefined
    },
    () => `requests are still slow or fail although ${owner} is NotReady`,
    E2E_TIMEOUT_MS,
  )

  return `the address moved in ${moveMs} ms; ${summary}`
}

/** Returns the milliseconds until the client learns of another announcer. Throws unless only that one replies to ARP. */
async function waitForMove(fixture: ClusterDemo, address: string, log: DemoLogger): Promise<number> {
  const { neighbors } = fixture
  const mark = neighbors.mark()
  const startMs = performance.now()
  const movedMs = await pollUntil(
    () => neighbors.listMacChangeTimes(address, mark)[0],
    () => `no other node announces ${address}`,
  )
  const tookMs = Math.round(movedMs - startMs)

  const next = await waitForRespondingNode(fixture, address)
  if (neighbors.listMacChangeTimes(address, mark).length > 1) {
    throw createExpectationError(`more than one node has taken over ${address}`)
  }

  log(`client: ${address} moved to ${next} after ${tookMs} ms`)
  return tookMs
}

async function showRequestsUntilNotReady(
  fixture: ClusterDemo,
  { address, node }: Readonly<{ address: string; node: string }>,
  log: DemoLogger,
): Promise<TimedRequest[]> {
  const startMs = performance.now()
  const requests: TimedRequest[] = []

  // The next row starts at once. Each row is printed when its requests have ended and the previous row is printed.
  let printed = Promise.resolve()
  do {
    if (performance.now() - startMs > NOT_READY_TIMEOUT_MS) throw createExpectationError(`${node} is still Ready`)
    const pending = await startRow(fixture, address)
    printed = Promise.all([printed, ...pending]).then(([, ...row]) => {
      requests.push(...row)
      return log(formatRow(row))
    })
  } while (isNodeReady(await fixture.server.client.get(`/api/v1/nodes/${node}`)))

  await printed
  log(`Kubernetes has marked ${node} as NotReady, so kube-proxy stops choosing its Pod`)
  return requests
}

/** Starts the requests of one row at a fixed rate, without waiting for their answers. */
async function startRow({ client }: ClusterDemo, address: string): Promise<Promise<TimedRequest>[]> {
  const pending: Promise<TimedRequest>[] = []
  while (pending.length < REQUESTS_PER_ROW) {
    const startMs = performance.now()
    const response = client.fetch(`http://${address}/`, ANSWER_TIMEOUT_MS)
    pending.push(response.then(({ ok }) => ({ latencyMs: ok ? performance.now() - startMs : null })))
    await sleep(REQUEST_INTERVAL_MS)
  }
  return pending
}

function formatRow(row: readonly TimedRequest[]): string {
  return `client: ${row.map(formatMark).join('')}`
}

function formatMark(request: TimedRequest): string {
  const { fast, slow } = countOutcomes([request])
  if (fast > 0) return '.'
  return slow > 0 ? 's' : 'X'
}
