// SPDX-License-Identifier: Apache-2.0
/**
 * Emits Kubernetes Events on BGPPeers when a session comes up, goes down or fails to establish. Events are rate-limited
 * to one per minute for each peer and reason, however often the session flaps. After that minute the current state is
 * reported unless it equals the last reported one. Each cause of a failure to establish is reported once.
 */
import type { Clock, Timer } from '../../../lib/clock.ts'
import type { EventWrite } from '../../../lib/object.ts'

export const SAY_EVERY_MS = 60_000
/**
 * Time for which a session may be down before that is reported, because the first attempts can fail while both sides
 * start.
 */
export const PATIENCE_MS = 10_000

export type SessionEventsOptions = Readonly<{
  clock: Clock
  /** Namespace of the BGPPeers. */
  namespace: string
  node: string
  event(event: EventWrite): void
  /** Returns the UID of a BGPPeer, if known. `kubectl describe` does not show Events without it. */
  uidOf?(peer: string): string | undefined
}>

/** A session's current state as an Event that is due from `fromMs`. `cause` is set for a failed connection attempt. */
type News = Readonly<
  { state: 'up' | 'down'; cause?: string; warning?: string | undefined; fromMs?: number } & Pick<
    EventWrite,
    'type' | 'reason' | 'message'
  >
>
type Known = {
  /** The last known UID of the BGPPeer. A different UID means that the BGPPeer was recreated. */
  uid: string | undefined
  now: News
  /** The last reported state. */
  told: News['state'] | null
  /** The warning that accompanied the last reported state. */
  warning?: string | undefined
  /** The failure causes reported since the session was last up. */
  readonly causes: Set<string>
  failingMs: number | null
  /** The time at which each state was last reported. */
  readonly saidMs: Record<News['state'], number>
}

/** Emits rate-limited BGPSessionUp and BGPSessionDown Events on BGPPeers. */
export class SessionEvents {
  readonly #options: SessionEventsOptions
  readonly #peers = new Map<string, Known>()
  #timer: Timer | undefined

  constructor(options: SessionEventsOptions) {
    this.#options = options
  }

  /**
   * Records that the session with the BGPPeer is Established. `warning` describes its limitations and becomes a second
   * Event.
   */
  up(peer: string, warning?: string): void {
    const message = `node "${this.#options.node}" has a BGP session with peer "${peer}"`
    this.#is(peer, { state: 'up', warning, type: 'Normal', reason: 'BGPSessionUp', message })
  }

  /** Records that an established session went down. */
  down(peer: string, why: string): void {
    const message = `node "${this.#options.node}" has lost its BGP session with peer "${peer}": ${why}`
    this.#is(peer, { state: 'down', type: 'Warning', reason: 'BGPSessionDown', message })
  }

  /** Records a failed connection attempt. */
  failed(peer: string, why: string): void {
    const known = this.#peers.get(peer)
    const fromMs = (known?.failingMs ?? this.#options.clock.monotonicMs()) + PATIENCE_MS
    const message = `node "${this.#options.node}" has no BGP session with peer "${peer}": ${why}`
    this.#is(peer, { state: 'down', cause: why, fromMs, type: 'Warning', reason: 'BGPSessionDown', message })
  }

  /** Records that the current configuration allows no session with the BGPPeer. */
  impossible(peer: string, why: string): void {
    const message = `node "${this.#options.node}" can have no BGP session with peer "${peer}": ${why}`
    this.#is(peer, { state: 'down', type: 'Warning', reason: 'BGPSessionDown', message })
  }

  /** Stops emitting Events. */
  close(): void {
    this.#timer?.cancel()
    this.#peers.clear()
  }

  #is(peer: string, now: News): void {
    const never = Number.NEGATIVE_INFINITY
    const uid = this.#options.uidOf?.(peer)
    const before = this.#peers.get(peer)
    const isSame = uid === undefined || before?.uid === undefined || before.uid === uid
    const fresh = {
      uid,
      now,
      told: null,
      causes: new Set<string>(),
      failingMs: null,
      saidMs: { up: never, down: never },
    }
    const known: Known = (isSame && before) || fresh
    known.uid = uid ?? known.uid
    known.now = now
    known.failingMs = now.cause === undefined ? null : (known.failingMs ?? this.#options.clock.monotonicMs())
    if (now.state === 'up') known.causes.clear()
    this.#peers.set(peer, known)
    this.#sayWhatIsDue()
  }

  #sayWhatIsDue(): void {
    const { clock, event, namespace, uidOf } = this.#options
    const nowMs = clock.monotonicMs()
    for (const [name, known] of this.#peers) {
      const { now, saidMs, causes } = known
      const isQuiet =
        dueMs(known) === Number.POSITIVE_INFINITY && Math.max(saidMs.up, saidMs.down) + SAY_EVERY_MS <= nowMs
      // The BGPPeer was deleted.
      if (isQuiet && now.state === 'down' && uidOf?.(name) === undefined) this.#peers.delete(name)
      if (dueMs(known) > nowMs) continue
      const { state, cause, warning, fromMs: _, ...said } = now
      saidMs[state] = nowMs
      known.told = state
      known.warning = warning
      if (cause !== undefined) causes.add(cause)
      const uid = uidOf?.(name)
      const about = { object: { kind: 'BGPPeer', namespace, name }, ...(uid === undefined ? {} : { uid }) }
      event({ ...about, ...said })
      if (warning)
        event({ ...about, type: 'Warning', reason: 'BGPSessionLimited', message: `${said.message}, but ${warning}` })
    }
    this.#wait()
  }

  /** Sets a single timer for the earliest due Event of any peer. */
  #wait(): void {
    const { clock } = this.#options
    this.#timer?.cancel()
    this.#timer = undefined
    const atMs = Math.min(...[...this.#peers.values()].map(dueMs))
    if (atMs === Number.POSITIVE_INFINITY) return
    this.#timer = clock.after(Math.max(0, atMs - clock.monotonicMs()), () => this.#sayWhatIsDue())
  }
}

/** Returns the monotonic time at which the peer's next Event is due, or infinity if its state has been reported. */
function dueMs({ now, told, warning, causes, saidMs }: Known): number {
  const { state, cause, fromMs = Number.NEGATIVE_INFINITY } = now
  const isTold = cause === undefined ? state === told && now.warning === warning : causes.has(cause)
  return isTold ? Number.POSITIVE_INFINITY : Math.max(saidMs[state] + SAY_EVERY_MS, fromMs)
}
