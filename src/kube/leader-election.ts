// SPDX-License-Identifier: Apache-2.0
/**
 * Leader election with a coordination.k8s.io Lease. This file executes the actions of the state machine in
 * leader-election-fsm.ts. The leader renews the Lease; followers watch it, so they notice a release without polling.
 *
 * A Lease provides no fencing: a request that was in flight when leadership was lost may still succeed. This is
 * harmless, because `mayWrite` is checked immediately before each request and each write carries the resourceVersion it
 * is based on (see status-writer.ts).
 */

import type { V1Lease } from '@kubernetes/client-node'
import { runInBackground } from '../lib/background-task.ts'
import type { Clock, Timer } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import type { Json } from '../lib/kube-json.ts'
import { formatApiMicroTime } from '../lib/time-format.ts'
import { hasKubeErrorCode, ignoreNotFound, type KubeApi, KubeError } from './api.ts'
import { buildResourcePath, LEASES } from './api-resources.ts'
import { JsonLineScanner } from './json-stream.ts'
import {
  createLeaderElectionState,
  FOLLOWER_RETRY_MS,
  holdsLease,
  type LeaderElectionAction,
  type LeaderElectionEvent,
  type LeaderElectionState,
  type LeaderElectionTiming,
  type LeaseCandidate,
  type LeaseRecord,
  stepLeaderElection,
} from './leader-election-fsm.ts'
import { createObject, getRequiredObject, updateObject } from './objects.ts'
import { parseWatchEvent } from './watch.ts'

/**
 * Maximum random delay added to timers, so that replicas do not attempt to acquire the Lease simultaneously. The delay
 * is also limited to a fifth of the retry period.
 */
const MAX_JITTER_MS = 200
/** Duration of a released Lease, as in client-go. The API server rejects 0. */
const RELEASED_LEASE_DURATION_MS = 1000
/** Server-side timeout of the Lease watch. The client-side idle timeout below is 30 s longer. */
const WATCH_TIMEOUT_SECONDS = 300
const WATCH_IDLE_TIMEOUT_MS = (WATCH_TIMEOUT_SECONDS + 30) * 1000
/** Gaps with a shorter term between them count as one, because leaders often lose the Lease while an API server starts. */
const MIN_STABLE_TERM_MS = 60_000

type Lease = Json<V1Lease>

/** A time without a leader, in milliseconds since the epoch: from the Lease's last renewal until its acquisition. */
export type LeaderGap = Readonly<{ fromMs: number; toMs: number }>

export type LeaderElectionOptions = Readonly<{
  api: KubeApi
  namespace: string
  name: string
  timing: LeaderElectionTiming
  clock: Clock
  /** Returns milliseconds on a clock that keeps running while the machine is suspended. */
  bootMs(): number
  /** Returns a random number in [0, 1), used for jitter. */
  random(): number
}>

export type LeaderCallbacks = Readonly<{
  onStartedLeading(): void
  /**
   * Called when leadership is lost: no later than when `mayWrite` becomes false, or as soon as a paused process
   * resumes.
   */
  onStoppedLeading(): void
  /** Called when another replica is observed to hold the Lease: at startup and whenever the holder changes. */
  onNewLeader?(identity: string): void
  /** Called for an error that will be retried. */
  onError(error: Error): void
}>

/** Elects one leader among the replicas by acquiring and renewing a Kubernetes Lease. */
export class LeaderElection {
  readonly #options: LeaderElectionOptions
  #state: LeaderElectionState
  #listener: LeaderCallbacks | null = null
  #timer: Timer | null = null
  #releasing = false
  #gap: LeaderGap | undefined
  /** Must resolve before the Lease is released. */
  #writesFinished: Promise<void> | undefined
  /** The holder last reported to the listener. */
  #reportedHolder = ''
  readonly #leaderKnown = Promise.withResolvers<void>()
  readonly #stopped = Promise.withResolvers<void>()
  /** Aborts the Lease watch, which neither a leader nor a stopped replica needs. */
  #watching = new AbortController()
  /** Wakes the watch loop. It is called when this replica steps down or stops. */
  #wakeWatchLoop: () => void = () => {}

