// SPDX-License-Identifier: Apache-2.0
/**
 * Delays allocation from a new pool until a speaker has probed its first free addresses, so that a pool that is applied
 * together with its Services does not allocate the addresses of live hosts. The controller waits only if a live speaker
 * reports that it probes the pool's network.
 */

import type { NewPoolProbeProgress } from '../cluster-state/node-networks.ts'
import type { Clock, Timer } from '../lib/clock.ts'
import type { ConfigModel } from '../model/config/config-model.ts'
import { formatPoolNameWithRangeHash } from '../model/node/node-network.ts'
import { doesPoolOverlapNetwork, type Pool } from '../model/pool/pool.ts'
import { parseCidr } from '../net/prefix.ts'

/**
 * Maximum time for which allocation from a new pool waits for the speakers' ARP or NDP probes. It leaves time for the
 * status write, so that a Service gets its address within a second.
 */
export const MAX_NEW_POOL_PROBE_WAIT_MS = 900

export type NewPoolProbeWaiterOptions = Readonly<{
  clock: Clock
  listProbeProgress(): readonly NewPoolProbeProgress[]
  /** Called when the wait for a pool times out, which changes the result of `update`. */
  onTimeout(): void
}>

/** A pool that may have to be probed. Speakers report a finished pool by its `id`, which changes with its ranges. */
type Candidate = Readonly<{ pool: Pool; id: string; isAdvertised: boolean }>

/**
 * Tracks the new pools from which allocation is delayed until speakers have probed their free addresses with ARP or
 * NDP.
 */
export class NewPoolProbeWaiter {
  readonly #options: NewPoolProbeWaiterOptions
  /** The configuration passed to the last `update`; undefined before the first call. */
  #model: ConfigModel | null | undefined
  /** The pools that are announced on Layer 2 or may be shortly, keyed by name. */
  #candidates: ReadonlyMap<string, Candidate> = new Map()
  /** Wait timers of new or changed pools, keyed by name. A further change does not extend the wait. */
  readonly #timers = new Map<string, Timer>()

  constructor(options: NewPoolProbeWaiterOptions) {
    this.#options = options
  }

  /**
   * Sets the configuration in use and returns the names of the pools to wait for. Pools in the first call are not
   * treated as new, so neither a restart nor a leader change delays allocation.
   */
  update(model: ConfigModel | null): ReadonlySet<string> {
    if (model !== this.#model) this.#configure(model)
    if (this.#timers.size === 0) return new Set()

    const existsAndIsReachable = (node: string) => model?.nodes.get(node)?.isUnreachable === false
    const speakers = this.#options.listProbeProgress().filter(({ node }) => existsAndIsReachable(node))
    return new Set(this.#timers.keys().filter((name) => isProbeExpected(this.#candidates.get(name), speakers)))
  }

  close(): void {
    for (const timer of this.#timers.values()) timer.cancel()
    this.#timers.clear()
  }

  /** Starts a wait for each pool that is new, has new ranges, or has just got its first L2Advertisement. */
  #configure(model: ConfigModel | null): void {
    const isFirstCall = this.#model === undefined
    const previousCandidates = this.#candidates

    const candidates = model ? listCandidates(model, previousCandidates) : []
    this.#model = model
    this.#candidates = new Map(candidates.map((candidate) => [candidate.pool.name, candidate]))

    // The pools of the first call are not new, so a restart or a leader change does not delay allocation.
    if (isFirstCall) return

    for (const [name, { id, isAdvertised }] of this.#candidates) {
      const previous = previousCandidates.get(name)
      const hasNewRanges = previous?.id !== id
      const isNew = hasNewRanges || (isAdvertised && !previous.isAdvertised)
      if (!isNew || this.#timers.has(name)) continue

      const expire = () => {
        this.#timers.delete(name)
        this.#options.onTimeout()
      }
      this.#timers.set(name, this.#options.clock.after(MAX_NEW_POOL_PROBE_WAIT_MS, expire))
    }
  }
}

/**
 * Returns the pools that may be announced on Layer 2. This includes pools without any advertisement, because `kubectl
 * apply` creates the L2Advertisement just after the pool.
 */
function listCandidates(
  { pools, l2ByPool, bgpByPool }: ConfigModel,
  previousCandidates: ReadonlyMap<string, Candidate>,
): readonly Candidate[] {
  return pools.flatMap((pool) => {
    const isAdvertised = (l2ByPool.get(pool.name) ?? []).length > 0
    const isBgpOnly = !isAdvertised && (bgpByPool.get(pool.name) ?? []).length > 0
    if (isBgpOnly) return []

    const previous = previousCandidates.get(pool.name)
    return { pool, id: previous?.pool === pool ? previous.id : formatPoolNameWithRangeHash(pool), isAdvertised }
  })
}

/**
 * Returns whether a probe result for the pool is still to come. That is so if the pool overlaps a network that some
 * speakers cover, and none of those speakers has finished the pool.
 */
function isProbeExpected(candidate: Candidate | undefined, speakers: readonly NewPoolProbeProgress[]): boolean {
  if (!candidate) return false

  // One speaker's probes are enough for a network, even if several speakers are attached to it.
  const finishedSpeakers = speakers.filter(({ finishedPools }) => finishedPools.includes(candidate.id))
  const finishedNetworks = new Set(finishedSpeakers.flatMap(({ coveredNetworks }) => coveredNetworks))
  const allCoveredNetworks = new Set(speakers.flatMap(({ coveredNetworks }) => coveredNetworks))
  const unfinishedNetworks = allCoveredNetworks.difference(finishedNetworks)

  return unfinishedNetworks.values().some((prefix) => {
    const network = parseCidr(prefix)
    return network !== undefined && doesPoolOverlapNetwork(candidate.pool, network)
  })
}
