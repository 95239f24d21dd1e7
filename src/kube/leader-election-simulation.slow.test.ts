// SPDX-License-Identifier: Apache-2.0
/**
 * Randomized simulation of leader election on a virtual clock. Requests are slow, fail or time out, and processes pause
 * and crash. It checks that two replicas never hold the Lease at the same time and that a new leader is elected in
 * time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSeededRandomInt } from '../../test/framework/seeded-random.ts'
import {
  createLeaderElectionState,
  holdsLease,
  type LeaderElectionAction,
  type LeaderElectionEvent,
  type LeaseRecord,
  stepLeaderElection,
} from './leader-election-fsm.ts'

/** A short Lease, so that the simulated delays often exceed the renew deadline. */
const TIMING = { leaseDurationMs: 4000, renewDeadlineMs: 3000, retryPeriodMs: 1000 }
/** Maximum takeover time: the Lease duration, one delayed attempt and the slowest response. */
const MAX_TAKEOVER_MS = 4500

const SUCCESSFUL_ROLL = 11

type ScheduledTask = Readonly<{ atMs: number; run: () => void }>

function findEarliest(queue: readonly ScheduledTask[]): ScheduledTask | undefined {
  let first = queue[0]
  for (const task of queue) if (first && task.atMs < first.atMs) first = task
  return first
}

class ElectionSimulation {
  nowMs = 0
  /** If true, every API request gets a response. */
  isApiReliable = false
  record: LeaseRecord | null = null
  readonly replicas: SimulatedReplica[] = []
  readonly #queue: ScheduledTask[] = []
  #version = 0

  at(atMs: number, run: () => void): void {
    this.#queue.push({ atMs, run })
  }

  /** Runs all tasks scheduled up to `endMs` in order, and calls `check` after each one. */
  runUntil(endMs: number, check: () => void): void {
    for (;;) {
      const next = findEarliest(this.#queue)
      if (!next || next.atMs > endMs) break
      this.#queue.splice(this.#queue.indexOf(next), 1)
      this.nowMs = Math.max(this.nowMs, next.atMs)
      next.run()
      check()
    }
    this.nowMs = endMs
    check()
  }

  /** Applies a PUT or POST with the API server's optimistic concurrency. Returns null on a conflict. */
  write(current: LeaseRecord | null, holder: string): LeaseRecord | null {
    if ((current?.resourceVersion ?? '') !== (this.record?.resourceVersion ?? '')) return null
    const resourceVersion = String(++this.#version)
    this.record = { holder, durationMs: TIMING.leaseDurationMs, transitions: 0, acquireTime: '', resourceVersion }
    for (const replica of this.replicas) replica.deliverWatchEvent(this.record)
    return this.record
  }

  listLeaders(): string[] {
    return this.replicas.filter((replica) => replica.holdsLease()).map(({ name }) => name)
  }
}

class SimulatedReplica {
  readonly name: string
  readonly #simulation: ElectionSimulation
  readonly #roll: (sides: number) => number
  #state
  #wake = 0
  #pausedUntilMs = 0
  #dead = false

  constructor(simulation: ElectionSimulation, name: string, roll: (sides: number) => number) {
    this.#simulation = simulation
    this.name = name
    this.#roll = roll
    this.#state = createLeaderElectionState({ identity: name, pod: '' }, TIMING)
    this.#read()
  }

  holdsLease(): boolean {
    return !this.#dead && holdsLease(this.#state, this.#simulation.nowMs)
  }

  pause(ms: number): void {
    this.#pausedUntilMs = this.#simulation.nowMs + ms
  }

  kill(): void {
    this.#dead = true
  }

  stop(): void {
    this.#apply(() => ({ type: 'stop', atMs: this.#simulation.nowMs }))
  }

  /** Delivers a Lease change as a delayed watch event. Only followers watch. */
  deliverWatchEvent(record: LeaseRecord): void {
    const simulation = this.#simulation
    simulation.at(simulation.nowMs + 1 + this.#roll(30), () => {
      if (this.#state.role === 'follower') this.#apply(() => ({ type: 'observed', record, atMs: simulation.nowMs }))
    })
  }

  /**
   * Feeds an event to the state machine. Events during a pause are processed afterwards, so a response may be stale.
   */
  #apply(make: () => LeaderElectionEvent): void {
    const simulation = this.#simulation
    if (this.#dead) return
    if (simulation.nowMs < this.#pausedUntilMs) return simulation.at(this.#pausedUntilMs, () => this.#apply(make))
    const [state, actions] = stepLeaderElection(this.#state, make())
    this.#state = state
    for (const action of actions) this.#execute(action)
  }

  #execute(action: LeaderElectionAction): void {
    const simulation = this.#simulation
    if (action.type === 'read') this.#read()
    if (action.type === 'acquireOrRenew') this.#acquireOrRenew(action.current)
    if (action.type === 'release') simulation.at(simulation.nowMs + 5, () => simulation.write(action.record, ''))
    if (action.type !== 'wake' || action.atMs === Number.POSITIVE_INFINITY) return
    const wake = ++this.#wake
    simulation.at(Math.max(simulation.nowMs, action.atMs) + this.#roll(200), () => {
      if (wake === this.#wake) this.#apply(() => ({ type: 'timer', atMs: simulation.nowMs }))
    })
  }

  #read(): void {
    const simulation = this.#simulation
    simulation.at(simulation.nowMs + 1 + this.#roll(50), () => {
      const { record } = simulation
      this.#apply(() => ({ type: 'observed', record, atMs: simulation.nowMs }))
    })
  }

  /**
   * Simulates a write to the Lease. One request in six gets no response, and its write may or may not have been
   * applied.
   */
  #acquireOrRenew(current: LeaseRecord | null): void {
    const simulation = this.#simulation
    const sentMs = simulation.nowMs
    const outcome = simulation.isApiReliable ? SUCCESSFUL_ROLL : this.#roll(12)
    simulation.at(sentMs + 1 + this.#roll(outcome === 2 ? 2400 : 60), () => {
      const record = outcome === 0 ? null : simulation.write(current, this.name)
      if (outcome < 2) {
        return simulation.at(sentMs + 2500, () => this.#apply(() => ({ type: 'failed', atMs: simulation.nowMs })))
      }
      this.#apply(() =>
        record
          ? { type: 'written', record, sentMs, atMs: simulation.nowMs }
          : { type: 'writeConflict', atMs: simulation.nowMs },
      )
    })
  }
}

