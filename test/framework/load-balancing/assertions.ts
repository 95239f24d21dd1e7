// SPDX-License-Identifier: Apache-2.0
/** Measures what the clients of a workload see, prints it, and compares it with limits. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { FlowRecord } from './client-process.ts'
import type { TestService, Workload } from './workload.ts'

/** The tolerated fraction of new connections that fail. It is 0 by default. */
export type Tolerances = Readonly<{ failed?: number }>

const EVEN_LOAD_FLOWS = 4000
const LONG_FLOWS_PER_TARGET = 50

/** Asserts that `pods` get all new flows, each 0.8 to 1.2 times the mean, and that they see the client's address. */
export async function assertEvenLoad(t: TestContext, services: readonly TestService[], pods: readonly string[]) {
  for (const { client, pool, targets } of services) {
    for (const target of targets) {
      const replies = await client.call('sample', target, EVEN_LOAD_FLOWS)
      const byPod = Map.groupBy(replies, ({ pod }) => pod)
      const loads = pods.map((pod) => ((byPod.get(pod)?.length ?? 0) * pods.length) / EVEN_LOAD_FLOWS)
      const summary = `${pool}, ${target.protocol} to ${target.ip}: ${loads.map((load) => load.toFixed(2)).join(' ')}`
      t.diagnostic(summary)
      assert.equal(replies.filter(({ pod }) => pods.includes(pod)).length, EVEN_LOAD_FLOWS, summary)
      assert(Math.min(...loads) >= 0.8 && Math.max(...loads) <= 1.2, summary)
      assert.deepEqual(new Set(replies.map((reply) => reply.client)), new Set([target.source]))
    }
  }
}

/** Keeps flows open and starts new ones during `event`, and asserts that no TCP connection to a surviving Pod breaks. */
export async function assertFlowsSurvive(
  t: TestContext,
  workload: Workload,
  event: () => Promise<unknown>,
  { failed = 0 }: Tolerances = {},
): Promise<void> {
  const { services } = workload
  let flows: readonly FlowRecord[]
  try {
    for (const { client, targets } of services) await client.call('start', targets, LONG_FLOWS_PER_TARGET)
    await Promise.all(services.map(({ client }) => client.call('confirm')))
    await event()
  } finally {
    flows = (await Promise.all(services.map(({ client }) => client.call('stop')))).flat()
  }
  const openCount = LONG_FLOWS_PER_TARGET * services.flatMap(({ ips }) => ips).length
  const broken = flows.filter(({ pod, error }) => pod && error)
  const failures = flows.filter(({ pod }) => !pod)
  const waitS = flows.reduce((max, { waitMs }) => Math.max(max, waitMs), 0) / 1000
  t.diagnostic(
    `${openCount} open, ${broken.length} broken, longest wait ${waitS.toFixed(1)} s; ${failures.length} of ${flows.length} new failed`,
  )
  assert(flows.filter(({ isLong, pod }) => isLong && pod).length >= openCount, 'too few flows were open')
  const excess = [...broken.slice(0, 10), ...(failures.length > failed * flows.length ? failures.slice(0, 10) : [])]
  const examples = excess.map(({ protocol, ip, pod, error }) => `${protocol} to ${ip}, ${pod ?? 'new'}: ${error}`)
  assert(examples.length === 0, `too many flows broke or failed, such as:\n${examples.join('\n')}`)
}
