// SPDX-License-Identifier: Apache-2.0

import type { Ledger, PoolCounters } from '../../ipam/ledger.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import { jsonInteger } from '../../lib/json-integer.ts'
import type { Writer } from '../daemon/writer.ts'
import type { SessionCount } from './sessions.ts'
import type { Statuses } from './statuses.ts'

/** At most one write per second and object: counters are for people, and each write wakes every watcher. */
const INTERVAL_MS = 1000

/** What the status of an object of the configuration should say. */
export type PacedStatus = Readonly<{ kind: string; name: string; says: Readonly<Record<string, bigint | string>> }>

export type PacedStatusesOptions = Readonly<{
  wanted(): Iterable<PacedStatus>
  statuses: Statuses
  writer: Writer
  clock: Clock
  namespace: string
}>

/** Keeps the counters in the status of IPAddressPools and BGPPeers right; unchanged ones are not written again. */
export class PacedStatuses {
  readonly #options: PacedStatusesOptions
  #timer: Timer | null = null
  #lastMs = Number.NEGATIVE_INFINITY
  #ended = false

  constructor(options: PacedStatusesOptions) {
    this.#options = options
  }

  /** Call it after a possible change; the counters are written soon. */
  poke(): void {
    if (this.#timer || this.#ended) return
    const { clock } = this.#options
    const delayMs = Math.max(0, this.#lastMs + INTERVAL_MS - clock.monotonicMs())
    this.#timer = clock.after(delayMs, () => this.#write())
  }

  /** Writes pending counters immediately, then nothing more. */
  close(): void {
    this.#ended = true
    if (!this.#timer) return
    this.#timer.cancel()
    this.#write()
  }

  /** Writes nothing more. */
  drop(): void {
    this.#ended = true
    this.#timer?.cancel()
  }

  #write(): void {
    const { wanted, statuses, writer, clock, namespace } = this.#options
    this.#timer = null
    this.#lastMs = clock.monotonicMs()
    for (const { kind, name, says } of wanted()) {
      const told = statuses.get(kind, name)
      const asRead = mapped(says, Number)
      if (Object.entries(asRead).every(([field, value]) => told?.[field] === value)) continue
      statuses.set(kind, name, asRead)
      const status = mapped(says, jsonInteger)
      writer.status({ object: { kind, namespace, name }, status, annotations: {} }, ({ type }) => {
        if (type === 'gone') statuses.unset(kind, name) // a new object of that name has no status yet
      })
    }
  }
}

/**
 * With the integers as doubles, it is what JSON.parse returns of a status. Beyond their precision, the assigned addresses
 * of a pool show each change.
 */
function mapped(says: PacedStatus['says'], ofInteger: (value: bigint) => unknown): Readonly<Record<string, unknown>> {
  const entries = Object.entries(says)
  return Object.fromEntries(entries.map(([key, value]) => [key, typeof value === 'bigint' ? ofInteger(value) : value]))
}

/**
 * The status of BGPPeers, for the column `Sessions` of `kubectl get`: `2/3` if two of three sessions are up. A BGPPeer of
 * which no node says anything gets none, because MetalLB's speakers never do; one that has a status then says `0/0`.
 */
export function* peerStatuses(
  peers: Iterable<string>,
  sessions: ReadonlyMap<string, SessionCount>,
  statuses: Pick<Statuses, 'get'>,
): Generator<PacedStatus> {
  for (const name of peers) {
    const count = sessions.get(name)
    if (!count && statuses.get('BGPPeer', name)?.['sessions'] === undefined) continue
    const { up, wanted } = count ?? { up: 0, wanted: 0 }
    yield { kind: 'BGPPeer', name, says: { sessions: `${up}/${wanted}` } }
  }
}

/** No person needs an exact number of free addresses from here on. */
const MANY = 1_000_000_000n

/** The statuses of all pools. Only a pool that keeps addresses, or did so, has the column `Kept`. */
export function poolStatuses(ledger: Ledger, statuses: Pick<Statuses, 'get'>): readonly PacedStatus[] {
  return ledger
    .counters()
    .map(poolStatus)
    .map((status) => {
      const { kind, name, says } = status
      if (!ledger.pool(name)?.keepMs && statuses.get(kind, name)?.['kept'] === undefined) return status
      return {
        kind,
        name,
        says: { ...says, kept: String(ledger.fill(name, 'ipv4').kept + ledger.fill(name, 'ipv6').kept) },
      }
    })
}

/** The status of an IPAddressPool: its counters, as numbers and as the columns of `kubectl get`. */
export function poolStatus({ name, ...counters }: PoolCounters): PacedStatus {
  const { assignedIPv4, availableIPv4, assignedIPv6, availableIPv6 } = counters
  const numbers = { assignedIPv4, availableIPv4, assignedIPv6, availableIPv6 }
  return { kind: 'IPAddressPool', name, says: { ...numbers, ...textsOf(numbers) } }
}

/** `3` and `253`, or `3 IPv4, 1 IPv6` and `253 IPv4, many IPv6` if the pool has both. */
function textsOf(pool: Omit<PoolCounters, 'name'>): Readonly<{ inUse: string; free: string }> {
  const families = [
    { name: 'IPv4', inUse: pool.assignedIPv4, free: pool.availableIPv4 },
    { name: 'IPv6', inUse: pool.assignedIPv6, free: pool.availableIPv6 },
  ].filter(({ inUse, free }) => inUse + free > 0n)
  const textOf = (count: 'inUse' | 'free') =>
    families
      .map(
        (family) => `${family[count] < MANY ? family[count] : 'many'}${families.length === 1 ? '' : ` ${family.name}`}`,
      )
      .join(', ')
  return { inUse: textOf('inUse'), free: textOf('free') }
}
