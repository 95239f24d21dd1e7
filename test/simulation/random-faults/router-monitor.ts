// SPDX-License-Identifier: Apache-2.0
/**
 * Checks the two invariants that hold while the faults last: no harm to bystanders, and failover on time. README.md
 * states them. The Layer 2 and the control-plane histories each supply their rules.
 */
import assert from 'node:assert/strict'
import type { Timer } from '../../../src/lib/clock.ts'
import type { ClientNetwork } from './client-network.ts'
import { type FaultKind, FaultLog, type FaultPeriod, isOutage } from './fault-log.ts'
import { type Machine, PERIODIC_REPAIR_MS } from './faulty-network.ts'
import type { HistoryContext } from './history.ts'

/** A change of the router's neighbor cache. */
export type Move<Node> = Readonly<{ ip: string; from: Node; to: Node }>

/** An address whose entry names a failed node, although another node could serve it. */
export type Failover<Node> = Readonly<{ ip: string; from: Node; limitMs: number }>

/** What the invariants mean for one kind of cluster. */
export type MonitorRules<Node extends Machine> = Readonly<{
  machines: readonly Node[]
  clients: ClientNetwork
  hasDelayedFailback: boolean
  /** Returns the current fault of a machine, or null if it has none. */
  findFault(node: Node): FaultKind | null
  /** Returns whether the network keeps a machine from a peer. `findFault` does not tell that during a pause. */
  hasNetworkFault(node: Node): boolean
  listPendingFailovers(): readonly Failover<Node>[]
  /** Returns whether `from` should have kept the address, provided that it has had no fault. */
  isHarmful(move: Move<Node>, faults: FaultLog): boolean
  /** Returns the exception that explains why no node takes over from a failed one, or null if none does. */
  findFailoverException(from: Node): string | null
  /** Returns whether two speakers cannot read each other's gossip. */
  haveDifferentKeys?(a: Node, b: Node): boolean
  /** Returns whether most of a speaker's roll call may have been lost at any time since `sinceMs`. */
  losesRollCall(node: Node, sinceMs: number): boolean
  /** Returns whether a machine's announcements reach the router, although it receives nothing. */
  isDeaf(node: Node): boolean
  countReachedSpeakers(node: Node): number
}>

/** A fault can still delay a failover for this long after its end. */
export const AFTERMATH_MS = 10_000
/** The time for a failover beside another fault. */
const LATE_FAILOVER_MS = 10_000
/** A node that receives nothing takes its BFD sessions down itself, which leaves the verdict to the memberlist. */
const DEAF_FAILOVER_MS = 10_000
/** A partition or a silent link can hide a failure from the successor, or its announcements from the router. */
const NETWORK_FAULTS: ReadonlySet<FaultKind> = new Set(['partitioned', 'clusterLinkDown', 'blackholed'])
/** After a partition has healed, its sides find each other within this time. */
const SPLIT_BRAIN_MS = 5000
/** The larger group may make its moves only when the partition has healed, within this time. */
const MERGE_MS = 1000
/** A node on a silent link probes its peers this long before it sends a round. */
const PROBE_BEFORE_ROUND_MS = 5
/** The owner of an address corrects the announcement of a node that cannot know better within this time. */
const DEFENCE_MS = 10
/** Two announcements within this time have crossed on the link. */
const CROSSING_MS = 1

/** Watches the router's neighbor cache. A violation is thrown from a timer, which ends the history. */
export class RouterMonitor<Node extends Machine> {
  readonly #rules: MonitorRules<Node>
  readonly #context: HistoryContext
  readonly #faults: FaultLog
  /** The deadline of each pending failover, by address and failed node. */
  readonly #deadlines = new Map<string, Timer>()
  /** The machines that have been the only one without an outage, among three or more. */
  readonly #loneSurvivors = new Set<Node>()
  /** When each machine was last seen with a network fault during a pause of its speaker. */
  readonly #partitionedInPauseMs = new Map<Node, number>()
  /** The pairs `A B` of which A reaches more speakers than B, or else the time until which it did. */
  readonly #largerUntilMs = new Map<string, number>()
  /** The node that each address has last left, and when. */
  readonly #lastMoves = new Map<string, Readonly<{ from: string; atMs: number }>>()

