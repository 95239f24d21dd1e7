// SPDX-License-Identifier: Apache-2.0
/** Observes an event of the kind that opt-in-figures.ts judges: what a client sees, and which Pods are marked. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { isPodReady } from '../../framework/cluster/e2e-fixture.ts'
import { type ClientOptions, MARGIN_MS, startClient } from './client.ts'
import type { BenchCluster } from './cluster.ts'
import type { OptInEventResult } from './opt-in-figures.ts'

export type OptInEvent = Readonly<{
  name: string
  /** Is absent if only the marks matter. */
  client?: ClientOptions
  /** Resolves when the cluster has recovered. `returnMs` is the time from the start until the victim was turned on. */
  cause(cluster: BenchCluster): Promise<Readonly<{ startUnixMs: number; returnMs?: number }>>
}>

/** What a client does to each Service during an upgrade. */
export const UPGRADE_TRAFFIC = { holding: { everyNth: 5, pausesMs: [500] }, sendsQueries: false, sessionCount: 30 }

const WORKLOAD_PODS = '/api/v1/namespaces/default/pods'

/** Causes the event in a cluster that must be healthy. */
export async function observeEvent(cluster: BenchCluster, event: OptInEvent): Promise<OptInEventResult> {
  const client = event.client && (await startClient(cluster, event.client))
  const causeBetweenMargins = async () => {
    await sleep(MARGIN_MS)
    const times = await event.cause(cluster)
    if (times.returnMs === undefined) await sleep(MARGIN_MS)
    return times
  }

  const ended = new AbortController()
  const [{ startUnixMs, ...outage }, markedUnixMs] = await Promise.all([
    causeBetweenMargins().finally(() => ended.abort()),
    recordMarks(cluster, ended.signal),
  ])

  const records = (await client?.stop(startUnixMs)) ?? { connections: [], queries: [], sessions: [] }
  return { event: event.name, ...outage, ...records, markedMs: markedUnixMs.map((atMs) => atMs - startUnixMs) }
}

/** Watches the workloads until `signal` aborts. Returns, for each Pod that stopped being ready, when it first did. */
async function recordMarks({ server: { client } }: BenchCluster, signal: AbortSignal): Promise<number[]> {
  const markedUnixMs = new Map<string, number>()
  const { metadata } = await client.list(WORKLOAD_PODS)

  try {
    for await (const { type, object } of client.watch(WORKLOAD_PODS, metadata.resourceVersion, signal)) {
      if (type !== 'MODIFIED' || isPodReady(object) || markedUnixMs.has(object.metadata.name)) continue
      markedUnixMs.set(object.metadata.name, Date.now())
    }
  } catch (thrown) {
    if (!signal.aborted) throw thrown
  }

  assert(signal.aborted, 'the watch of the Pods ended early, so it may have missed a mark')
  return [...markedUnixMs.values()]
}
