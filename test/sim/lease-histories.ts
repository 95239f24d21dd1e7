// SPDX-License-Identifier: Apache-2.0
/**
 * Randomized simulation of a single-active (strict) GlobalService. It runs the fleet controllers' real Lease rounds
 * against three API servers, with partitions, slow and lost requests, restarts, deleted Leases, fast clocks and
 * arbitrary lease intents.
 */
import assert from 'node:assert/strict'
import { LEASE_MS, type Wish } from '../../src/fleet/quorum.ts'
import { KubeFault, type KubeFaultCode, type KubeRequest } from '../../src/kube/api.ts'
import { sleep } from '../../src/lib/clock.ts'
import { fieldAt, fieldsOf, listAt, textAt } from '../../src/lib/unchecked.ts'
import type { LeaseRounds, LeaseRoundsOptions } from '../../src/programs/fleet/strict/lease-rounds.ts'
import { randomFrom } from '../scenarios/gossip-ring.ts'
import { SimClock } from './clock.ts'

const SERVERS = ['a', 'b', 'w']
const WISHES: readonly Wish[] = ['take', 'take', 'keep', 'leave']
/** Time for which a cluster may still have routes after its permit expires. */
const WITHDRAWAL_MS = 4000
const STEP_MS = 500
/** Time for a leftover Lease to be renewed once more by a slow request, expire, and be acquired in a later round. */
const SETTLED_MS = 2 * LEASE_MS + 10_000

/** An API server that responds within this time must not cause an outage. */
const SLOW_MS = 5000
/** Required safety margin: speakers poll once per second, and a DNS server's deadline is rounded down to a second. */
const RESERVE_MS = 2000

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

type Open = (options: LeaseRoundsOptions) => LeaseRounds

/** Fake API server that stores a single Lease. */
class LeaseStore {
  lease: Readonly<Record<string, unknown>> | null = null
  #uid = ''
  #version = 0
  readonly #name: string

  constructor(name: string) {
    this.#name = name
  }

  answer({ method, body }: KubeRequest): unknown {
    if (method === 'POST' && this.lease) return fault('alreadyExists')
    if (method !== 'POST' && !this.lease) return fault('notFound')
    if (method === 'GET') return this.lease
    if (method === 'PATCH') return this.#patch(body)
    if (method === 'PUT' && textAt(body, 'metadata', 'resourceVersion') !== `${this.#version}`) return fault('conflict')
    this.#version++
    if (method === 'POST') this.#uid = `${this.#name}${this.#version}`
    const metadata = { ...fieldsOf(fieldsOf(body)['metadata']), uid: this.#uid, resourceVersion: `${this.#version}` }
    this.lease = { ...fieldsOf(body), metadata }
    return this.lease
  }

  /** Applies a JSON patch (RFC 6902) atomically. */
  #patch(operations: unknown): unknown {
    const lease = structuredClone(this.lease)
    for (const operation of listAt({ operations }, 'operations')) {
      const keys = textAt(operation, 'path').split('/').slice(1)
      const key = (keys.pop() ?? '').replaceAll('~1', '/')
      const [parent, value] = [keys.reduce<unknown>((at, one) => fieldAt(at, one), lease), fieldAt(operation, 'value')]
      if (textAt(operation, 'op') !== 'test') Object.assign(fieldsOf(parent), { [key]: value })
      else if (fieldAt(parent, key) !== value) return fault('invalid')
    }
    this.lease = { ...lease, metadata: { ...fieldsOf(lease?.['metadata']), resourceVersion: `${++this.#version}` } }
    return this.lease
  }
}

function fault(code: KubeFaultCode): KubeFault {
  return new KubeFault({ code, status: 0, retryAfterMs: null }, code)
}

export class History {
  readonly clock = new SimClock()
  readonly stores = new Map(SERVERS.map((name) => [name, new LeaseStore(name)]))
  /** Maximum one-way delay, keyed by `cluster server`. Infinity is a partition. */
  readonly delays = new Map<string, number>()
  /** Latency model per API server. It overrides `delays`, except for partitions. */
  readonly latencies = new Map<string, Latency>()
  /** Pairs `cluster server` whose requests are executed but whose responses are lost. */
  readonly losesAnswers = new Set<string>()
  readonly members: readonly string[]
  readonly rounds = new Map<string, LeaseRounds>()
  /** Time until which each cluster's speakers may announce. Permits outlive the fleet controller that issued them. */
  readonly permits = new Map<string, number>()
  readonly #random: () => number
  readonly #open: Open

  constructor(random: () => number, open: Open) {
    this.#random = random
    this.#open = open
    this.members = ['a', 'b', 'c'].slice(0, this.pick([2, 2, 3]))
    for (const cluster of this.members) this.restart(cluster, this.pick(WISHES))
  }

