// SPDX-License-Identifier: Apache-2.0
/** Follows the outages of the other nodes through their phases. */

import type { Clock, Timer } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import type { NodeProber, ProbedNode } from '../../../speaker/membership/node-prober.ts'
import type { SpeakerList } from '../../../speaker/membership/speaker-list.ts'
import { isUnreachable, type OutagePhase } from '../dead-pods.ts'

export type NodeOutageTrackerOptions = Readonly<{
  speakerList: Pick<
    SpeakerList,
    'onChange' | 'onBfdSessionExpired' | 'getBfdState' | 'mayBeCutOff' | 'isLastLossRemote'
  > &
    Readonly<{ listLivePeers(): readonly ProbedNode[] }>
  nodeProber: Pick<NodeProber, 'watch'>
  clock: Clock
  log: Log
  /** Called when `phases` has changed. */
  onChange(): void
  /** Called several times while a lost node stays silent, first after its probes have failed for 10 s. */
  onSweepDue(): void
}>

/** How long a node without heartbeats is probed. It may shut down well after its speaker. */
const WATCH_MS = 90_000
/** A node is lost after 9.5 s of failed probes, which take half a second each. A gap of 8 s and an ARP retry fit in. */
const LOST_AFTER_FAILURES = 19
/**
 * The first sweep follows one probe later, when the agent has the entries. kube-proxy may choose a dead Pod again, so
 * further sweeps follow. They become rarer, because each reads the whole conntrack table.
 */
const SWEEP_AFTER_FAILURES = new Set([20, 21, 22, 23, 24, 28, 36, 52, 84])
/** When a gap of all nodes ends, some answer before others. The others get this many probes to follow. */
const FAILURES_AFTER_DOUBT = 6
/** kube-proxy lets conntrack keep an idle connection for a day. */
const REMEMBER_MS = 86_400_000
/** The phases that end by themselves. TCP's backoff can delay a retransmission for as long as the gap has lasted. */
const PHASE_ENDS: Readonly<Partial<Record<OutagePhase, Readonly<{ afterMs: number; next?: OutagePhase }>>>> = {
  lost: { afterMs: REMEMBER_MS },
  recovering: { afterMs: 30_000, next: 'over' },
  over: { afterMs: REMEMBER_MS },
}

/**
 * Probes the kernel of each peer whose heartbeats stop, or that drops out of the memberlist. The heartbeats come first,
 * because the memberlist keeps a peer during the grace period.
 */
export class NodeOutageTracker {
  readonly #options: NodeOutageTrackerOptions
  readonly #phases = new Map<string, OutagePhase>()
  readonly #phaseTimers = new Map<string, Timer>()
  /** For each probed node, the function that stops the probes. */
  readonly #watches = new Map<string, () => void>()
  #livePeers = new Map<string, ProbedNode>()
  #isClosed = false

  constructor(options: NodeOutageTrackerOptions) {
    this.#options = options

    const { speakerList } = options
    speakerList.onChange(() => this.#updatePeers())
    speakerList.onBfdSessionExpired(() => {
      const unheard = speakerList.listLivePeers().filter(({ name }) => speakerList.getBfdState(name) === 'Down')
      for (const peer of unheard) this.#watch(peer)
    })
  }

  /** The phase of each node that has had an outage within the last day. */
  get phases(): ReadonlyMap<string, OutagePhase> {
    return this.#phases
  }

  close(): void {
    this.#isClosed = true
    for (const stopProbing of this.#watches.values()) stopProbing()
    for (const timer of this.#phaseTimers.values()) timer.cancel()
  }

  #updatePeers(): void {
    if (this.#isClosed) return

    const before = this.#livePeers
    this.#livePeers = new Map(this.#options.speakerList.listLivePeers().map((peer) => [peer.name, peer]))

    for (const peer of before.values()) {
      if (!this.#livePeers.has(peer.name)) this.#watch(peer)
    }
    for (const name of this.#livePeers.keys()) {
      if (!before.has(name)) this.#endOutage(name)
    }
  }

  #watch(peer: ProbedNode): void {
    const { nodeProber, clock, onSweepDue } = this.#options
    const { name } = peer
    if (this.#isClosed || this.#watches.has(name)) return

    const endMs = clock.monotonicMs() + WATCH_MS
    let failures = 0

    // Another name gives these probes a series of their own. They start early, so connection forwarding would otherwise
    // inherit their failures, and give up a peer sooner when this node was cut off.
    const stopProbing = nodeProber.watch({ ...peer, name: `Outage of ${name}` }, (state, isAnswered) => {
      // The prober still calls a node `running` after its first failure, so the count continues from 1.
      failures = state === 'running' ? 0 : Math.max(failures, 1) + 1
      if (this.#isInDoubt(name)) failures = Math.min(failures, LOST_AFTER_FAILURES - FAILURES_AFTER_DOUBT)

      this.#applyFailures(name, failures)
      if (SWEEP_AFTER_FAILURES.has(failures)) onSweepDue()

      const isBack = isAnswered && this.#livePeers.has(name)
      if (!isBack && clock.monotonicMs() < endMs) return

      // Kubernetes may never remove the Pods of a node that stays away, for example without an API server.
      if (this.#phases.get(name) === 'lost' && !isAnswered) this.#stopWatching(name)
      else this.#endOutage(name)
    })
    this.#watches.set(name, stopProbing)
  }

  #applyFailures(name: string, failures: number): void {
    // A lost node that answers again has probably rebooted, so its Pods are gone nevertheless.
    const phase = this.#phases.get(name)
    if (phase === 'lost') return

    if (failures >= LOST_AFTER_FAILURES) {
      this.#options.log.info(`node ${name} has not answered for 10 s; ending the flows that its Pods leave unanswered`)
      this.#setPhase(name, 'lost')
    } else if (failures > 0) {
      this.#setPhase(name, 'silent')
    } else if (phase === 'silent') {
      this.#setPhase(name, 'recovering')
    }
  }

  /** Returns whether the silence of a node may be a fault of the network, rather than of that node. */
  #isInDoubt(name: string): boolean {
    const { speakerList } = this.#options
    if (this.#livePeers.has(name) || speakerList.mayBeCutOff) return true
    if (this.#livePeers.size === 0 && !speakerList.isLastLossRemote) return true

    // This node must hear half of the cluster, of which it is a part itself.
    const unheard = [...this.#watches.keys()].filter((other) => isUnreachable(this.#phases.get(other)))
    const heardCount = 1 + this.#livePeers.size - unheard.filter((other) => this.#livePeers.has(other)).length
    return heardCount < unheard.length
  }

  #stopWatching(name: string): void {
    this.#watches.get(name)?.()
    this.#watches.delete(name)
  }

  #endOutage(name: string): void {
    this.#stopWatching(name)

    const phase = this.#phases.get(name)
    if (isUnreachable(phase)) this.#setPhase(name, phase === 'lost' ? 'over' : 'recovering')
  }

  #setPhase(name: string, phase: OutagePhase | undefined): void {
    const { clock, onChange } = this.#options
    if (phase === this.#phases.get(name)) return

    if (phase) this.#phases.set(name, phase)
    else this.#phases.delete(name)

    this.#phaseTimers.get(name)?.cancel()
    this.#phaseTimers.delete(name)
    const end = phase && PHASE_ENDS[phase]
    if (end) {
      const timer = clock.after(end.afterMs, () => this.#setPhase(name, end.next))
      this.#phaseTimers.set(name, timer)
    }
    onChange()
  }
}
