// SPDX-License-Identifier: Apache-2.0
/**
 * Leader election as a pure state machine: maps the known state of the Lease and an event to the next state and
 * actions.
 *
 * All times come from one clock that keeps running while the machine is suspended (CLOCK_BOOTTIME). The timestamps in
 * the Lease come from other machines, are informational and are never compared with it.
 *
 * - A follower waits one lease duration from the moment it observes a change or renewal, then acquires the Lease. It
 *   acquires the Lease immediately if an earlier process of the same Pod holds it, because that process has exited.
 * - The leader renews once per retry period. It holds the Lease until the renew deadline has passed since *sending* the
 *   last acknowledged renewal, which is before any other replica's wait can end.
 */
import { compareResourceVersions } from '../lib/kube-object.ts'

/** Delay before a failed Lease renewal is retried. */
const RENEW_RETRY_MS = 200
/** Delay before a follower repeats a failed read of the Lease. Otherwise it watches the Lease and does not poll. */
export const FOLLOWER_RETRY_MS = 2000
/** Upper limit for a lease duration set by another holder, and for the API server's Retry-After. */
const MAX_DURATION_MS = 60_000

/** The durations of client-go's LeaderElectionConfig. Each must be longer than the next. */
export type LeaderElectionTiming = Readonly<{
  /** Time that followers wait after a renewal before they acquire the Lease. It is at most MAX_DURATION_MS. */
  leaseDurationMs: number
  /**
   * Time for which the leader relies on a renewal. The rest of the lease duration is a margin for in-flight requests.
   */
  renewDeadlineMs: number
  /** Interval between the leader's renewals. */
  retryPeriodMs: number
}>

export type LeaseRecord = Readonly<{
  /** The holderIdentity of the Lease, or '' if it was released. */
  holder: string
  durationMs: number
  transitions: number
  /** Time of acquisition in RFC 3339 format. It is informational only. */
  acquireTime: string
  /** Time of the last renewal, likewise. */
  renewTime?: string
  resourceVersion: string
}>

/** Identity of this replica in leader election. */
export type LeaseCandidate = Readonly<{
  /** The holderIdentity to write. It is unique per process, even within one Pod. */
  identity: string
  /** Identity prefix shared by all processes of this Pod and by no others, or '' if the Pod is unknown. */
  pod: string
}>

export type LeaderElectionState = Readonly<{
  self: LeaseCandidate
  timing: LeaderElectionTiming
  role: 'follower' | 'leader' | 'stopped'
  /** The last observed Lease: null if it does not exist, undefined if it is unknown or stale. */
  record: LeaseRecord | null | undefined
  /** Time of the next write: a renewal, or an attempt to acquire an expired Lease. */
  attemptAtMs: number
  /** Time until which the leader is guaranteed to hold the Lease. */
  renewDeadlineMs: number
  /** Time until which another replica holds the Lease, based on its last observed renewal. */
  heldUntilMs: number
  /** Whether a write to the Lease is in flight. */
  writing: boolean
  /** Whether the Lease must be released as soon as no write is in flight. */
  stopping: boolean
}>

export type LeaderElectionEvent =
  /** The Lease was read or received from the watch. `record` is null if it does not exist. */
  | Readonly<{ type: 'observed'; record: LeaseRecord | null; atMs: number }>
  | Readonly<{ type: 'written'; record: LeaseRecord; sentMs: number; atMs: number }>
  /** The write conflicted because another client changed the Lease after it was read. */
  | Readonly<{ type: 'writeConflict'; atMs: number }>
  /**
   * The write got no response or an error, and may still have been applied. `retryAfterMs` is the delay that the API
   * server requested.
   */
  | Readonly<{ type: 'failed'; atMs: number; retryAfterMs?: number }>
  /** A `read` action failed. */
  | Readonly<{ type: 'readFailed'; atMs: number }>
  | Readonly<{ type: 'timer'; atMs: number }>
  | Readonly<{ type: 'stop'; atMs: number }>

export type LeaderElectionAction =
  | Readonly<{ type: 'read' }>
  /** Acquires or renews the Lease. */
  | Readonly<{ type: 'acquireOrRenew'; current: LeaseRecord | null }>
  | Readonly<{ type: 'release'; record: LeaseRecord }>
  | Readonly<{ type: 'lead' }>
  | Readonly<{ type: 'follow' }>
  /** Replaces the timer, which must send a `timer` event at this time. */
  | Readonly<{ type: 'wake'; atMs: number }>
  | Readonly<{ type: 'stopped' }>

