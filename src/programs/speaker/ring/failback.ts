// SPDX-License-Identifier: Apache-2.0
/**
 * Says to the ring when this node has come back and waits, so that its addresses are not interrupted a second time
 * (--l2-failback). A node that comes back takes the next turn after all that it has heard of. While it waits, it answers
 * only where no node with an earlier turn can. The wait ends after a time, or when somebody settles the node.
 */

import type { Finding } from '../../../advice/finding.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import type { Seniority } from '../../../plan/world.ts'
import type { Planned } from '../planned.ts'
import type { Ring } from './ring.ts'
import { decodeMetadata } from './ring-metadata.ts'

/** In milliseconds; 0: a node that comes back takes its addresses at once. */
export type FailbackTime = number | 'manual'

/** Another live member. `seniority` is absent if its speaker runs without --l2-failback. */
type Fellow = Readonly<{ announces: boolean; seniority?: Seniority }>

type FailbackOptions = Readonly<{
  node: string
  failback: FailbackTime
  clock: Clock
  fellows(): readonly Fellow[]
  say(seniority: Seniority): void
}>

/** What fits into the metadata. */
const LAST_TURN = 0xffff_ffff

/** Lets the node wait after each return to this ring. Null for `failback` 0. */
export function openFailback(ring: Ring, options: Omit<FailbackOptions, 'fellows' | 'say'>): Failback | null {
  if (options.failback === 0) return null
  const fellows = () => ring.others().map(({ meta }): Fellow => decodeMetadata(meta) ?? { announces: true })
  const failback = new Failback({ ...options, fellows, say: (seniority) => ring.say({ seniority }) })
  ring.onChange(() => failback.membersChanged())
  return failback
}

export class Failback {
  readonly #options: FailbackOptions
  #seniority: Seniority = { turn: 0, waits: true }
  #latestTurn = 0
  #hasBegun = false
  #isAlone = true
  /** Another node answers for an address, or did at the first plan. */
  #othersAnswer = false
  /** The last value of the annotation metallb.io/settle; undefined before our Node is known. */
  #order: string | null | undefined
  #timer: Timer | undefined
  #listener: (findings: readonly Finding[]) => void = () => {}
  #isTold = false
  /** The process has had a pause, and asks the others what has happened meanwhile. */
  #resuming = 0

  constructor(options: FailbackOptions) {
    this.#options = options
    options.say(this.#seniority)
  }

  /** The listener gets the finding `nodeWaits`, or none when the wait is over. */
  onFindings(listener: (findings: readonly Finding[]) => void): void {
    this.#listener = listener
  }

  /** Call this when the members, or what they tell, have changed. */
  membersChanged(): void {
    const active = this.#options.fellows().filter(({ announces }) => announces)
    for (const { seniority } of active) this.#latestTurn = Math.max(this.#latestTurn, seniority?.turn ?? 0)
    const wasAlone = this.#isAlone
    this.#isAlone = active.length === 0
    // A node that has lost all others may be the one that is cut off. If they were dead, they return with a later turn.
    if (!this.#hasBegun || (this.#isAlone && !wasAlone)) this.#comesBack()
    else this.#set(this.#seniority)
  }

  /** Takes a Service after it was planned. */
  planned({ l2 }: Pick<Planned, 'l2'>): void {
    if (l2?.announce === false && l2.ahead !== undefined) this.#othersAnswer = true
  }

  /** Takes the exchange with the ring that follows a pause of this process, and resolves with it. */
  async resumes(exchange: Promise<void>): Promise<void> {
    this.#resuming++
    await exchange.finally(() => this.#resuming--)
  }

  /** Others had declared this node dead. Without a pause, they may be the ones that were cut off. */
  refuted(): void {
    if (this.#resuming > 0) this.#comesBack()
  }

  /** The memberlist's link was down for so long that others have marked this node dead. */
  returnAfterOutage(): void {
    this.#comesBack()
  }

  /** The first plan is made. A node that holds nothing back has nothing to wait for, as in a new cluster. */
  begins(): void {
    this.#hasBegun = true
    const counts = this.#options.fellows().every(({ seniority }) => seniority !== undefined)
    this.#set({ ...this.#seniority, waits: counts && this.#othersAnswer })
  }

  /** Others have taken this node's addresses, or may take them. */
  #comesBack(): void {
    this.#stopTimer()
    const turn = Math.max(this.#latestTurn, this.#hasBegun ? this.#seniority.turn : 0) + 1
    this.#set({ turn: Math.min(turn, LAST_TURN), waits: true })
  }

  /** Takes the annotation metallb.io/settle of our Node. Each new value ends the wait. */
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
