// SPDX-License-Identifier: Apache-2.0
/** Creates and deletes Services next to many stable ones, and measures the allocation latency of the new Services. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ApiClient } from '../../framework/apiserver/api-client.ts'
import { forEachConcurrently } from '../../framework/apiserver/apply-manifests.ts'
import type { MetallbProcess } from '../../framework/apiserver/metallb-process.ts'
import { buildEndpointSlice, buildService } from '../../framework/apiserver/object-builders.ts'
import type { AllocationWatcher } from './allocation-watcher.ts'

/** Number of concurrent API clients, typical of the users and tools of a busy cluster. */
const CLIENTS = 8
const ALLOCATION_TIMEOUT_MS = 60_000
/** Interval between new Services. Each new Service replaces one that is deleted. */
const CHURN_INTERVAL_MS = 50

export const NODE = 'node-1'

/**
 * Creates the Services `service-FROM` (inclusive) to `service-TO` (exclusive). Returns the time at which the last
 * create request completed.
 */
export async function createServices(client: ApiClient, from: number, to: number): Promise<number> {
  const names = Array.from({ length: to - from }, (_, index) => `service-${from + index}`)
  await forEachConcurrently(names, CLIENTS, (name) => client.create(buildService(name)))
  return performance.now()
}

/** Creates an EndpointSlice for each Service in the range, as the EndpointSlice controller would. */
export async function createEndpoints(client: ApiClient, from: number, to: number): Promise<void> {
  const names = Array.from({ length: to - from }, (_, index) => `service-${from + index}`)
  await forEachConcurrently(names, CLIENTS, (name) => client.create(buildEndpointSlice(name, [NODE])))
}

/** Waits until every Service in the range has an address. Returns the time of the last assignment. */
export async function waitForAllAssigned(assignments: AllocationWatcher, from: number, to: number): Promise<number> {
  let latest = 0
  for (let index = from; index < to; index++) {
    latest = Math.max(latest, await assignments.waitForAddress(`service-${index}`, ALLOCATION_TIMEOUT_MS))
  }
  return latest
}

export type ChurnResult = Readonly<{
  /** Latencies from sending the create request to observing the address, sorted. */
  latenciesMs: readonly number[]
  /** Latencies of the create requests alone, sorted. They are the lower limit for the allocation latency. */
  createsMs: readonly number[]
  /** RSS of each process in megabytes, sampled once per second. */
  workingSetMb: ReadonlyMap<MetallbProcess, readonly number[]>
}>

/** Replaces Services for `durationMs`, deleting one Service and creating another concurrently in each round. */
export async function runChurn(
  client: ApiClient,
  { assignments, programs }: { assignments: AllocationWatcher; programs: readonly MetallbProcess[] },
  durationMs: number,
): Promise<ChurnResult> {
  const latenciesMs: number[] = []
  const createsMs: number[] = []
  const create = async (name: string): Promise<void> => {
    const startMs = performance.now()
    await client.create(buildService(name))
    createsMs.push(performance.now() - startMs)
  }
  const workingSetMb = new Map(programs.map((program) => [program, [] as number[]]))
  const sampler = setInterval(() => {
    for (const [program, samples] of workingSetMb) samples.push(program.workingSetMb())
  }, 1000)
  const live: string[] = []
  const endMs = performance.now() + durationMs
  for (let round = 0; performance.now() < endMs; round++) {
    const startMs = performance.now()
    const name = `churn-${Math.floor(startMs)}-${round}`
    const oldest = live.length > 2 ? live.shift() : undefined
    const deletions =
      oldest === undefined ? [] : [client.delete(buildService(oldest)), client.delete(buildEndpointSlice(oldest, []))]
    await Promise.all([create(name), client.create(buildEndpointSlice(name, [NODE])), ...deletions])
    latenciesMs.push((await assignments.waitForAddress(name, ALLOCATION_TIMEOUT_MS)) - startMs)
    live.push(name)
    await sleep(Math.max(0, CHURN_INTERVAL_MS - (performance.now() - startMs)))
  }
  clearInterval(sampler)
  for (const name of live) {
    await Promise.all([client.delete(buildService(name)), client.delete(buildEndpointSlice(name, []))])
  }
  return { latenciesMs: sortAscending(latenciesMs), createsMs: sortAscending(createsMs), workingSetMb }
}

const sortAscending = (values: readonly number[]) => values.toSorted((a, b) => a - b)

/** Returns the value below which `fraction` of the sorted values lie, or NaN if there are no values. */
export function quantile(sorted: readonly number[], fraction: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * fraction))] ?? Number.NaN
}
