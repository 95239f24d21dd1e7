// SPDX-License-Identifier: Apache-2.0
/**
 * Randomized simulation of a single-active (strict) GlobalService. It runs the fleet controllers' real Lease rounds
 * against three API servers, with partitions, slow and lost requests, restarts, deleted Leases, fast clocks and
 * arbitrary lease intents.
 */
import assert from 'node:assert/strict'
import type {
  SingleActiveLeaseRenewer,
  SingleActiveLeaseRenewerOptions,
} from '../../../src/features/fleet/fleet-controller/quorum/lease-renewer.ts'
import { LEASE_DURATION_MS, type LeaseIntent } from '../../../src/features/fleet/policy/single-active-lease-election.ts'
import { KubeError, type KubeErrorCode, type KubeRequest } from '../../../src/kube/api.ts'
import { sleep } from '../../../src/lib/clock.ts'
import { asRecord, getNestedField, getNestedList, getNestedString } from '../../../src/lib/unstructured.ts'
import { createSeededRandom } from '../../simulation/memberlist-fixture.ts'
import { SimClock } from './clock.ts'

const SERVERS = ['a', 'b', 'w']
const INTENTS: readonly LeaseIntent[] = ['acquire', 'acquire', 'renew', 'release']
/** Time for which a cluster may still have routes after its permit expires. */
const WITHDRAWAL_MS = 4000
const STEP_MS = 500
/** Time for a leftover Lease to be renewed once more by a slow request, expire, and be acquired in a later round. */
const CONVERGENCE_MS = 2 * LEASE_DURATION_MS + 10_000

/** An API server that responds within this time must not cause an outage. */
const SLOW_MS = 5000
/** Required safety margin: speakers poll once per second, and a DNS server's deadline is rounded down to a second. */
const MIN_REMAINING_MS = 2000

/** Returns the request and response delays, in milliseconds, for a request sent at `nowMs`. */
type Latency = (random: () => number, nowMs: number) => readonly [number, number]
const SLOW_LATENCIES: readonly Latency[] = [
  () => [SLOW_MS, 0],
  () => [0, SLOW_MS],
  (random) => [(random() * SLOW_MS) / 2, (random() * SLOW_MS) / 2],
  (random) => [random() < 0.5 ? SLOW_MS : 0, 0],
  // The process is stopped for 2.7 s of every 3 s.
  (_, nowMs) => [Math.max(0, 2700 - (nowMs % 3000)), 5],
  // A busy process does not finish the request before it is stopped again.
  (random, nowMs) => [Math.max(0, 2700 - (nowMs % 3000)), random() < 0.5 ? 3000 : 5],
]

type LeaseRoundsFactory = (options: SingleActiveLeaseRenewerOptions) => SingleActiveLeaseRenewer

/** Fake API server that stores a single Lease. */
class LeaseStore {
  lease: Readonly<Record<string, unknown>> | null = null
  #uid = ''
  #version = 0
  readonly #name: string

  constructor(name: string) {
    this.#name = name
  }

  handleRequest({ method, body }: KubeRequest): unknown {
    if (method === 'POST' && this.lease) return createKubeError('alreadyExists')
    if (method !== 'POST' && !this.lease) return createKubeError('notFound')
    if (method === 'GET') return this.lease
    if (method === 'PATCH') return this.#patch(body)
    if (method === 'PUT' && getNestedString(body, 'metadata', 'resourceVersion') !== `${this.#version}`)
      return createKubeError('conflict')
    this.#version++
    if (method === 'POST') this.#uid = `${this.#name}${this.#version}`
    const metadata = { ...asRecord(asRecord(body)['metadata']), uid: this.#uid, resourceVersion: `${this.#version}` }
    this.lease = { ...asRecord(body), metadata }
    return this.lease
  }

  /** Applies a JSON patch (RFC 6902) atomically. */
  #patch(operations: unknown): unknown {
    const lease = structuredClone(this.lease)
    for (const operation of getNestedList({ operations }, 'operations')) {
      const keys = getNestedString(operation, 'path').split('/').slice(1)
      const key = (keys.pop() ?? '').replaceAll('~1', '/')
      const [parent, value] = [
        keys.reduce<unknown>((at, one) => getNestedField(at, one), lease),
        getNestedField(operation, 'value'),
      ]
      if (getNestedString(operation, 'op') !== 'test') Object.assign(asRecord(parent), { [key]: value })
      else if (getNestedField(parent, key) !== value) return createKubeError('invalid')
    }
    this.lease = { ...lease, metadata: { ...asRecord(lease?.['metadata']), resourceVersion: `${++this.#version}` } }
    return this.lease
  }
}