  constructor(rules: MonitorRules<Node>, context: HistoryContext) {
    this.#rules = rules
    this.#context = context
    this.#faults = new FaultLog(context.clock)

    rules.clients.onMove = ({ ip, from, to }) => {
      this.update()
      this.#checkBystander({ ip, from: this.#getMachine(from), to: this.#getMachine(to) })
      this.#lastMoves.set(ip, { from, atMs: context.clock.monotonicMs() })
    }
  }

  /** Call it after each change of a machine or of the network. */
  update(): void {
    this.#recordFaults()
    this.#recordGroupSizes()
    this.#updateDeadlines()
  }

  #recordFaults(): void {
    const { machines, findFault, hasNetworkFault } = this.#rules
    for (const machine of machines) {
      const fault = findFault(machine)
      this.#faults.record(machine, fault)
      if (fault === 'paused' && hasNetworkFault(machine)) {
        this.#partitionedInPauseMs.set(machine, this.#context.clock.monotonicMs())
      }
    }

    const failed = machines.filter((machine) => isOutage(findFault(machine)))
    const [survivor, ...others] = machines.filter((machine) => machine.state === 'running' && !failed.includes(machine))
    if (survivor && others.length === 0 && failed.length >= 2) this.#loneSurvivors.add(survivor)
  }

  #recordGroupSizes(): void {
    const { machines, countReachedSpeakers } = this.#rules
    const nowMs = this.#context.clock.monotonicMs()
    const sizes = machines.map((machine) => ({ name: machine.name, size: countReachedSpeakers(machine) }))

    for (const a of sizes) {
      for (const b of sizes) {
        const pair = `${a.name} ${b.name}`
        if (a.size > b.size) this.#largerUntilMs.set(pair, Infinity)
        else if (this.#largerUntilMs.get(pair) === Infinity) this.#largerUntilMs.set(pair, nowMs)
      }
    }
  }

  #updateDeadlines(): void {
    const failovers = this.#rules.listPendingFailovers()
    const pending = new Map(failovers.map((failover) => [`${failover.ip} ${failover.from.name}`, failover]))

    for (const [key, deadline] of this.#deadlines) {
      if (pending.has(key)) continue
      deadline.cancel()
      this.#deadlines.delete(key)
    }
    for (const [key, failover] of pending) {
      if (!this.#deadlines.has(key)) this.#deadlines.set(key, this.#startDeadline(failover))
    }
  }

  /** Failover on time. */
  #startDeadline({ ip, from, limitMs }: Failover<Node>): Timer {
    const { clock, recordException } = this.#context
    const failedMs = clock.monotonicMs()

    const checkDeadline = (): void => {
      const nowMs = clock.monotonicMs()
      const message = `the router still sends ${ip} to ${from.name}, which failed ${Math.round(nowMs - failedMs)} ms ago`
      const otherFaults = this.#listOtherFaults(from, failedMs)
      assert.ok(otherFaults.length > 0 || this.#rules.isDeaf(from), message)

      const exception = this.#findFailoverException(from, otherFaults)
      if (exception) {
        recordException(exception)
        return
      }

      // If the successor fails before it has taken over, the detection begins again.
      const outages = otherFaults.filter(({ machine, kind }) => machine !== from && isOutage(kind))
      const lastFailureMs = Math.max(failedMs, ...outages.map(({ beginMs }) => beginMs))
      const remainingMs = Math.round(lastFailureMs + LATE_FAILOVER_MS - nowMs)
      assert.ok(remainingMs > 0, message)

      recordException('late failover beside another fault')
      timer = clock.after(remainingMs, checkDeadline)
    }

    let timer = clock.after(this.#rules.isDeaf(from) ? DEAF_FAILOVER_MS : limitMs, checkDeadline)
    return { cancel: () => timer.cancel() }
  }

  /** Returns the faults that may have delayed the failover from a node that failed at `failedMs`. */
  #listOtherFaults(from: Node, failedMs: number): readonly FaultPeriod[] {
    // A card that hangs and then loses its carrier in a reset has only one fault.
    const isThisFault = ({ machine, kind, beginMs }: FaultPeriod) =>
      machine === from && (beginMs === failedMs || (beginMs > failedMs && kind === 'unplugged'))

    // All speakers know of an old drain or death. Its end is news to them, unless that end is this failure.
    const isSettled = ({ kind, beginMs, endMs }: FaultPeriod) =>
      (kind === 'drained' || kind === 'stopped') &&
      beginMs < failedMs - PERIODIC_REPAIR_MS &&
      (endMs === Infinity || endMs === failedMs)

    return this.#faults.listSince(failedMs - AFTERMATH_MS).filter((fault) => !isThisFault(fault) && !isSettled(fault))
  }

  /** Returns the exception that lifts the time limit of a failover, or null if none does. */
  #findFailoverException(from: Node, otherFaults: readonly FaultPeriod[]): string | null {
    if (otherFaults.some(({ kind }) => NETWORK_FAULTS.has(kind))) return 'failover beside a network fault'

    // BFD decides nothing about a paused speaker, or for one that has just resumed. That leaves it to the memberlist.
    const hasPause = otherFaults.some(({ kind }) => kind === 'paused')
    if (hasPause && this.#lacksConfirmations()) return 'unconfirmed suspicion'

    return this.#rules.findFailoverException(from)
  }

  /** From four members on, a suspicion lasts up to 24 s, unless two further members confirm it. */
  #lacksConfirmations(): boolean {
    const { machines, findFault } = this.#rules
    const failed = machines.filter((machine) => isOutage(findFault(machine)))
    const working = machines.filter((machine) => machine.state === 'running' && !failed.includes(machine))

    return working.length < 3 && working.length + failed.length >= 4
  }

  /** No harm to bystanders. */
  #checkBystander(move: Move<Node>): void {
    const { ip, from, to } = move
    const { clock, recordException } = this.#context

    const isBystander = this.#faults.listByMachine(from).length === 0
    if (!isBystander || !this.#rules.isHarmful(move, this.#faults)) return

    const message = `${to.name} has taken ${ip} from ${from.name}, which has had no fault`
    const lastMove = this.#lastMoves.get(ip)
    const hasCrossed = lastMove?.from === to.name && clock.monotonicMs() - lastMove.atMs <= CROSSING_MS
    const exception = this.#findException(move)
    if (exception) {
      recordException(exception)
    } else if (this.#rules.isDeaf(to) || hasCrossed) {
      clock.after(DEFENCE_MS, () => assert.ok(this.#rules.clients.lookUp(ip) !== to.name, message))
    } else {
      clock.after(0, () => assert.fail(message))
    }
  }

  #findException({ from, to }: Move<Node>): string | null {
    const nowMs = this.#context.clock.monotonicMs()
    const findFault = (wanted: FaultKind, sinceMs: number) =>
      this.#faults.listByMachine(to).find(({ kind, endMs }) => kind === wanted && endMs > sinceMs)

    // A paused speaker finds no peer, so the time after a partition stands still during its pause.
    const pause = findFault('paused', nowMs - SPLIT_BRAIN_MS)
    const isPartitioned = findFault('partitioned', (pause?.beginMs ?? nowMs) - SPLIT_BRAIN_MS) !== undefined
    const wasPartitionedInPause = pause && (this.#partitionedInPauseMs.get(to) ?? -Infinity) >= pause.beginMs
    const isApart = isPartitioned || wasPartitionedInPause
    const lacksRollCall = this.#rules.losesRollCall(to, (pause?.beginMs ?? nowMs) - SPLIT_BRAIN_MS)
    if ((isApart && lacksRollCall) || this.#rules.haveDifferentKeys?.(from, to)) return 'split brain'

    const wasLarger = nowMs - (this.#largerUntilMs.get(`${to.name} ${from.name}`) ?? -Infinity) < MERGE_MS
    if (isApart && wasLarger) return 'larger group'

    // The last survivor must announce although nobody answers it. A link that returns after the probe looks the same.
    const lastFault = this.#faults.listByMachine(to).findLast(({ kind }) => isOutage(kind))
    const hasBlackholeJustEnded = lastFault?.kind === 'blackholed' && nowMs - lastFault.endMs <= PROBE_BEFORE_ROUND_MS
    if (hasBlackholeJustEnded) return 'return during a probe'

    // A node that loses several peers at once cannot tell their failure from a partition, so it holds itself down.
    return this.#rules.hasDelayedFailback && this.#loneSurvivors.has(from) ? 'hold-down of a lone survivor' : null
  }

  #getMachine(name: string): Node {
    const machine = this.#rules.machines.find((candidate) => candidate.name === name)
    assert.ok(machine)
    return machine
  }
}
