// SPDX-License-Identifier: Apache-2.0
/**
 * Wires leader election, informers and the status writer for one replica of the controller or fleet controller. All
 * replicas watch the objects, and only the holder of the Lease writes.
 */
import { hostname } from 'node:os'
import type { CommonFlags } from '../flags/daemon-flags.ts'
import { createInformerSet, type WatchedResource } from '../kube/informer-set.ts'
import { LeaderElection, type LeaderGap } from '../kube/leader-election.ts'
import type { LeaderElectionTiming } from '../kube/leader-election-fsm.ts'
import { ResourceVersionTracker } from '../kube/resource-versions.ts'
import { createStatusWriter, type KubeStatusWriter, type OwnerReference } from '../kube/status-writer.ts'
import { awaitWithTimeout, type Clock, getTimeSinceBootMs } from '../lib/clock.ts'
import type { Log } from '../lib/log.ts'
import { ConfigDeletionGuard } from './config-deletion-guard.ts'
import { CrdPresenceChecker } from './crd-presence.ts'
import type { DaemonKubeClient } from './kube-client.ts'
import { RetryErrorLogger } from './retry-error-logger.ts'
import { buildElectionCandidate, fetchOwnPodOwnerReference, getLeaderPodName } from './self-pod.ts'

/**
 * Time in milliseconds for which a replica waits for in-flight writes at shutdown before it releases the Lease. The
 * wait delays the next leader, but less than letting the Lease expire would.
 */
const IN_FLIGHT_WRITES_TIMEOUT_MS = 5000

/** Messages that are logged when another replica is the leader. */
const FOLLOWER_MESSAGES = {
  controller: 'another controller is the leader; see its log for allocation failures',
  fleet: 'another fleet controller is the leader',
}

export type LeaderElectedReplicaOptions = DaemonKubeClient &
  Readonly<{
    component: 'controller' | 'fleet'
    /** The name of the leader election Lease. */
    lease: string
    timing: LeaderElectionTiming
    flags: Pick<CommonFlags, 'pod-name' | 'kubeconfig'>
    /** The resources that `source` watches. */
    resources: readonly WatchedResource[]
    clock: Clock
    log: Log
  }>

/** Callbacks that run when this replica becomes the leader and when another replica is the leader. */
export type LeadershipCallbacks = Readonly<{ onStartedLeading(): void; onStoppedLeading(): void }>

/**
 * One replica of a leader-elected daemon. It watches the Kubernetes objects at all times, and writes only while it is
 * the leader.
 */
export class LeaderElectedReplica {
  readonly source: ConfigDeletionGuard
  readonly sink: KubeStatusWriter
  readonly crdPresence: CrdPresenceChecker
  readonly #options: LeaderElectedReplicaOptions
  readonly #election: LeaderElection
  readonly #stopping = new AbortController()
  #owner: OwnerReference | null = null
  #isResigning = false

  /** Creates the replica. No request is sent until `joinElection` is called and the source is started. */
  constructor(options: LeaderElectedReplicaOptions) {
    const { component, lease, resources, clock, log } = options
    this.#options = options
    const common = { ...options, versions: new ResourceVersionTracker(), random: Math.random }
    this.#election = new LeaderElection({ ...common, name: lease, bootMs: getTimeSinceBootMs })

    this.sink = createStatusWriter({
      ...common,
      component,
      mayWrite: () => this.mayWrite(),
      getOwner: () => this.#owner,
    })

    this.crdPresence = new CrdPresenceChecker({ ...options, signal: this.signal })
    this.source = new ConfigDeletionGuard(createInformerSet({ ...common, resources }), {
      crdPresence: this.crdPresence,
      clock,
      log,
    })
  }

  /** A signal that aborts when this replica begins to shut down. */
  get signal(): AbortSignal {
    return this.#stopping.signal
  }

  /** The identity of the current leader; '' if there is none. */
  get leader(): string {
    return this.#election.holder
  }

  /** The time at which the current leader acquired the Lease (spec.acquireTime). */
  get leaderSince(): string {
    return this.#election.acquireTime
  }

  /** The time without a leader before this replica's latest term. */
  get leaderGap(): LeaderGap | undefined {
    return this.#election.gap
  }

  /** Returns whether this replica is the leader, within its renew deadline, and has not begun to resign. */
  mayWrite(): boolean {
    return !this.#isResigning && this.#election.mayWrite()
  }

  /** Returns whether another replica is known to be the leader. Returns false while the API server is unavailable. */
  isFollower(): boolean {
    return this.#election.isHeldByAnother()
  }

  /**
   * Joins the leader election. Resolves when the leader is known, however long the API server is unavailable. Start the
   * source afterwards, so that its initial lists include the previous leader's writes and nothing is read twice.
   */
  async joinElection({ onStartedLeading, onStoppedLeading }: LeadershipCallbacks): Promise<void> {
    const { flags, component, log } = this.#options

    // The hostname of a Pod is its name, unless the Pod uses the host network. With --kubeconfig, the daemon is not
    // assumed to run in a Pod, so the name stays unknown ('').
    const defaultPodName = flags.kubeconfig === '' ? hostname() : ''
    const podName = flags['pod-name'] || defaultPodName
    this.#owner = await fetchOwnPodOwnerReference({ ...this.#options, podName }, this.signal)
    if (this.signal.aborted) return

    const errorLogger = new RetryErrorLogger(log, 'the Lease could not be read or written')
    await this.#election.start(buildElectionCandidate(podName, this.#owner), {
      onStartedLeading: () => {
        errorLogger.reset()
        onStartedLeading()
      },
      onStoppedLeading: () => {
        onStoppedLeading()
        log.info('following', { leader: getLeaderPodName(this.leader) })
      },
      onNewLeader: (identity) => log.info(FOLLOWER_MESSAGES[component], { leader: getLeaderPodName(identity) }),
      onError: (error) => errorLogger.report(error),
    })
  }

  /** Aborts the operations that are waiting for the API server. Writes are still sent. */
  beginShutdown(): void {
    this.#stopping.abort()
  }

  /** Stops sending writes, waits for the in-flight writes, and releases the Lease. The API client stays open. */
  async resign(): Promise<void> {
    this.#isResigning = true
    const { clock } = this.#options
    await this.#election.stop(awaitWithTimeout(clock, IN_FLIGHT_WRITES_TIMEOUT_MS, this.sink.waitForInFlightWrites()))
  }
}
