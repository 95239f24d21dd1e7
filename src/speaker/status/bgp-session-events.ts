// SPDX-License-Identifier: Apache-2.0
/**
 * Emits Kubernetes Events on BGPPeers when a session comes up, goes down or fails to establish. Events are rate-limited
 * to one per minute for each peer and reason, however often the session flaps. After that minute the current state is
 * reported unless it equals the last reported one. Each cause of a failure to establish is reported once.
 */
import type { Clock, Timer } from '../../lib/clock.ts'
import type { EventWrite } from '../../lib/kube-object.ts'

export const MIN_BGP_SESSION_EVENT_INTERVAL_MS = 60_000
/**
 * Time for which a BGP session may be down before that is reported in an Event, because the first attempts can fail
 * while both sides start.
 */
export const BGP_SESSION_DOWN_REPORT_DELAY_MS = 10_000

export type BgpSessionEventRecorderOptions = Readonly<{
  clock: Clock
  /** Namespace of the BGPPeers. */
  namespace: string
  node: string
  event(event: EventWrite): void
  /** Returns the UID of a BGPPeer, if known. `kubectl describe` does not show Events without it. */
  getPeerUid?(peer: string): string | undefined
}>

/** A session's current state as an Event that is due from `fromMs`. `cause` is set for a failed connection attempt. */
type PendingEvent = Readonly<
  { state: 'up' | 'down'; cause?: string; warning?: string | undefined; fromMs?: number } & Pick<
    EventWrite,
    'type' | 'reason' | 'message'
  >
>
type PeerEventState = {
  /** The last known UID of the BGPPeer. A different UID means that the BGPPeer was recreated. */
  uid: string | undefined
  current: PendingEvent
  /** The last reported state. */
  reportedState: PendingEvent['state'] | null
  /** The warning that accompanied the last reported state. */
  warning?: string | undefined
  /** The failure causes reported since the session was last up. */
  readonly causes: Set<string>
  failingSinceMs: number | null
  /** The time at which each state was last reported. */
  readonly lastReportedMs: Record<PendingEvent['state'], number>
}

/** Emits rate-limited BGPSessionUp and BGPSessionDown Events on BGPPeers. */
export class BgpSessionEventRecorder {
  readonly #options: BgpSessionEventRecorderOptions
  readonly #peers = new Map<string, PeerEventState>()
  #timer: Timer | undefined

  constructor(options: BgpSessionEventRecorderOptions) {
    this.#options = options
  }

  /**
   * Records that the session with the BGPPeer is Established. `warning` describes its limitations and becomes a second
   * Event.
   */
  up(peer: string, warning?: string): void {
    const message = `node "${this.#options.node}" has a BGP session with peer "${peer}"`
    this.#setState(peer, { state: 'up', warning, type: 'Normal', reason: 'BGPSessionUp', message })
  }

  /** Records that an established session went down. */
  down(peer: string, reason: string): void {
    const message = `node "${this.#options.node}" has lost its BGP session with peer "${peer}": ${reason}`
    this.#setState(peer, { state: 'down', type: 'Warning', reason: 'BGPSessionDown', message })
  }

  /** Records a failed connection attempt. */
  failed(peer: string, reason: string): void {
    const peerState = this.#peers.get(peer)
    const fromMs = (peerState?.failingSinceMs ?? this.#options.clock.monotonicMs()) + BGP_SESSION_DOWN_REPORT_DELAY_MS
    const message = `node "${this.#options.node}" has no BGP session with peer "${peer}": ${reason}`
    this.#setState(peer, { state: 'down', cause: reason, fromMs, type: 'Warning', reason: 'BGPSessionDown', message })
  }

  /** Records that the current configuration allows no session with the BGPPeer. */
  impossible(peer: string, reason: string): void {
    const message = `node "${this.#options.node}" can have no BGP session with peer "${peer}": ${reason}`
    this.#setState(peer, { state: 'down', type: 'Warning', reason: 'BGPSessionDown', message })
  }

  /** Stops emitting Events. */
  close(): void {
    this.#timer?.cancel()
    this.#peers.clear()
  }

  /** Records a session's current state, and emits the Events that are due. A recreated BGPPeer has no history. */
  #setState(peer: string, current: PendingEvent): void {
    const uid = this.#options.getPeerUid?.(peer)
    const before = this.#peers.get(peer)
    const isRecreated = uid !== undefined && before?.uid !== undefined && before.uid !== uid
    const peerState = before && !isRecreated ? before : createPeerEventState(uid, current)

    peerState.uid = uid ?? peerState.uid
    peerState.current = current

    // `failingSinceMs` is the start of the current series of failed connection attempts.
    const isFailedAttempt = current.cause !== undefined
    if (isFailedAttempt) peerState.failingSinceMs ??= this.#options.clock.monotonicMs()
    else peerState.failingSinceMs = null

    // After the session has been up, each cause of a failure is worth reporting again.
    if (current.state === 'up') peerState.causes.clear()

    this.#peers.set(peer, peerState)
    this.#emitDueEvents()
  }

