// SPDX-License-Identifier: Apache-2.0
/**
 * Selects the free addresses that are checked with a single burst of ARP/NDP probes when a Layer 2 pool is created, and
 * rate-limits such bursts. Performs no I/O.
 */
import { formatPoolNameWithRangeHash, MAX_REPORTED_PROBED_POOLS } from '../../model/node/node-network.ts'
import type { Pool } from '../../model/pool/pool.ts'

/**
 * Maximum number of ARP/NDP probes in one burst that checks new pools for addresses in use. It is shared by all new
 * pools and both IP families.
 */
export const MAX_PROBES_PER_BURST = 32
/**
 * Maximum number of ARP/NDP probes per PROBE_BURST_RATE_WINDOW_MS in the bursts that check new pools for addresses in
 * use. The limit matters when pools are edited in a loop or a flapping link restarts the scan.
 */
export const MAX_PROBES_PER_WINDOW = 8 * MAX_PROBES_PER_BURST
export const PROBE_BURST_RATE_WINDOW_MS = 10_000

/**
 * The free addresses (in canonical text form) to check in one burst of ARP/NDP probes, and the IDs of their pools from
 * `formatPoolNameWithRangeHash`.
 */
export type ProbeBurst = Readonly<{ poolIds: readonly string[]; addresses: readonly string[] }>

/** Returns the free addresses of a pool that can be probed, in allocation order, as one list per IP family. */
export type FreePoolAddressLister = (pool: Pool) => readonly (readonly string[])[]

/** Plans the rate-limited bursts of ARP/NDP probes that check new pools for addresses in use. */
export class ProbeBurstPlanner {
  #pools: ReadonlyMap<string, Pool> = new Map()
  /** IDs of the pools that have not yet been part of a burst. */
  #newIds: readonly string[] = []
  #probedIds: readonly string[] = []
  #recentBursts: readonly Readonly<{ atMs: number; probes: number }>[] = []

  /** IDs of the current pools whose probe burst has completed, most recent first. */
  get probedPools(): readonly string[] {
    return this.#probedIds
  }

  /** Sets the pools that this speaker probes. A pool is new if it was not in the previous list with the same ranges. */
  setPools(pools: readonly Pool[]): void {
    const before = this.#pools
    this.#pools = new Map(pools.map((pool) => [formatPoolNameWithRangeHash(pool), pool]))
    this.#newIds = [...this.#pools.keys()].filter((id) => !before.has(id) || this.#newIds.includes(id))
    this.#probedIds = this.#probedIds.filter((id) => this.#pools.has(id))
  }

  /**
   * Returns the probe burst for the new pools, or null if there are none or the rate limit is exceeded. Afterwards no
   * pool counts as new, even if it got no burst. A later burst is not needed: the controller does not wait for one, and
   * the rate-limited scan covers every pool.
   */
  plan(nowMs: number, listCandidates: FreePoolAddressLister): ProbeBurst | null {
    // Each pool needs at least one probe, so a burst covers at most as many pools as it has probes.
    const poolIds = this.#newIds.slice(0, MAX_PROBES_PER_BURST)
    this.#newIds = []

    this.#recentBursts = this.#recentBursts.filter(({ atMs }) => nowMs - atMs < PROBE_BURST_RATE_WINDOW_MS)
    const probesInWindow = this.#recentBursts.reduce((sum, { probes }) => sum + probes, 0)
    const hasRoomForBurst = probesInWindow + MAX_PROBES_PER_BURST <= MAX_PROBES_PER_WINDOW
    if (poolIds.length === 0 || !hasRoomForBurst) return null

    // There is one list of candidates per pool and IP family. They are interleaved, so that each gets its share of the
    // burst: [a1, a2, a3] and [b1] become a1, b1, a2, a3.
    const pools = poolIds.flatMap((id) => this.#pools.get(id) ?? [])
    const candidateLists = pools.flatMap(listCandidates)
    const listRound = (round: number) => candidateLists.flatMap((list) => list[round] ?? [])
    const rounds = Array.from({ length: MAX_PROBES_PER_BURST }, (_, round) => listRound(round))
    const addresses = rounds.flat().slice(0, MAX_PROBES_PER_BURST)

    this.#recentBursts = [...this.#recentBursts, { atMs: nowMs, probes: addresses.length }]
    return { poolIds, addresses }
  }

  /** Records that the replies to this burst have been read. */
  complete({ poolIds }: ProbeBurst): void {
    const current = poolIds.filter((id) => this.#pools.has(id))
    this.#probedIds = [...new Set([...current, ...this.#probedIds])].slice(0, MAX_REPORTED_PROBED_POOLS)
  }
}
