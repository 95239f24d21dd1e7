// SPDX-License-Identifier: Apache-2.0
/**
 * Wires leader election, informers and the status writer for one replica of the controller or fleet controller. All
 * replicas watch the objects, and only the holder of the Lease writes.
 */
import { hostname } from 'node:os'
import { LeaderElection } from '../../kube/lease.ts'
import { type KubeSink, type Owner, openSink } from '../../kube/sink.ts'
import { openSource, type WatchedResource } from '../../kube/source.ts'
import { Versions } from '../../kube/versions.ts'
import { bootMs, type Clock, within } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { CommonFlags } from '../flags/daemon-flags.ts'
import { FaultLog } from './fault-log.ts'
import { Installation } from './installation.ts'
import { LastingSource } from './lasting-source.ts'
import type { OpenApi } from './open-api.ts'
import { candidateOf, findOwnPod, podOf } from './own-pod.ts'

/**
 * Timeout in milliseconds for in-flight writes at shutdown. Letting the Lease expire instead would delay the next
 * leader even longer.
 */
const LANDING_MS = 5000

/** Messages that are logged when another replica is the leader. */
const ANOTHER = {
  controller: 'another controller leads; its log says why a Service has no address',
  fleet: 'another fleet controller leads',
}

export type ReplicaOptions = OpenApi &
  Readonly<{
    component: 'controller' | 'fleet'
    /** The name of the leader election Lease. */
    lease: string
    flags: Pick<CommonFlags, 'pod-name' | 'kubeconfig'>
    /** The resources that `source` watches. */
    wanted: readonly WatchedResource[]
    clock: Clock
    log: Log
  }>

/** Callbacks that run when this replica becomes the leader and when another replica is the leader. */
export type Duties = Readonly<{ onLead(): void; onFollow(): void }>

/**
 * One replica of a leader-elected daemon, with its object source and a sink that writes only while the replica is the
 * leader.
 */
export class Replica {
  readonly source: LastingSource
  readonly sink: KubeSink
  readonly installation: Installation
  readonly #options: ReplicaOptions
  readonly #lease: LeaderElection
  readonly #stopping = new AbortController()
  #owner: Owner | null = null
  #isLeaving = false

  /** Creates the replica. No request is sent until `joinElection` is called and the source is started. */
  constructor(options: ReplicaOptions) {
    const { component, lease, wanted, clock, log } = options
    this.#options = options
    const common = { ...options, versions: new Versions(), random: Math.random }
    this.#lease = new LeaderElection({ ...common, name: lease, bootMs })
    this.sink = openSink({ ...common, component, mayWrite: () => this.mayWrite(), owner: () => this.#owner })
    this.installation = new Installation({ ...options, signal: this.signal })
    this.source = new LastingSource(openSource({ ...common, wanted }), { installation: this.installation, clock, log })
  }

  /** A signal that aborts when this replica begins to shut down. */
  get signal(): AbortSignal {
    return this.#stopping.signal
  }

  /** The identity of the current leader; '' if there is none. */
  get leader(): string {
    return this.#lease.holder
  }

  /** The time at which the current leader acquired the Lease (spec.acquireTime). */
  get leaderSince(): string {
    return this.#lease.acquireTime
  }

  /** Returns whether this replica is the leader, within its renew deadline, and has not begun to resign. */
  mayWrite(): boolean {
    return !this.#isLeaving && this.#lease.mayWrite()
  }

  /**
   * Whether the Lease named this replica as its holder when it was last read, even if the renew deadline has passed.
   */
  get isNamedHolder(): boolean {
    return this.#lease.isNamedHolder
  }

  /** Returns whether another replica is known to be the leader. Returns false while the API server is unavailable. */
  follows(): boolean {
    return this.#lease.isHeldByAnother()
  }

  /**
   * Joins the leader election. Resolves when the leader is known, however long the API server is unavailable. Start the
   * source afterwards, so that its initial lists include the previous leader's writes and nothing is read twice.
   */
  async stand({ onLead, onFollow }: Duties): Promise<void> {
    const { flags, component, log } = this.#options
    // The hostname of a Pod is its name, unless the Pod uses the host network.
    const podName = flags['pod-name'] || (flags.kubeconfig === '' ? hostname() : '')
    this.#owner = await findOwnPod({ ...this.#options, podName }, this.signal)
    if (this.signal.aborted) return
    const faults = new FaultLog(log, 'the Lease could not be read or written')
    await this.#lease.start(candidateOf(podName, this.#owner), {
      onLead: () => {
        faults.solved()
        onLead()
      },
      onFollow: () => {
        onFollow()
        log.info('following', { leader: podOf(this.leader) })
      },
      onHolder: (identity) => log.info(ANOTHER[component], { leader: podOf(identity) }),
      onFault: (fault) => faults.say(fault),
    })
  }

  /** Aborts the operations that are waiting for the API server. Writes are still sent. */
  beginToStop(): void {
    this.#stopping.abort()
  }

  /** Stops sending writes, waits for the in-flight writes, and releases the Lease. The API client stays open. */
  async leave(): Promise<void> {
    this.#isLeaving = true
    await within(this.#options.clock, LANDING_MS, this.sink.landed())
    await this.#lease.stop()
  }
}
