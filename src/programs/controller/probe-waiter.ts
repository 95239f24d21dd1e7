// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks the new pools whose first free addresses a speaker is about to probe, so that a pool which is applied together
 * with its Services does not give out the addresses of live hosts. A pool is awaited only if a live speaker has reported that
 * it probes the pool's network.
 */
import type { Clock, Timer } from '../../lib/clock.ts'
import { parseCidr } from '../../lib/prefix.ts'
import type { Model } from '../../model/model.ts'
import { identifyPool } from '../../model/network.ts'
import { isInNetwork, type Pool } from '../../model/pool.ts'
import type { ProbeProgress } from './known-networks.ts'

/** Leaves time to write the address, so that a Service has it within a second. */
export const MAX_PROBE_WAIT_MS = 900

export type ProbeWaiterOptions = Readonly<{
  clock: Clock
  listProbeProgress(): readonly ProbeProgress[]
  /** Called when the wait for a pool has timed out, so that `update` would return something else. */
  onTimeout(): void
}>

type Candidate = Readonly<{ pool: Pool; id: string; isAdvertised: boolean }>

export class ProbeWaiter {
  readonly #options: ProbeWaiterOptions
  /** Undefined before the first update. */
  #model: Model | null | undefined
  /** By name: the pools that are announced on Layer 2, or may be in a moment. */
  #candidates: ReadonlyMap<string, Candidate> = new Map()
  /** By the name of a new or changed pool. A further change does not extend the wait. */
  readonly #timers = new Map<string, Timer>()

  constructor(options: ProbeWaiterOptions) {
    this.#options = options
  }

  /**
   * Takes the configuration in use, and returns the names of the pools to wait for. The pools of the first call are not
   * new, so neither a restart nor a change of the leader delays an allocation.
   */
  update(model: Model | null): ReadonlySet<string> {
    if (model !== this.#model) this.#configure(model)
    if (this.#timers.size === 0) return new Set()
    const speakers = this.#options.listProbeProgress().filter(({ node }) => model?.nodes.get(node)?.isLost === false)
    return new Set(this.#timers.keys().filter((name) => isProbeExpected(this.#candidates.get(name), speakers)))
  }

  close(): void {
    for (const timer of this.#timers.values()) timer.cancel()
    this.#timers.clear()
  }

  #configure(model: Model | null): void {
    const [isFirst, before] = [this.#model === undefined, this.#candidates]
    this.#model = model
    this.#candidates = new Map(model ? listCandidates(model).map((one) => [one.pool.name, one]) : [])
    if (isFirst) return
    for (const [name, { id, isAdvertised }] of this.#candidates) {
      const known = before.get(name)
      const isNew = known?.id !== id || (isAdvertised && !known.isAdvertised)
      if (!isNew || this.#timers.has(name)) continue
      const expire = () => {
        this.#timers.delete(name)
        this.#options.onTimeout()
      }
      this.#timers.set(name, this.#options.clock.after(MAX_PROBE_WAIT_MS, expire))
    }
  }
}

/** A pool without any advertisement counts, too: `kubectl apply` creates the L2Advertisement a moment after the pool. */
function listCandidates({ pools, l2ByPool, bgpByPool }: Model): readonly Candidate[] {
  return pools.flatMap((pool) => {
    const isAdvertised = (l2ByPool.get(pool.name) ?? []).length > 0
    const isBgpOnly = !isAdvertised && (bgpByPool.get(pool.name) ?? []).length > 0
    return isBgpOnly ? [] : { pool, id: identifyPool(pool), isAdvertised }
  })
}

/** Whether the pool is in a probed network for which no speaker has reported the pool yet. */
function isProbeExpected(candidate: Candidate | undefined, speakers: readonly ProbeProgress[]): boolean {
  if (!candidate) return false
  const pending = new Set(speakers.flatMap(({ probedNetworks }) => probedNetworks))
  for (const { probedNetworks, probedPools } of speakers)
    if (probedPools.includes(candidate.id)) for (const prefix of probedNetworks) pending.delete(prefix)
  return pending.values().some((prefix) => {
    const network = parseCidr(prefix)
    return network !== undefined && isInNetwork(candidate.pool, network)
  })
}