function createKubeError(code: KubeErrorCode): KubeError {
  return new KubeError({ code, status: 0, retryAfterMs: null }, code)
}

export class LeaseSimulation {
  readonly clock = new SimClock()
  readonly stores = new Map(SERVERS.map((name) => [name, new LeaseStore(name)]))
  /** Maximum one-way delay, keyed by `cluster server`. Infinity is a partition. */
  readonly delays = new Map<string, number>()
  /** Latency model per API server. It overrides `delays`, except for partitions. */
  readonly latencies = new Map<string, Latency>()
  /** Pairs `cluster server` whose requests are executed but whose responses are lost. */
  readonly dropsResponses = new Set<string>()
  readonly members: readonly string[]
  readonly rounds = new Map<string, SingleActiveLeaseRenewer>()
  /** Time until which each cluster's speakers may announce. Permits outlive the fleet controller that issued them. */
  readonly permits = new Map<string, number>()
  readonly #random: () => number
  readonly #createRounds: LeaseRoundsFactory

  constructor(random: () => number, createRounds: LeaseRoundsFactory) {
    this.#random = random
    this.#createRounds = createRounds
    this.members = ['a', 'b', 'c'].slice(0, this.pick([2, 2, 3]))
    for (const cluster of this.members) this.restart(cluster, this.pick(INTENTS))
  }

