// SPDX-License-Identifier: Apache-2.0
/** One of several Pods of a program. All of them follow the objects, and the one that holds the Lease writes. */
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

/** Time limit for writes in progress at shutdown. A Lease that expires would delay the next leader for longer. */
const LANDING_MS = 5000

/** Logged when another replica leads. */
const ANOTHER = {
  controller: 'another controller leads; its log says why a Service has no address',
  fleet: 'another fleet controller leads',
}

export type ReplicaOptions = OpenApi &
  Readonly<{
    component: 'controller' | 'fleet'
    /** Name of the Lease. */
    lease: string
    flags: Pick<CommonFlags, 'pod-name' | 'kubeconfig'>
    /** The objects that `source` delivers. */
    wanted: readonly WatchedResource[]
    clock: Clock
    log: Log
  }>

/** What the program does when this replica begins to lead, and when another one leads. */
export type Duties = Readonly<{ onLead(): void; onFollow(): void }>

export class Replica {
  readonly source: LastingSource
  readonly sink: KubeSink
  readonly installation: Installation
  readonly #options: ReplicaOptions
  readonly #lease: LeaderElection
  readonly #stopping = new AbortController()
  #owner: Owner | null = null
  #isLeaving = false

  /** Sends nothing before `stand` and the start of the source. */
  constructor(options: ReplicaOptions) {
    const { component, lease, wanted, clock, log } = options
    this.#options = options
    const common = { ...options, versions: new Versions(), random: Math.random }
    this.#lease = new LeaderElection({ ...common, name: lease, bootMs })
    this.sink = openSink({ ...common, component, mayWrite: () => this.mayWrite(), owner: () => this.#owner })
    this.installation = new Installation({ ...options, signal: this.signal })
    this.source = new LastingSource(openSource({ ...common, wanted }), { installation: this.installation, clock, log })
  }

  /** Aborts when this replica begins to stop. */
  get signal(): AbortSignal {
    return this.#stopping.signal
  }

  /** Identity of the leader; '' if there is none. */
  get leader(): string {
    return this.#lease.holder
  }

  /** When the leader began to lead, as the Lease has it. */
  get leaderSince(): string {
    return this.#lease.acquireTime
  }

  /** Whether this replica surely leads now. */
  mayWrite(): boolean {
    return !this.#isLeaving && this.#lease.mayWrite()
  }

  /** Whether the Lease named this replica when it was last read, even if it is not sure enough to lead. */
  get isNamedHolder(): boolean {
    return this.#lease.isNamedHolder
  }

  /** Whether another replica is known to lead now. While the API server is away, none is. */
  follows(): boolean {
    return this.#lease.isHeldByAnother()
  }

  /**
   * Takes part in the election. Resolves when the leader is known, however long the API server is unavailable. Start the
   * source after that: its lists then include the previous leader's writes, and nothing is read twice.
   */
  async stand({ onLead, onFollow }: Duties): Promise<void> {
    const { flags, component, log } = this.#options
    // The host name of a Pod is its name, unless the Pod uses the host network.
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

  /** Ends what waits for the API server. Writes are still sent. */
  beginToStop(): void {
    this.#stopping.abort()
  }

  /** Sends nothing more, waits for the writes in progress, and releases the Lease. The API client stays open. */
  async leave(): Promise<void> {
    this.#isLeaving = true
    await within(this.#options.clock, LANDING_MS, this.sink.landed())
    await this.#lease.stop()
  }
}
