// SPDX-License-Identifier: Apache-2.0
/**
 * Writes Events on BGPPeers: a session came up, a session that was up is down, or a session does not come up. There is at
 * most one a minute for each peer and reason, however often the session changes. After the minute the current state is
 * reported, unless it was the last one reported. Of a session that does not come up, each cause is reported once.
 */
import type { Clock, Timer } from '../../../lib/clock.ts'
import type { EventWrite } from '../../../lib/object.ts'

export const SAY_EVERY_MS = 60_000
/** The first attempts may fail while both sides start. */
export const PATIENCE_MS = 10_000

export type SessionEventsOptions = Readonly<{
  clock: Clock
  /** Namespace whose metallb.io objects count. */
  namespace: string
  node: string
  event(event: EventWrite): void
  /** The uid of the BGPPeer, if it is known: without it `kubectl describe` does not show the Event. */
  uidOf?(peer: string): string | undefined
}>

/** The current state, as an Event that is due from `fromMs` on. `cause` is set if the session was not up. */
type News = Readonly<
  { state: 'up' | 'down'; cause?: string; warning?: string | undefined; fromMs?: number } & Pick<
    EventWrite,
    'type' | 'reason' | 'message'
  >
>
type Known = {
  /** The last known uid of the BGPPeer. Another uid means another BGPPeer of this name. */
  uid: string | undefined
  now: News
  /** The state that was reported last. */
  told: News['state'] | null
  /** The warning that was reported with it. */
  warning?: string | undefined
  /** Causes that were reported since the session was last up, and when the first attempt failed. */
  readonly causes: Set<string>
  failingMs: number | null
  /** When each state was reported last. */
  readonly saidMs: Record<News['state'], number>
}

export class SessionEvents {
  readonly #options: SessionEventsOptions
  readonly #peers = new Map<string, Known>()
  #timer: Timer | undefined

  constructor(options: SessionEventsOptions) {
    this.#options = options
  }

  /** The session with the BGPPeer is Established. `warning` says what it lacks, and becomes a second Event. */
  up(peer: string, warning?: string): void {
    const message = `node "${this.#options.node}" has a BGP session with peer "${peer}"`
    this.#is(peer, { state: 'up', warning, type: 'Normal', reason: 'BGPSessionUp', message })
  }

  /** The session was Established, and is not any more. */
  down(peer: string, why: string): void {
    const message = `node "${this.#options.node}" has lost its BGP session with peer "${peer}": ${why}`
    this.#is(peer, { state: 'down', type: 'Warning', reason: 'BGPSessionDown', message })
  }

  /** An attempt has failed. */
  failed(peer: string, why: string): void {
    const known = this.#peers.get(peer)
    const fromMs = (known?.failingMs ?? this.#options.clock.monotonicMs()) + PATIENCE_MS
    const message = `node "${this.#options.node}" has no BGP session with peer "${peer}": ${why}`
    this.#is(peer, { state: 'down', cause: why, fromMs, type: 'Warning', reason: 'BGPSessionDown', message })
  }

  /** No session is possible with the present configuration. */
  impossible(peer: string, why: string): void {
    const message = `node "${this.#options.node}" can have no BGP session with peer "${peer}": ${why}`
    this.#is(peer, { state: 'down', type: 'Warning', reason: 'BGPSessionDown', message })
  }

  /** Writes no more Events. */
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
      if (isQuiet && now.state === 'down' && uidOf?.(name) === undefined) this.#peers.delete(name) // the BGPPeer is gone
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

  /** Sets one timer for all peers, to the earliest time. */
  #wait(): void {
    const { clock } = this.#options
    this.#timer?.cancel()
    this.#timer = undefined
    const atMs = Math.min(...[...this.#peers.values()].map(dueMs))
    if (atMs === Number.POSITIVE_INFINITY) return
    this.#timer = clock.after(Math.max(0, atMs - clock.monotonicMs()), () => this.#sayWhatIsDue())
  }
}

/** When an Event about the peer is due, by the monotonic clock; never, if its state was reported. */
function dueMs({ now, told, warning, causes, saidMs }: Known): number {
  const { state, cause, fromMs = Number.NEGATIVE_INFINITY } = now
  const isTold = cause === undefined ? state === told && now.warning === warning : causes.has(cause)
  return isTold ? Number.POSITIVE_INFINITY : Math.max(saidMs[state] + SAY_EVERY_MS, fromMs)
}