  pick<T>(values: readonly T[]): T {
    return values[Math.floor(this.#random() * values.length)] ?? assert.fail('cannot pick from an empty list')
  }

  restart(self: string, intent: LeaseIntent): void {
    this.rounds.get(self)?.close()
    this.rounds.set(self, this.startReplica(self, intent))
  }

  /** Starts an additional fleet controller replica that writes the Leases for a cluster. */
  startReplica(self: string, intent: LeaseIntent): SingleActiveLeaseRenewer {
    const { clock, members } = this
    const [offsetMs, rate] = [this.#random() * 1e6, 1 + this.#random() * 0.02]
    const all = SERVERS.map((name) => ({ name, api: { request: (one: KubeRequest) => this.#send(self, name, one) } }))
    const bootMs = () => offsetMs + clock.monotonicMs() * rate
    const rounds = this.#createRounds({ self, servers: { all }, mayWrite: () => true, clock, bootMs, onChange() {} })
    rounds.candidacy = { members, intent }
    return rounds
  }

  injectRandomFault(): void {
    const { members } = this
    const [cluster, server] = [this.pick(members), this.pick(SERVERS)]
    const delay = () =>
      this.delays.set(`${cluster} ${server}`, this.pick([5, 5, 1000, 2500, 20_000, Infinity, Infinity]))
    const changeIntent = () =>
      Object.assign(this.rounds.get(cluster) ?? {}, { candidacy: { members, intent: this.pick(INTENTS) } })
    const restart = () => this.restart(cluster, this.pick(INTENTS))
    const remove = () => Object.assign(this.stores.get(this.pick(SERVERS)) ?? {}, { lease: null })
    this.pick([delay, delay, delay, changeIntent, changeIntent, restart, remove])()
  }

  /** Advances time, and fails if two clusters can serve at once. Returns the clusters that served throughout. */
  async advance(ms: number): Promise<readonly string[]> {
    let steady = this.members
    for (let leftMs = ms; leftMs > 0; leftMs -= STEP_MS) {
      await this.clock.advance(STEP_MS)
      const nowMs = this.clock.monotonicMs()
      const untilMs = (cluster: string) => this.permits.get(cluster) ?? -Infinity
      for (const [cluster, rounds] of this.rounds) {
        if (rounds.remainingMs > 0) this.permits.set(cluster, Math.max(untilMs(cluster), nowMs + rounds.remainingMs))
      }
      const reached = this.members.filter((cluster) => nowMs < untilMs(cluster) + WITHDRAWAL_MS)
      assert.ok(reached.length <= 1, `${reached.join(' and ')} serve at ${nowMs} ms`)
      steady = steady.filter((cluster) => nowMs < untilMs(cluster))
    }
    return steady
  }

  /** Sends a simulated request, which may reach the server long after the sender has timed out. */
  async #send(cluster: string, server: string, request: KubeRequest): Promise<unknown> {
    const maxDelayMs = this.delays.get(`${cluster} ${server}`) ?? 5
    const timeout = sleep(this.clock, request.timeoutMs ?? 0).then(() => createKubeError('timeout'))
    const exchange = async () => {
      const slow = this.latencies.get(server)?.(this.#random, this.clock.monotonicMs())
      await sleep(this.clock, slow?.[0] ?? this.#random() * maxDelayMs)
      const response = this.stores.get(server)?.handleRequest(request)
      await sleep(this.clock, slow?.[1] ?? this.#random() * maxDelayMs)
      return this.dropsResponses.has(`${cluster} ${server}`) ? await timeout : response
    }
    const response = await Promise.race([timeout, ...(maxDelayMs === Infinity ? [] : [exchange()])])
    if (response instanceof KubeError) throw response
    return response
  }
}

/** Runs the histories with seeds 1 to `count`, and throws for the first that fails. */
export async function checkLeaseHistories(count: number, createRounds: LeaseRoundsFactory): Promise<void> {
  for (let seed = 1; seed <= count; seed++) {
    await runHistory(createSeededRandom(seed), createRounds).catch((cause: unknown) =>
      assert.fail(`seed ${seed}: ${String(cause)}`),
    )
  }
}

/**
 * Runs one random history. Throws if two clusters serve at once, if none serves after the faults have ended, or if the
 * holder then stops serving because one API server is unavailable or the others are slow.
 */
async function runHistory(random: () => number, createRounds: LeaseRoundsFactory): Promise<void> {
  const simulation = new LeaseSimulation(random, createRounds)
  const { members, delays, rounds } = simulation
  for (let step = 0; step < 25; step++) {
    simulation.injectRandomFault()
    await simulation.advance(simulation.pick([500, 2000, 8000, 17_000]))
  }
  delays.clear()
  const candidates = [simulation.pick(members), simulation.pick(members)]
  for (const [cluster, one] of rounds)
    one.candidacy = { members, intent: candidates.includes(cluster) ? 'acquire' : 'release' }
  await simulation.advance(20_000 + CONVERGENCE_MS)
  const unavailable = simulation.pick(SERVERS)
  for (const cluster of members) delays.set(`${cluster} ${unavailable}`, Infinity)
  const [holder = 'none'] = await simulation.advance(2 * LEASE_DURATION_MS)
  assert.ok(
    candidates.includes(holder),
    `the continuously serving cluster is ${holder}, expected ${candidates.join(' or ')}`,
  )
  if (random() < 0.5) delays.clear()
  await checkSlowApiServers(simulation, holder)
  for (const one of rounds.values()) one.close()
}

/**
 * Checks that the holder keeps its lease while API servers are slow. Leader election may then let a second replica of
 * the holder write too.
 */
async function checkSlowApiServers(simulation: LeaseSimulation, holder: string): Promise<void> {
  for (const server of SERVERS) simulation.latencies.set(server, simulation.pick(SLOW_LATENCIES))
  const second = simulation.pick([true, false]) ? simulation.startReplica(holder, 'acquire') : null
  for (let passedMs = 0; passedMs < 3 * LEASE_DURATION_MS; passedMs += STEP_MS) {
    await simulation.advance(STEP_MS)
    const leftMs = simulation.rounds.get(holder)?.remainingMs ?? 0
    assert.ok(leftMs > MIN_REMAINING_MS, `after ${passedMs} ms of slow responses, ${holder} has only ${leftMs} ms left`)
  }
  second?.close()
}