type Transition = readonly [nextState: LeaderElectionState, actions: readonly LeaderElectionAction[]]

/** Value of `record` while the content of the Lease is unknown or stale, so that it must be read before a write. */
const UNKNOWN_LEASE = undefined
/** Value of `attemptAtMs` while no write is scheduled. */
const NEVER = Number.POSITIVE_INFINITY

/** Returns the initial leader election state: a follower that has not read the Lease yet. */
export function createLeaderElectionState(self: LeaseCandidate, timing: LeaderElectionTiming): LeaderElectionState {
  return {
    self,
    timing,
    role: 'follower',
    record: UNKNOWN_LEASE,
    attemptAtMs: NEVER,
    renewDeadlineMs: Number.NEGATIVE_INFINITY,
    heldUntilMs: Number.NEGATIVE_INFINITY,
    writing: false,
    stopping: false,
  }
}

/** Reports whether this replica is the leader and within its renew deadline at the given time. */
export function holdsLease({ role, renewDeadlineMs }: LeaderElectionState, atMs: number): boolean {
  return role === 'leader' && atMs < renewDeadlineMs
}

/**
 * Applies one event to the leader election state and returns the next state and the actions to execute. A leader that
 * is past its renew deadline steps down first.
 */
export function stepLeaderElection(state: LeaderElectionState, event: LeaderElectionEvent): Transition {
  if (state.role === 'stopped') return [state, []]

  const isExpired = state.role === 'leader' && event.atMs >= state.renewDeadlineMs
  const [after, actions] = isExpired ? chainEvent(stepDown(state), event) : handleEvent(state, event)
  if (after.role === 'stopped') return [after, actions]

  return [after, [...actions, { type: 'wake', atMs: getNextWakeMs(after) }]]
}

/** Applies another event to the result of a transition and concatenates the actions. */
function chainEvent([state, before]: Transition, event: LeaderElectionEvent): Transition {
  const [after, actions] = handleEvent(state, event)
  return [after, [...before, ...actions]]
}

function handleEvent(state: LeaderElectionState, event: LeaderElectionEvent): Transition {
  switch (event.type) {
    case 'observed':
      return handleObserved(state, event.record, event.atMs)
    case 'written':
      return handleWritten({ ...state, writing: false, record: event.record }, event)
    case 'writeConflict':
      return stopIfRequested({ ...state, writing: false, record: UNKNOWN_LEASE }, [{ type: 'read' }])
    case 'failed': {
      const requestedDelayMs = Math.min(event.retryAfterMs ?? 0, MAX_DURATION_MS)
      const delayMs = Math.max(requestedDelayMs, getRetryDelayMs(state, FOLLOWER_RETRY_MS / 2))
      return stopIfRequested({ ...state, writing: false, attemptAtMs: event.atMs + delayMs }, [])
    }
    case 'readFailed':
      // The read needs no retry if the Lease has become known in the meantime.
      if (state.record !== UNKNOWN_LEASE) return [state, []]

      // Schedule another read. The watch loop of a follower reads the Lease again by itself, before this retry is due.
      return [{ ...state, attemptAtMs: event.atMs + getRetryDelayMs(state, FOLLOWER_RETRY_MS) }, []]
    case 'timer':
      return tryAcquireOrRenew(state, event.atMs)
    case 'stop':
      return stop({ ...state, stopping: true })
  }
}

/** Returns the retry delay. The leader retries sooner because it must meet its renew deadline. */
function getRetryDelayMs({ role }: LeaderElectionState, followerDelayMs: number): number {
  return role === 'leader' ? RENEW_RETRY_MS : followerDelayMs
}

/**
 * Handles a Lease from a read or a watch event; `record` is null if the Lease does not exist. If the Lease is free, it
 * is acquired now. Otherwise the attempt is scheduled for the time at which the Lease expires without another renewal.
 */
