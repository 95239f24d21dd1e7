// SPDX-License-Identifier: Apache-2.0
/**
 * Leader election as a pure function: from the known state of the Lease and an event to the new state and the actions.
 * All times are from one clock that also runs while the machine sleeps (CLOCK_BOOTTIME). The times in the Lease are
 * from other machines and for people; they are never compared with it.
 *
 *   follower  after each change or renewal of the Lease, waits its duration from *now*; without news, takes it
 *             takes it at once if an earlier process of our own Pod holds it, because that process has ended
 *   leader    renews it every RENEWAL_MS; is sure of it until SURE_MS after *sending* the last renewal that was
 *             answered, which is before any other replica's wait of DURATION_MS can end
 */
import { compareVersions } from '../lib/object.ts'

/** How long other replicas wait after a renewal. Taking over after a crash takes this time and one attempt. */
export const DURATION_MS = 4000
/** How long we rely on a renewal. The rest of the duration is for requests that are still in progress. */
export const SURE_MS = 3000
/** Interval between renewals. */
export const RENEWAL_MS = 1000
/** Delay before a failed renewal is repeated. */
const RENEW_AGAIN_MS = 200
/** Interval between reads and attempts of a follower. */
export const RETRY_MS = 2000
/** Upper limit for the duration that another holder sets, and for the pause that the API server requests. */
const MAX_DURATION_MS = 60_000

export type LeaseRecord = Readonly<{
  /** '' if the Lease was released. */
  holder: string
  durationMs: number
  transitions: number
  /** RFC 3339, for people. */
  acquireTime: string
  resourceVersion: string
}>

/** Our identity in the Lease. */
export type Candidate = Readonly<{
  /** Unique for each process, also within the same Pod. */
  identity: string
  /** Prefix of the identities of all processes of our Pod, and of no others; '' if the Pod is unknown. */
  pod: string
}>

export type LeaseState = Readonly<{
  self: Candidate
  role: 'follower' | 'leader' | 'stopped'
  /** Null: there is no Lease. Undefined: unknown or outdated. */
  record: LeaseRecord | null | undefined
  /** Time of the next write: a renewal, or an attempt to take a Lease that was not renewed. */
  attemptAtMs: number
  /** The leader is sure of the Lease before this time. */
  sureUntilMs: number
  /** Another replica holds the Lease before this time, by its last renewal that was seen. */
  heldUntilMs: number
  /** A write is in progress. */
  writing: boolean
  /** The Lease is to be released as soon as no write is in progress. */
  stopping: boolean
}>

export type LeaseEvent =
  /** The Lease was read or arrived by watch; null: there is none. */
  | Readonly<{ type: 'seen'; record: LeaseRecord | null; atMs: number }>
  | Readonly<{ type: 'written'; record: LeaseRecord; sentMs: number; atMs: number }>
  /** Another client has written since we read. */
  | Readonly<{ type: 'outrun'; atMs: number }>
  /** No answer, or a refusal; the write may have happened. `restMs` is the pause that the API server requested. */
  | Readonly<{ type: 'failed'; atMs: number; restMs?: number }>
  /** A `read` got no answer. */
  | Readonly<{ type: 'unread'; atMs: number }>
  | Readonly<{ type: 'due'; atMs: number }>
  | Readonly<{ type: 'stop'; atMs: number }>

export type LeaseAction =
  | Readonly<{ type: 'read' }>
  /** Acquires or renews the Lease. */
  | Readonly<{ type: 'take'; over: LeaseRecord | null }>
  | Readonly<{ type: 'release'; record: LeaseRecord }>
  | Readonly<{ type: 'lead' }>
  | Readonly<{ type: 'follow' }>
  /** Replaces the timer: send `due` at this time. */
  | Readonly<{ type: 'wake'; atMs: number }>
  | Readonly<{ type: 'stopped' }>

type Step = readonly [LeaseState, readonly LeaseAction[]]

/** The state before anything is known. */
export function initialState(self: Candidate): LeaseState {
  return {
    self,
    role: 'follower',
    record: undefined,
    attemptAtMs: Number.POSITIVE_INFINITY,
    sureUntilMs: Number.NEGATIVE_INFINITY,
    heldUntilMs: Number.NEGATIVE_INFINITY,
    writing: false,
    stopping: false,
  }
}

/** Whether we surely hold the Lease at this time. */
export function isSure({ role, sureUntilMs }: LeaseState, atMs: number): boolean {
  return role === 'leader' && atMs < sureUntilMs
}

/** Processes one event. A leader whose time has passed gives up before anything else. */
export function step(state: LeaseState, event: LeaseEvent): Step {
  if (state.role === 'stopped') return [state, []]
  const isOver = state.role === 'leader' && event.atMs >= state.sureUntilMs
  const [after, actions] = isOver ? then(lose(state), event) : decide(state, event)
  return after.role === 'stopped' ? [after, actions] : [after, [...actions, { type: 'wake', atMs: wakeAt(after) }]]
}

