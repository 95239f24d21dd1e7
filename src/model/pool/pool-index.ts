// SPDX-License-Identifier: Apache-2.0
import type { Ip, IpFamily } from '../../net/ip.ts'
import type { Pool } from './pool.ts'

type Entry = Readonly<{ first: bigint; last: bigint; pool: Pool }>

/**
 * Finds the pool that contains an address by binary search, which works because the pools of a configuration never
 * overlap.
 */
export class PoolIndex {
  readonly #entries: Readonly<Record<IpFamily, readonly Entry[]>>

  constructor(pools: readonly Pool[]) {
    const entries: Record<IpFamily, Entry[]> = { ipv4: [], ipv6: [] }
    for (const pool of pools) {
      for (const { range } of pool.blocks) entries[range.family].push({ first: range.first, last: range.last, pool })
    }

    for (const family of ['ipv4', 'ipv6'] as const) entries[family].sort((a, b) => (a.first < b.first ? -1 : 1))
    this.#entries = entries
  }

  find({ family, bits }: Ip): Pool | undefined {
    const entries = this.#entries[family]

    // Find the last entry that starts at or before the address.
    let low = 0
    let high = entries.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((entries[middle]?.first ?? 0n) <= bits) low = middle + 1
      else high = middle
    }

    const entry = entries[low - 1]
    return entry && bits <= entry.last ? entry.pool : undefined
  }

  /** Returns the pool that contains all of these addresses, or undefined if there is none. */
  findAll(ips: readonly Ip[]): Pool | undefined {
    const pools = new Set(ips.map((ip) => this.find(ip)))
    return pools.size === 1 ? [...pools][0] : undefined
  }
}
