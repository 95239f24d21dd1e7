// SPDX-License-Identifier: Apache-2.0
/** Decides which frames of the roll call the switches of a history pass. */
import * as fc from 'fast-check'
import { createSeededRandom } from '../../framework/seeded-random.ts'
import type { HistoryContext } from './history.ts'

/** `blocked` stands for a switch that drops the frames, and for speakers that do not know them. */
export type RollCallDelivery = 'reliable' | 'lossy' | 'blocked'

export const ROLL_CALL_DELIVERIES = fc.constantFrom<RollCallDelivery[]>('reliable', 'lossy', 'lossy', 'blocked')

const LOSS_PROBABILITY = 0.3
/** A lossy switch loses single frames. It passes all that follow between the same two nodes for this long. */
const MIN_LOSS_GAP_MS = 600

export class RollCallMedium {
  readonly #delivery: RollCallDelivery
  readonly #clock: HistoryContext['clock']
  readonly #random: () => number
  readonly #lostMs = new Map<string, number>()

  constructor(delivery: RollCallDelivery, { clock, seed }: HistoryContext) {
    this.#delivery = delivery
    this.#clock = clock
    this.#random = createSeededRandom(seed + 2)
  }

  /** Returns whether a frame passes between two connected nodes, whose link loses the share `loss` of all packets. */
  passes(from: string, to: string, loss: number): boolean {
    if (this.#delivery === 'blocked' || this.#random() < loss) return false
    if (this.#delivery === 'reliable') return true

    const pair = [from, to].toSorted().join(' ')
    const nowMs = this.#clock.monotonicMs()
    const mayLose = nowMs - (this.#lostMs.get(pair) ?? -Infinity) >= MIN_LOSS_GAP_MS
    if (!mayLose || this.#random() >= LOSS_PROBABILITY) return true

    this.#lostMs.set(pair, nowMs)
    return false
  }
}