  #emitDueEvents(): void {
    const { clock, getPeerUid } = this.#options
    const nowMs = clock.monotonicMs()

    for (const [name, peerState] of this.#peers) {
      // A deleted BGPPeer, which no longer has a UID, is forgotten once nothing about it remains to be reported.
      const isDownAndQuiet = peerState.current.state === 'down' && isQuiet(peerState, nowMs)
      if (isDownAndQuiet && getPeerUid?.(name) === undefined) this.#peers.delete(name)

      if (getDueMs(peerState) <= nowMs) this.#emit(name, peerState, nowMs)
    }

    this.#scheduleNext()
  }

  /** Emits the Events for a peer's current state, and records that state as reported. */
  #emit(name: string, peerState: PeerEventState, nowMs: number): void {
    const { event, namespace, getPeerUid } = this.#options
    const { state, cause, warning, fromMs: _, ...eventFields } = peerState.current

    peerState.lastReportedMs[state] = nowMs
    peerState.reportedState = state
    peerState.warning = warning
    if (cause !== undefined) peerState.causes.add(cause)

    const uid = getPeerUid?.(name)
    const about = { object: { kind: 'BGPPeer', namespace, name }, ...(uid === undefined ? {} : { uid }) }
    event({ ...about, ...eventFields })
    if (warning) {
      const message = `${eventFields.message}, but ${warning}`
      event({ ...about, type: 'Warning', reason: 'BGPSessionLimited', message })
    }
  }

  /** Sets a single timer for the earliest due Event of any peer. */
  #scheduleNext(): void {
    const { clock } = this.#options
    this.#timer?.cancel()
    this.#timer = undefined

    const atMs = Math.min(...[...this.#peers.values()].map(getDueMs))
    if (atMs === Number.POSITIVE_INFINITY) return
    this.#timer = clock.after(Math.max(0, atMs - clock.monotonicMs()), () => this.#emitDueEvents())
  }
}

function createPeerEventState(uid: string | undefined, current: PendingEvent): PeerEventState {
  return {
    uid,
    current,
    reportedState: null,
    causes: new Set(),
    failingSinceMs: null,
    lastReportedMs: { up: Number.NEGATIVE_INFINITY, down: Number.NEGATIVE_INFINITY },
  }
}

/** Returns whether the peer has no Event to report, and its rate limit has expired. */
function isQuiet(peerState: PeerEventState, nowMs: number): boolean {
  if (getDueMs(peerState) !== Number.POSITIVE_INFINITY) return false

  const { up, down } = peerState.lastReportedMs
  return Math.max(up, down) + MIN_BGP_SESSION_EVENT_INTERVAL_MS <= nowMs
}

/** Returns the monotonic time at which the peer's next Event is due, or infinity if its state has been reported. */
function getDueMs({ current, reportedState, warning, causes, lastReportedMs }: PeerEventState): number {
  const { state, cause, fromMs = Number.NEGATIVE_INFINITY } = current

  // A failed attempt is reported once for each cause. Any other state is reported whenever it or its warning changes.
  const isFailedAttempt = cause !== undefined
  const isReported = isFailedAttempt ? causes.has(cause) : state === reportedState && current.warning === warning
  if (isReported) return Number.POSITIVE_INFINITY

  return Math.max(lastReportedMs[state] + MIN_BGP_SESSION_EVENT_INTERVAL_MS, fromMs)
}
