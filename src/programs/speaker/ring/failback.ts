// SPDX-License-Identifier: Apache-2.0
/**
 * Implements non-preemptive failback (--l2-failback), so that a returning node does not interrupt its addresses a
 * second time. A returning node publishes an epoch higher than any that it has seen and enters hold-down. During
 * hold-down it announces only the addresses that no node with an earlier epoch can announce. Hold-down ends after a
 * delay, or when an operator requests the failback.
 */

import type { Finding } from '../../../advice/finding.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import type { Seniority } from '../../../plan/world.ts'
import type { Planned } from '../planned.ts'
import type { Ring } from './ring.ts'
import { decodeMetadata } from './ring-metadata.ts'

/** Failback delay in milliseconds, or `manual`. With 0, a returning node takes its addresses back immediately. */
export type FailbackTime = number | 'manual'

/** A live peer speaker. Its failback state is absent if it runs without --l2-failback. */
type Fellow = Readonly<{ announces: boolean; seniority?: Seniority }>

type FailbackOptions = Readonly<{
  node: string
  failback: FailbackTime
  clock: Clock
  fellows(): readonly Fellow[]
  say(seniority: Seniority): void
}>

/** Highest failback epoch that fits into the memberlist metadata (32 bits). */
const LAST_TURN = 0xffff_ffff

/**
 * Creates the controller that puts this node into hold-down each time it rejoins the memberlist. Returns null if the
 * failback delay is 0.
 */
export function openFailback(ring: Ring, options: Omit<FailbackOptions, 'fellows' | 'say'>): Failback | null {
  if (options.failback === 0) return null
  const fellows = () => ring.others().map(({ meta }): Fellow => decodeMetadata(meta) ?? { announces: true })
  const failback = new Failback({ ...options, fellows, say: (seniority) => ring.say({ seniority }) })
  ring.onChange(() => failback.membersChanged())
  return failback
}

/** Maintains this node's failback epoch and hold-down, and publishes them in its memberlist metadata. */
export class Failback {
  readonly #options: FailbackOptions
  #seniority: Seniority = { turn: 0, waits: true }
  #latestTurn = 0
  #hasBegun = false
  #isAlone = true
  /** Whether a plan has assigned an address to another node. */
  #othersAnswer = false
  /** Last value of the annotation metallb.io/settle, or undefined until the local Node is known. */
  #order: string | null | undefined
  #timer: Timer | undefined
  #listener: (findings: readonly Finding[]) => void = () => {}
  #isTold = false
  /** Number of memberlist resyncs in progress after a process pause. */
  #resuming = 0

  constructor(options: FailbackOptions) {
    this.#options = options
    options.say(this.#seniority)
  }

  /** Sets the listener that receives the `nodeWaits` finding when hold-down begins, and an empty list when it ends. */
  onFindings(listener: (findings: readonly Finding[]) => void): void {
    this.#listener = listener
  }

  /** Updates the failback state. Call it when the members or their metadata have changed. */
  membersChanged(): void {
    const active = this.#options.fellows().filter(({ announces }) => announces)
    for (const { seniority } of active) this.#latestTurn = Math.max(this.#latestTurn, seniority?.turn ?? 0)
    const wasAlone = this.#isAlone
    this.#isAlone = active.length === 0
    // A node that has lost all peers may be the partitioned one. If the peers really were dead, they return with a
    // later epoch.
    if (!this.#hasBegun || (this.#isAlone && !wasAlone)) this.#comesBack()
    else this.#set(this.#seniority)
  }

  /** Records whether a Service's plan leaves its address to a higher-ranked node. */
  planned({ l2 }: Pick<Planned, 'l2'>): void {
    if (l2?.announce === false && l2.ahead !== undefined) this.#othersAnswer = true
  }

  /** Tracks the memberlist resync that follows a process pause, and resolves when it completes. */
  async resumes(exchange: Promise<void>): Promise<void> {
    this.#resuming++
    await exchange.finally(() => this.#resuming--)
  }

  /**
   * Handles a refuted `dead` message about this node. Hold-down begins only after a process pause, because otherwise
   * the peers may have been the partitioned side.
   */
  refuted(): void {
    if (this.#resuming > 0) this.#comesBack()
  }

  /** Begins hold-down after the memberlist's link was down long enough for peers to declare this node dead. */
  returnAfterOutage(): void {
    this.#comesBack()
  }

  /** Marks the first plan as complete. Hold-down ends at once if no other node owns an address, as in a new cluster. */
  begins(): void {
    this.#hasBegun = true
    const counts = this.#options.fellows().every(({ seniority }) => seniority !== undefined)
    this.#set({ ...this.#seniority, waits: counts && this.#othersAnswer })
  }

  /** Advances the epoch and begins hold-down, because peers have taken over this node's addresses or may do so. */
  #comesBack(): void {
    this.#stopTimer()
    const turn = Math.max(this.#latestTurn, this.#hasBegun ? this.#seniority.turn : 0) + 1
    this.#set({ turn: Math.min(turn, LAST_TURN), waits: true })
  }

  /** Handles the current value of the local Node's metallb.io/settle annotation. Each new value ends the hold-down. */
  ordered(order: string | null): void {
    const isNew = this.#order !== undefined && order !== null && order !== this.#order
    this.#order = order
    if (isNew) this.#set({ ...this.#seniority, waits: false })
  }

  close(): void {
    this.#stopTimer()
  }

  #set(seniority: Seniority): void {
    const { failback, clock, say, fellows } = this.#options
    this.#seniority = seniority
    say(seniority)
    const isBehind = ({ announces, seniority: theirs }: Fellow) => announces && (theirs?.turn ?? 0) < seniority.turn
    const waits = seniority.waits && this.#hasBegun && fellows().some(isBehind)
    if (!waits) this.#stopTimer()
    else if (failback !== 'manual')
      this.#timer ??= clock.after(failback, () => this.#set({ ...seniority, waits: false }))
    if (waits !== this.#isTold) this.#listener(waits ? [this.#finding()] : [])
    this.#isTold = waits
  }

  #stopTimer(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  #finding(): Finding {
    const { node, failback } = this.#options
    const until = failback === 'manual' ? 'until you settle it' : `for ${Math.round(failback / 1000)} s`
    const message = `node ${node} has come back, and leaves its Layer 2 addresses to other nodes ${until} (--l2-failback)`
    return { code: 'nodeWaits', severity: 'warning', message, fix: `kubectl metallb settle ${node}` }
  }
}
