// SPDX-License-Identifier: Apache-2.0
/** Selects the addresses that are probed at once when a Layer 2 pool is new, and limits how many those are. Pure. */
import { identifyPool, MAX_PROBED_POOLS } from '../../../model/network.ts'
import type { Pool } from '../../../model/pool.ts'

/** All new pools and both families share one burst. */
export const MAX_BURST_PROBES = 32
/** Bounds the probes when pools are edited in a loop, or a flapping link makes this speaker start over. */
export const MAX_PROBES_PER_WINDOW = 8 * MAX_BURST_PROBES
export const BURST_WINDOW_MS = 10_000

/** `poolIds` are from `identifyPool`; `addresses` are in canonical text. */
export type ProbeBurst = Readonly<{ poolIds: readonly string[]; addresses: readonly string[] }>

/** The free addresses of a pool that can be probed, in the order of allocation: one list for each family. */
export type CandidateLister = (pool: Pool) => readonly (readonly string[])[]

export class BurstPlanner {
  #pools: ReadonlyMap<string, Pool> = new Map()
  /** The ids of the pools that have not been part of a burst. */
  #newIds: readonly string[] = []
  #probedIds: readonly string[] = []
  #recentBursts: readonly Readonly<{ atMs: number; probes: number }>[] = []

  /** The ids of the current pools whose burst has ended, latest first. */
  get probedPools(): readonly string[] {
    return this.#probedIds
  }

  /** Sets the pools that this speaker probes. A pool is new if it was not in the previous list with the same ranges. */
  setPools(pools: readonly Pool[]): void {
    const before = this.#pools
    this.#pools = new Map(pools.map((pool) => [identifyPool(pool), pool]))
    this.#newIds = [...this.#pools.keys()].filter((id) => !before.has(id) || this.#newIds.includes(id))
    this.#probedIds = this.#probedIds.filter((id) => this.#pools.has(id))
  }

  /**
   * Returns the burst for the new pools; null if there are none, or if the rate limit allows no burst. Either way they are
   * no longer new: the controller does not wait for a later burst, and the paced probes cover every pool.
   */
  plan(nowMs: number, listCandidates: CandidateLister): ProbeBurst | null {
    const poolIds = this.#newIds.slice(0, MAX_BURST_PROBES)
    this.#newIds = []
    this.#recentBursts = this.#recentBursts.filter(({ atMs }) => nowMs - atMs < BURST_WINDOW_MS)
    const sent = this.#recentBursts.reduce((sum, { probes }) => sum + probes, 0)
    if (poolIds.length === 0 || sent + MAX_BURST_PROBES > MAX_PROBES_PER_WINDOW) return null
    const lists = poolIds.flatMap((id) => this.#pools.get(id) ?? []).flatMap(listCandidates)
    // Round robin, so that the first address of every pool comes before the second of any.
    const rounds = Array.from({ length: MAX_BURST_PROBES }, (_, at) => lists.flatMap((list) => list[at] ?? []))
    const addresses = rounds.flat().slice(0, MAX_BURST_PROBES)
    this.#recentBursts = [...this.#recentBursts, { atMs: nowMs, probes: addresses.length }]
    return { poolIds, addresses }
  }

  /** Records that the replies to this burst have been read. */
  complete({ poolIds }: ProbeBurst): void {
    const current = poolIds.filter((id) => this.#pools.has(id))
    this.#probedIds = [...new Set([...current, ...this.#probedIds])].slice(0, MAX_PROBED_POOLS)
  }
}