/** Processes another event after a step, and joins the actions. */
function then([state, before]: Step, event: LeaseEvent): Step {
  const [after, actions] = decide(state, event)
  return [after, [...before, ...actions]]
}

function decide(state: LeaseState, event: LeaseEvent): Step {
  switch (event.type) {
    case 'seen':
      return see(state, event.record, event.atMs)
    case 'written':
      return won({ ...state, writing: false, record: event.record }, event)
    case 'outrun':
      return stopOr({ ...state, writing: false, record: undefined }, [{ type: 'read' }])
    case 'failed': {
      const restMs = Math.max(Math.min(event.restMs ?? 0, MAX_DURATION_MS), pauseMs(state, RETRY_MS / 2))
      return stopOr({ ...state, writing: false, attemptAtMs: event.atMs + restMs }, [])
    }
    case 'unread':
      // A follower reads again by itself, and sooner than this.
      return [state.record === undefined ? { ...state, attemptAtMs: event.atMs + pauseMs(state, RETRY_MS) } : state, []]
    case 'due':
      return attempt(state, event.atMs)
    case 'stop':
      return stop({ ...state, stopping: true })
  }
}

/** A leader has to hurry. */
function pauseMs({ role }: LeaseState, usualMs: number): number {
  return role === 'leader' ? RENEW_AGAIN_MS : usualMs
}

function see(state: LeaseState, record: LeaseRecord | null, atMs: number): Step {
  if (state.writing || !isNews(state.record, record)) return [state, []] // the answer to our own write tells more
  const known = { ...state, record }
  const isOurs = record?.holder === state.self.identity
  if (state.role === 'leader' && !isOurs) return then(lose(known), { type: 'seen', record, atMs })
  // The Lease may be ours because of a request that seemed to fail. Then another renewal sets until when we hold it.
  const isFree = record === null || record.holder === '' || isOurs || isOfFormerSelf(state.self, record)
  const attemptAtMs = isFree ? atMs : atMs + Math.min(record.durationMs, MAX_DURATION_MS)
  return attempt({ ...known, attemptAtMs, heldUntilMs: attemptAtMs }, atMs)
}

/** A kubelet restarts a container only after its previous process has ended. */
function isOfFormerSelf({ pod }: Candidate, { holder }: LeaseRecord): boolean {
  return pod !== '' && holder.startsWith(pod)
}

function isNews(known: LeaseState['record'], record: LeaseRecord | null): boolean {
  if (known === undefined || known === null || record === null) return known !== record
  return compareVersions(record.resourceVersion, known.resourceVersion) > 0
}

function won(state: LeaseState, { sentMs, atMs }: { sentMs: number; atMs: number }): Step {
  const renewed = { ...state, attemptAtMs: sentMs + RENEWAL_MS, sureUntilMs: sentMs + SURE_MS }
  // An answer that took this long no longer proves anything.
  if (atMs >= renewed.sureUntilMs) return stopOr({ ...renewed, attemptAtMs: atMs }, [])
  const actions: LeaseAction[] = state.role === 'leader' || state.stopping ? [] : [{ type: 'lead' }]
  return stopOr(state.stopping ? renewed : { ...renewed, role: 'leader' }, actions)
}

function attempt(state: LeaseState, atMs: number): Step {
  const { record, writing, stopping } = state
  if (writing || stopping || atMs < state.attemptAtMs) return [state, []]
  if (record === undefined) return [{ ...state, attemptAtMs: atMs + RETRY_MS }, [{ type: 'read' }]]
  return [{ ...state, writing: true, attemptAtMs: Number.POSITIVE_INFINITY }, [{ type: 'take', over: record }]]
}

function lose(state: LeaseState): Step {
  return [{ ...state, role: 'follower', record: undefined }, [{ type: 'follow' }]]
}

function stopOr(state: LeaseState, actions: readonly LeaseAction[]): Step {
  return state.stopping ? stop(state) : [state, actions]
}

/** Releases the Lease if it is ours, so that no other replica has to wait until it expires. */
function stop(state: LeaseState): Step {
  if (state.writing) return [state, []]
  const actions: LeaseAction[] = []
  if (state.role === 'leader') actions.push({ type: 'follow' })
  if (state.record?.holder === state.self.identity) actions.push({ type: 'release', record: state.record })
  return [{ ...state, role: 'stopped' }, [...actions, { type: 'stopped' }]]
}

function wakeAt({ role, attemptAtMs, sureUntilMs }: LeaseState): number {
  return role === 'leader' ? Math.min(attemptAtMs, sureUntilMs) : attemptAtMs
}