  /** Creates the elector. It sends no requests until `start` is called. */
  constructor(options: LeaderElectionOptions) {
    this.#options = options
    this.#state = createLeaderElectionState({ identity: '', pod: '' }, options.timing)
  }

  /**
   * Starts campaigning for the Lease. Resolves when the leader is known, and waits indefinitely while the API server is
   * unavailable.
   */
  async start(self: LeaseCandidate, listener: LeaderCallbacks): Promise<void> {
    if (this.#state.role === 'stopped') return

    this.#listener = listener
    this.#state = createLeaderElectionState(self, this.#options.timing)

    runInBackground('watch of the Lease', this.#runWatchLoop())
    await this.#leaderKnown.promise
  }

  /** Reports whether this replica holds the Lease and is within its renew deadline. */
  mayWrite(): boolean {
    return holdsLease(this.#state, this.#options.bootMs())
  }

  /**
   * Reports whether another replica is known to hold an unexpired Lease. While the API server is unavailable, no
   * renewal is observed, so the result eventually becomes false.
   */
  isHeldByAnother(): boolean {
    return this.#isFollowing && this.#options.bootMs() < this.#state.heldUntilMs
  }

  /** The last observed holderIdentity of the Lease, or '' if there is none. */
  get holder(): string {
    return this.#state.record?.holder ?? ''
  }

  /** The acquireTime of the Lease, which is when the holder became leader, or '' if it is unknown. */
  get acquireTime(): string {
    return this.#state.record?.acquireTime ?? ''
  }

  /** The time without a leader before this replica's latest term. It is undefined if this replica created the Lease. */
  get gap(): LeaderGap | undefined {
    return this.#gap
  }

  /**
   * Stops renewing the Lease at once. If this replica holds the Lease, the Lease is released when `writesFinished` has
   * resolved. A leader must not start further writes.
   */
  async stop(writesFinished?: Promise<void>): Promise<void> {
    this.#writesFinished = writesFinished
    this.#apply({ type: 'stop', atMs: this.#options.bootMs() })
    await Promise.all([this.#stopped.promise, writesFinished])
  }

  /** Feeds an event to the state machine and executes the resulting actions. */
  #apply(event: LeaderElectionEvent): void {
    const [state, actions] = stepLeaderElection(this.#state, event)
    this.#state = state
    for (const action of actions) this.#execute(action)

    this.#reportHolder()

    // `start` returns once this replica leads, has stopped, or has seen the Lease and is not trying to acquire it.
    const { role, record, writing } = state
    const isHolderKnown = Boolean(record) && !writing
    if (role !== 'follower' || isHolderKnown) this.#leaderKnown.resolve()
  }

  #reportHolder(): void {
    const { record, self } = this.#state
    if (!record || record.holder === this.#reportedHolder) return // An unknown holder has probably not changed.

    this.#reportedHolder = record.holder
    if (this.#reportedHolder !== '' && this.#reportedHolder !== self.identity) {
      this.#listener?.onNewLeader?.(this.#reportedHolder)
    }
  }

  #execute(action: LeaderElectionAction): void {
    switch (action.type) {
      case 'read':
        runInBackground('reading the Lease', this.#read())
        break
      case 'acquireOrRenew':
        runInBackground('acquiring or renewing the Lease', this.#acquireOrRenew(action.current))
        break
      case 'release':
        runInBackground('releasing the Lease', this.#release(action.record))
        break
      case 'lead':
        this.#watching.abort()
        this.#listener?.onStartedLeading()
        break
      case 'follow':
        this.#wakeWatchLoop()
        this.#listener?.onStoppedLeading()
        break
      case 'wake':
        this.#setTimer(action.atMs)
        break
      case 'stopped':
        this.#timer?.cancel()
        this.#watching.abort()
        this.#wakeWatchLoop()
        // If the Lease is being released, #release resolves the promise when it has finished.
        if (!this.#releasing) this.#stopped.resolve()
    }
  }

  #setTimer(atMs: number): void {
    this.#timer?.cancel()
    this.#timer = null
    if (atMs === Number.POSITIVE_INFINITY) return

    const { clock, bootMs, random, timing } = this.#options
    const jitterMs = random() * Math.min(MAX_JITTER_MS, timing.retryPeriodMs / 5)
    const delayMs = atMs - bootMs()
    this.#timer = clock.after(delayMs > 0 ? delayMs + jitterMs : 0, () => {
      this.#apply({ type: 'timer', atMs: bootMs() })
    })
  }

  /**
   * Reads the Lease and feeds the result to the state machine. Returns null if it does not exist, and undefined if the
   * request failed.
   */
  async #read(): Promise<LeaseRecord | null | undefined> {
    const { api, name, bootMs } = this.#options
    try {
      const response = getRequiredObject(api, LEASES, { ...this.#requestOptions, name })
      const record = await ignoreNotFound(response.then(parseLeaseRecord))
      this.#apply({ type: 'observed', record, atMs: bootMs() })
      return record
    } catch (thrown) {
      this.#handleError(thrown)
      this.#apply({ type: 'readFailed', atMs: bootMs() })
      return undefined
    }
  }

  /**
   * Writes this replica into the Lease as its holder, and feeds the outcome to the state machine. `current` is the last
   * observed Lease, or null if the Lease does not exist.
   */
  async #acquireOrRenew(current: LeaseRecord | null): Promise<void> {
    const { bootMs, timing } = this.#options
    const { identity } = this.#state.self
    const sentMs = bootMs()

    // leaseTransitions counts the changes of holder. It starts at 0 in a new Lease.
    const isRenewal = current?.holder === identity
    const addedTransitions = isRenewal ? 0 : 1
    const transitions = current ? Math.min(current.transitions + addedTransitions, MAX_LEASE_TRANSITIONS) : 0

    try {
      // acquireTime tells when the current term as leader began, so only a renewal by the acting leader keeps it.
      const keepsAcquireTime = isRenewal && this.#state.role === 'leader' && Boolean(current.acquireTime)
      const acquireTime = keepsAcquireTime ? current.acquireTime : formatApiMicroTime(this.#options.clock.wallMs())
      if (!keepsAcquireTime) this.#recordGap(Date.parse(current?.renewTime ?? ''))

      const response = await this.#write(current, {
        holder: identity,
        durationMs: timing.leaseDurationMs,
        transitions,
        acquireTime,
      })
      this.#apply({ type: 'written', record: parseLeaseRecord(response), sentMs, atMs: bootMs() })
    } catch (thrown) {
      // Another client has updated, created or deleted the Lease in the meantime.
      if (hasKubeErrorCode(thrown, 'conflict', 'alreadyExists', 'notFound')) {
        this.#apply({ type: 'writeConflict', atMs: bootMs() })
        return
      }

      this.#handleError(thrown)
      const retryAfterMs = thrown instanceof KubeError ? (thrown.kind.retryAfterMs ?? 0) : 0
      this.#apply({ type: 'failed', atMs: bootMs(), retryAfterMs })
    }
  }

  #recordGap(renewedMs: number): void {
    if (Number.isNaN(renewedMs)) return

    const previous = this.#gap
    const fromMs = previous && renewedMs - previous.toMs < MIN_STABLE_TERM_MS ? previous.fromMs : renewedMs
    this.#gap = { fromMs, toMs: this.#options.clock.wallMs() }
  }

  async #release(record: LeaseRecord): Promise<void> {
    this.#releasing = true
    await this.#writesFinished
    try {
      await this.#write(record, { ...record, holder: '', durationMs: RELEASED_LEASE_DURATION_MS })
    } catch (thrown) {
      this.#handleError(thrown) // The other replicas then wait for the Lease to expire.
    }

    this.#stopped.resolve()
  }

  /** Replaces the `current` Lease with `record`, unless it has changed. Creates the Lease if `current` is null. */
  #write(current: LeaseRecord | null, record: Omit<LeaseRecord, 'resourceVersion'>): Promise<Lease> {
    const { api, name, namespace } = this.#options
    const resourceVersion = current ? { resourceVersion: current.resourceVersion } : {}
    const object = {
      metadata: { name, namespace, ...resourceVersion },
      spec: {
        holderIdentity: record.holder,
        leaseDurationSeconds: Math.ceil(record.durationMs / 1000),
        leaseTransitions: record.transitions,
        acquireTime: record.acquireTime,
        renewTime: formatApiMicroTime(this.#options.clock.wallMs()),
      },
    }

    return current
      ? updateObject(api, LEASES, { ...this.#requestOptions, name, object })
      : createObject(api, LEASES, { ...this.#requestOptions, object })
  }

  /** Reads and watches the Lease whenever this replica is a follower, until it stops. */
  async #runWatchLoop(): Promise<void> {
    const { clock, random } = this.#options
    while (this.#state.role !== 'stopped') {
      if (this.#state.role === 'leader') {
        // A leader needs no watch. Wait until this replica steps down or stops.
        await new Promise<void>((resolve) => {
          this.#wakeWatchLoop = resolve
        })
        continue
      }

      try {
        const record = await this.#read()
        const hasReadFailed = record === undefined
        if (!hasReadFailed && this.#isFollowing) await this.#watch(record)
      } catch (thrown) {
        this.#handleError(thrown)
      }

      if (!this.#isFollowing) continue

      // Pause for 50 to 100 % of FOLLOWER_RETRY_MS before the next read. Stopping ends the pause early.
      const pauseMs = (FOLLOWER_RETRY_MS / 2) * (1 + random())
      await new Promise<void>((resolve) => {
        this.#wakeWatchLoop = resolve
        clock.after(pauseMs, resolve)
      })
    }
  }

  /**
   * Runs one watch of the Lease, until the API server closes it, sends an error or this replica is no longer a
   * follower. The watch starts at the version of `lastRead`, which is null if the Lease did not exist.
   */
  async #watch(lastRead: LeaseRecord | null): Promise<void> {
    const { api, name, namespace, bootMs } = this.#options
    const query = {
      watch: 'true',
      fieldSelector: `metadata.name=${name}`,
      timeoutSeconds: String(WATCH_TIMEOUT_SECONDS),
      ...(lastRead ? { resourceVersion: lastRead.resourceVersion } : {}),
    }

    const lines = new JsonLineScanner()
    const path = buildResourcePath(LEASES, { namespace })
    this.#watching = new AbortController()
    const { signal } = this.#watching

    for await (const chunk of api.stream({ method: 'GET', path, query, timeoutMs: WATCH_IDLE_TIMEOUT_MS, signal })) {
      for (const line of lines.feed(chunk)) {
        const { type, object } = parseWatchEvent(line)
        if (type === 'ERROR') return

        const seen = type === 'DELETED' ? null : parseLeaseRecord(object ?? {})
        this.#apply({ type: 'observed', record: seen, atMs: bootMs() })
      }
    }
  }

  get #isFollowing(): boolean {
    return this.#state.role === 'follower'
  }

  get #requestOptions() {
    const { namespace, timing } = this.#options
    // Two consecutive renewals must fit into the renew deadline, so a slower response would be of no use.
    return { namespace, timeoutMs: timing.renewDeadlineMs / 2 }
  }

  #handleError(thrown: unknown): void {
    if (!(thrown instanceof OperationalError)) throw thrown
    if (hasKubeErrorCode(thrown, 'aborted')) return

    // A retry is unlikely to resolve these errors, so `start` stops waiting for a leader.
    if (hasKubeErrorCode(thrown, 'unauthorized', 'forbidden', 'notFound', 'invalid')) this.#leaderKnown.resolve()
    this.#listener?.onError(thrown)
  }
}

/**
 * Maximum value of leaseTransitions (int32). If it was edited to this value, an increment would be rejected and no
 * replica could take over.
 */
const MAX_LEASE_TRANSITIONS = 2 ** 31 - 1
/** Duration of a Lease from which leaseDurationSeconds was removed. */
const FALLBACK_LEASE_DURATION_MS = 15_000

/** Parses a Lease object. It may have been edited by hand, so any field may be missing. */
function parseLeaseRecord(lease: Lease | null): LeaseRecord {
  const seconds = lease?.spec?.leaseDurationSeconds ?? 0
  return {
    holder: lease?.spec?.holderIdentity ?? '',
    durationMs: seconds > 0 ? seconds * 1000 : FALLBACK_LEASE_DURATION_MS,
    transitions: lease?.spec?.leaseTransitions ?? 0,
    acquireTime: lease?.spec?.acquireTime ?? '',
    renewTime: lease?.spec?.renewTime ?? '',
    resourceVersion: lease?.metadata?.resourceVersion ?? '',
  }
}