test('leader election never has two leaders and always recovers one, in 500 random histories of three replicas', () => {
  for (let seed = 1; seed <= 500; seed++) {
    const roll = createSeededRandomInt(seed)
    const simulation = new ElectionSimulation()
    const addReplica = () =>
      simulation.replicas.push(new SimulatedReplica(simulation, `m${simulation.replicas.length}`, roll))
    const check = () =>
      assert.ok(
        simulation.listLeaders().length <= 1,
        `seed ${seed}: ${simulation.listLeaders().join()} at ${simulation.nowMs} ms`,
      )
    for (let count = 0; count < 3; count++) addReplica()

    for (let times = 0; times < 12; times++) {
      simulation.runUntil(simulation.nowMs + roll(15_000), check)
      const replica = simulation.replicas[roll(simulation.replicas.length)]
      const disruption = roll(4)
      if (disruption === 0) replica?.pause(roll(25_000))
      else if (disruption === 1) {
        replica?.kill()
        addReplica()
      } else if (disruption === 2) {
        replica?.stop()
        addReplica()
      }
    }

    simulation.isApiReliable = true
    simulation.runUntil(simulation.nowMs + 60_000, check)
    const times = Array.from({ length: 40 }, () => {
      simulation.runUntil(simulation.nowMs + 500, check)
      return simulation.listLeaders().length
    })
    assert.ok(
      times.every((count) => count === 1),
      `seed ${seed}: no leader: ${times.join('')}`,
    )
  }
})

test('leader election with a Lease of 4 s fails over within 4.5 s of a crash and 0.5 s of a graceful stop', () => {
  for (let seed = 1; seed <= 100; seed++) {
    const roll = createSeededRandomInt(seed)
    const simulation = new ElectionSimulation()
    simulation.isApiReliable = true
    for (const name of ['a', 'b', 'c']) simulation.replicas.push(new SimulatedReplica(simulation, name, roll))
    const check = () => assert.ok(simulation.listLeaders().length <= 1)
    const runUntilLeader = () => {
      const sinceMs = simulation.nowMs
      while (simulation.listLeaders().length === 0 && simulation.nowMs < sinceMs + 60_000) {
        simulation.runUntil(simulation.nowMs + 10, check)
      }
      return simulation.nowMs - sinceMs
    }

    runUntilLeader()
    simulation.runUntil(simulation.nowMs + roll(20_000), check)
    const findLeader = () => simulation.replicas.find((replica) => replica.holdsLease())

    findLeader()?.kill()
    const afterKillMs = runUntilLeader()
    assert.ok(afterKillMs <= MAX_TAKEOVER_MS, `seed ${seed}: ${afterKillMs} ms after a kill`)

    simulation.runUntil(simulation.nowMs + 3000, check)
    findLeader()?.stop()
    const afterStopMs = runUntilLeader()
    assert.ok(afterStopMs <= 500, `seed ${seed}: ${afterStopMs} ms after a stop`)
  }
})
