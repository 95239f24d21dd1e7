// SPDX-License-Identifier: Apache-2.0
/** Creates and deletes Services next to many stable ones, and measures the allocation latency of the new Services. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ApiClient } from '../../lab/cluster/api-client.ts'
import { inParallel } from '../../lab/cluster/apply.ts'
import { endpointSlice, service } from '../../lab/cluster/objects.ts'
import type { ClusterProgram } from '../../lab/cluster/program.ts'
import type { Assignments } from './assignments.ts'

/** Number of concurrent API clients, typical of the users and tools of a busy cluster. */
const CLIENTS = 8
const LONGEST_MS = 60_000
/** Interval between new Services. Each new Service replaces one that is deleted. */
const PACE_MS = 50

export const NODE = 'node-1'

/**
 * Creates the Services `service-FROM` (inclusive) to `service-TO` (exclusive). Returns the time at which the last
 * create request completed.
 */
export async function createServices(client: ApiClient, from: number, to: number): Promise<number> {
  const names = Array.from({ length: to - from }, (_, index) => `service-${from + index}`)
  await inParallel(names, CLIENTS, async (name) => void (await client.create(service(name))))
  return performance.now()
}

/** Creates an EndpointSlice for each Service in the range, as the EndpointSlice controller would. */
export async function createEndpoints(client: ApiClient, from: number, to: number): Promise<void> {
  const names = Array.from({ length: to - from }, (_, index) => `service-${from + index}`)
  await inParallel(names, CLIENTS, async (name) => void (await client.create(endpointSlice(name, [NODE]))))
}

/** Waits until every Service in the range has an address. Returns the time of the last assignment. */
export async function allAssigned(assignments: Assignments, from: number, to: number): Promise<number> {
  let latest = 0
  for (let index = from; index < to; index++) {
    latest = Math.max(latest, await assignments.of(`service-${index}`, LONGEST_MS))
  }
  return latest
}

export type Churn = Readonly<{
  /** Latencies from sending the create request to observing the address, sorted. */
  latenciesMs: readonly number[]
  /** Latencies of the create requests alone, sorted. They are the lower limit for the allocation latency. */
  createsMs: readonly number[]
  /** RSS of each process in megabytes, sampled once per second. */
  workingSetMb: ReadonlyMap<ClusterProgram, readonly number[]>
}>

/** Replaces Services for `durationMs`, deleting one Service and creating another concurrently in each round. */
export async function churn(
  client: ApiClient,
  { assignments, programs }: { assignments: Assignments; programs: readonly ClusterProgram[] },
  durationMs: number,
): Promise<Churn> {
  const latenciesMs: number[] = []
  const createsMs: number[] = []
  const create = async (name: string): Promise<void> => {
    const began = performance.now()
    await client.create(service(name))
    createsMs.push(performance.now() - began)
  }
  const workingSetMb = new Map(programs.map((program) => [program, [] as number[]]))
  const sampler = setInterval(() => {
    for (const [program, samples] of workingSetMb) samples.push(program.workingSetMb())
  }, 1000)
  const live: string[] = []
  const end = performance.now() + durationMs
  for (let round = 0; performance.now() < end; round++) {
    const began = performance.now()
    const name = `churn-${Math.floor(began)}-${round}`
    const oldest = live.length > 2 ? live.shift() : undefined
    const going = oldest === undefined ? [] : [client.delete(service(oldest)), client.delete(endpointSlice(oldest, []))]
    await Promise.all([create(name), client.create(endpointSlice(name, [NODE])), ...going])
    latenciesMs.push((await assignments.of(name, LONGEST_MS)) - began)
    live.push(name)
    await sleep(Math.max(0, PACE_MS - (performance.now() - began)))
  }
  clearInterval(sampler)
  for (const name of live) await Promise.all([client.delete(service(name)), client.delete(endpointSlice(name, []))])
  return { latenciesMs: ascending(latenciesMs), createsMs: ascending(createsMs), workingSetMb }
}

const ascending = (values: readonly number[]) => values.toSorted((a, b) => a - b)

/** Returns the value below which `fraction` of the sorted values lie, or NaN if there are no values. */
export function quantile(sorted: readonly number[], share: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? Number.NaN
}