function handleObserved(state: LeaderElectionState, record: LeaseRecord | null, atMs: number): Transition {
  // The response to an in-flight write is more authoritative.
  if (state.writing || !isNewerRecord(state.record, record)) return [state, []]

  const observed = { ...state, record }
  const isHeldBySelf = record?.holder === state.self.identity
  if (state.role === 'leader' && !isHeldBySelf) {
    // The leader has lost the Lease. It steps down and then handles the same observation as a follower.
    return chainEvent(stepDown(observed), { type: 'observed', record, atMs })
  }

  // A follower can find itself as the holder if one of its writes appeared to fail but was applied. It renews the Lease
  // now, because only an acknowledged write establishes a renew deadline.
  const isUnheld = record === null || record.holder === ''
  const isFree = isUnheld || isHeldBySelf || isHeldByPreviousProcess(state.self, record)
  const attemptAtMs = isFree ? atMs : atMs + Math.min(record.durationMs, MAX_DURATION_MS)
  return tryAcquireOrRenew({ ...observed, attemptAtMs, heldUntilMs: attemptAtMs }, atMs)
}

/**
 * Reports whether an earlier process of this Pod holds the Lease. That process is gone, because the kubelet restarts a
 * container only after it has exited.
 */
function isHeldByPreviousProcess({ pod }: LeaseCandidate, { holder }: LeaseRecord): boolean {
  return pod !== '' && holder.startsWith(pod)
}

/** Reports whether `record` is news: the first observation, a creation, a deletion or a higher resourceVersion. */
function isNewerRecord(known: LeaderElectionState['record'], record: LeaseRecord | null): boolean {
  if (known === UNKNOWN_LEASE || known === null || record === null) return known !== record
  return compareResourceVersions(record.resourceVersion, known.resourceVersion) > 0
}

/**
 * Handles a successful acquisition or renewal, which was sent at `sentMs` and acknowledged at `atMs`. The next renewal
 * and the renew deadline count from `sentMs`, because other replicas may have observed the write right after that.
 */
function handleWritten(state: LeaderElectionState, { sentMs, atMs }: { sentMs: number; atMs: number }): Transition {
  const { timing } = state
  const renewed = {
    ...state,
    attemptAtMs: sentMs + timing.retryPeriodMs,
    renewDeadlineMs: sentMs + timing.renewDeadlineMs,
  }

  // A response that arrives after the renew deadline does not prove that the Lease is still held, so the write is
  // repeated at once.
  if (atMs >= renewed.renewDeadlineMs) return stopIfRequested({ ...renewed, attemptAtMs: atMs }, [])

  if (state.stopping) return stop(renewed)

  const actions: LeaderElectionAction[] = state.role === 'leader' ? [] : [{ type: 'lead' }]
  return [{ ...renewed, role: 'leader' }, actions]
}

/** Starts a write of the Lease if one is due. An unknown Lease is read first, because a write needs its version. */
function tryAcquireOrRenew(state: LeaderElectionState, atMs: number): Transition {
  const { record, writing, stopping } = state
  if (writing || stopping || atMs < state.attemptAtMs) return [state, []]

  if (record === UNKNOWN_LEASE) return [{ ...state, attemptAtMs: atMs + FOLLOWER_RETRY_MS }, [{ type: 'read' }]]

  // The outcome of this write schedules the next one.
  return [{ ...state, writing: true, attemptAtMs: NEVER }, [{ type: 'acquireOrRenew', current: record }]]
}

function stepDown(state: LeaderElectionState): Transition {
  return [{ ...state, role: 'follower', record: UNKNOWN_LEASE }, [{ type: 'follow' }]]
}

function stopIfRequested(state: LeaderElectionState, actions: readonly LeaderElectionAction[]): Transition {
  return state.stopping ? stop(state) : [state, actions]
}

/**
 * Stops the election and releases the Lease if this replica holds it, so that the others need not wait for it to
 * expire.
 */
function stop(state: LeaderElectionState): Transition {
  if (state.writing) return [state, []]

  const actions: LeaderElectionAction[] = []
  if (state.role === 'leader') actions.push({ type: 'follow' })
  if (state.record?.holder === state.self.identity) actions.push({ type: 'release', record: state.record })
  return [{ ...state, role: 'stopped' }, [...actions, { type: 'stopped' }]]
}

function getNextWakeMs({ role, attemptAtMs, renewDeadlineMs }: LeaderElectionState): number {
  return role === 'leader' ? Math.min(attemptAtMs, renewDeadlineMs) : attemptAtMs
}