  pick<T>(values: readonly T[]): T {
    return values[Math.floor(this.#random() * values.length)] ?? assert.fail('cannot pick from an empty list')
  }

  restart(self: string, wish: Wish): void {
    this.rounds.get(self)?.close()
    this.rounds.set(self, this.startReplica(self, wish))
  }

  /** Starts an additional fleet controller replica that writes the Leases for a cluster. */
  startReplica(self: string, wish: Wish): LeaseRounds {
    const { clock, members } = this
    const [offsetMs, rate] = [this.#random() * 1e6, 1 + this.#random() * 0.02]
    const all = SERVERS.map((name) => ({ name, api: { request: (one: KubeRequest) => this.#send(self, name, one) } }))
    const bootMs = () => offsetMs + clock.monotonicMs() * rate
    const rounds = this.#open({ self, servers: { all }, writes: () => true, clock, bootMs, onChange() {} })
    rounds.candidacy = { members, wish }
    return rounds
  }

  disturb(): void {
    const { members } = this
    const [cluster, server] = [this.pick(members), this.pick(SERVERS)]
    const delay = () =>
      this.delays.set(`${cluster} ${server}`, this.pick([5, 5, 1000, 2500, 20_000, Infinity, Infinity]))
    const wish = () =>
      Object.assign(this.rounds.get(cluster) ?? {}, { candidacy: { members, wish: this.pick(WISHES) } })
    const restart = () => this.restart(cluster, this.pick(WISHES))
    const remove = () => Object.assign(this.stores.get(this.pick(SERVERS)) ?? {}, { lease: null })
    this.pick([delay, delay, delay, wish, wish, restart, remove])()
  }

  /** Advances time, and fails if two clusters can serve at once. Returns the clusters that served throughout. */
  async pass(ms: number): Promise<readonly string[]> {
    let steady = this.members
    for (let leftMs = ms; leftMs > 0; leftMs -= STEP_MS) {
      await this.clock.advance(STEP_MS)
      const nowMs = this.clock.monotonicMs()
      const untilMs = (cluster: string) => this.permits.get(cluster) ?? -Infinity
      for (const [cluster, rounds] of this.rounds) {
        if (rounds.leftMs > 0) this.permits.set(cluster, Math.max(untilMs(cluster), nowMs + rounds.leftMs))
      }
      const reached = this.members.filter((cluster) => nowMs < untilMs(cluster) + WITHDRAWAL_MS)
      assert.ok(reached.length <= 1, `${reached.join(' and ')} serve at ${nowMs} ms`)
      steady = steady.filter((cluster) => nowMs < untilMs(cluster))
    }
    return steady
  }

  /** Sends a simulated request, which may reach the server long after the sender has timed out. */
  async #send(cluster: string, server: string, request: KubeRequest): Promise<unknown> {
    const mostMs = this.delays.get(`${cluster} ${server}`) ?? 5
    const timeout = sleep(this.clock, request.timeoutMs ?? 0).then(() => fault('timeout'))
    const exchange = async () => {
      const slow = this.latencies.get(server)?.(this.#random, this.clock.monotonicMs())
      await sleep(this.clock, slow?.[0] ?? this.#random() * mostMs)
      const answer = this.stores.get(server)?.answer(request)
      await sleep(this.clock, slow?.[1] ?? this.#random() * mostMs)
      return this.losesAnswers.has(`${cluster} ${server}`) ? await timeout : answer
    }
    const answer = await Promise.race([timeout, ...(mostMs === Infinity ? [] : [exchange()])])
    if (answer instanceof KubeFault) throw answer
    return answer
  }
}

/** Runs the histories with seeds 1 to `count`, and throws for the first that fails. */
export async function checkLeaseHistories(count: number, open: Open): Promise<void> {
  for (let seed = 1; seed <= count; seed++) {
    await play(randomFrom(seed), open).catch((cause: unknown) => assert.fail(`seed ${seed}: ${String(cause)}`))
  }
}

/**
 * Runs one random history. Throws if two clusters serve at once, if none serves after the faults have ended, or if the
 * holder then stops serving because one API server is unavailable or the others are slow.
 */
async function play(random: () => number, open: Open): Promise<void> {
  const history = new History(random, open)
  const { members, delays, rounds } = history
  for (let step = 0; step < 25; step++) {
    history.disturb()
    await history.pass(history.pick([500, 2000, 8000, 17_000]))
  }
  delays.clear()
  const eager = [history.pick(members), history.pick(members)]
  for (const [cluster, one] of rounds) one.candidacy = { members, wish: eager.includes(cluster) ? 'take' : 'leave' }
  await history.pass(20_000 + SETTLED_MS)
  const away = history.pick(SERVERS)
  for (const cluster of members) delays.set(`${cluster} ${away}`, Infinity)
  const [holder = 'nobody'] = await history.pass(2 * LEASE_MS)
  assert.ok(eager.includes(holder), `the continuously serving cluster is ${holder}, expected ${eager.join(' or ')}`)
  if (random() < 0.5) delays.clear()
  await checkSlowApiServers(history, holder)
  for (const one of rounds.values()) one.close()
}

/**
 * Checks that the holder keeps its lease while API servers are slow. Leader election may then let a second replica of
 * the holder write too.
 */
async function checkSlowApiServers(history: History, holder: string): Promise<void> {
  for (const server of SERVERS) history.latencies.set(server, history.pick(SLOW_LATENCIES))
  const second = history.pick([true, false]) ? history.startReplica(holder, 'take') : null
  for (let passedMs = 0; passedMs < 3 * LEASE_MS; passedMs += STEP_MS) {
    await history.pass(STEP_MS)
    const leftMs = history.rounds.get(holder)?.leftMs ?? 0
    assert.ok(leftMs > RESERVE_MS, `after ${passedMs} ms of slow responses, ${holder} has only ${leftMs} ms left`)
  }
  second?.close()
}
