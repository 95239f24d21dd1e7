// SPDX-License-Identifier: Apache-2.0

import type { Ledger, PoolCounters } from '../../ipam/ledger.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import { jsonInteger } from '../../lib/json-integer.ts'
import type { Writer } from '../daemon/writer.ts'
import type { SessionCount } from './sessions.ts'
import type { Statuses } from './statuses.ts'

/**
 * Minimum interval between status writes of one object. The counters are informational, and every write wakes all
 * watchers.
 */
const INTERVAL_MS = 1000

/** The desired status fields of an IPAddressPool or BGPPeer. */
export type PacedStatus = Readonly<{ kind: string; name: string; says: Readonly<Record<string, bigint | string>> }>

export type PacedStatusesOptions = Readonly<{
  wanted(): Iterable<PacedStatus>
  statuses: Statuses
  writer: Writer
  clock: Clock
  namespace: string
}>

/**
 * Writes the counters in the status of IPAddressPools and BGPPeers at most once per second, and skips unchanged
 * statuses.
 */
export class PacedStatuses {
  readonly #options: PacedStatusesOptions
  #timer: Timer | null = null
  #lastMs = Number.NEGATIVE_INFINITY
  #ended = false

  constructor(options: PacedStatusesOptions) {
    this.#options = options
  }

  /** Schedules a rate-limited write after the counters may have changed. */
  poke(): void {
    if (this.#timer || this.#ended) return
    const { clock } = this.#options
    const delayMs = Math.max(0, this.#lastMs + INTERVAL_MS - clock.monotonicMs())
    this.#timer = clock.after(delayMs, () => this.#write())
  }

  /** Writes the pending counters immediately and stops. */
  close(): void {
    this.#ended = true
    if (!this.#timer) return
    this.#timer.cancel()
    this.#write()
  }

  /** Stops without writing the pending counters. */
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
        if (type === 'gone') statuses.unset(kind, name) // A recreated object of the same name has no status yet.
      })
    }
  }
}

/**
 * Returns the status fields with each bigint passed through `convert`. With Number, the result matches what JSON.parse
 * returns for a stored status. A change that is lost to double precision still shows in the pool's assigned count.
 */
function mapped(says: PacedStatus['says'], ofInteger: (value: bigint) => unknown): Readonly<Record<string, unknown>> {
  const entries = Object.entries(says)
  return Object.fromEntries(entries.map(([key, value]) => [key, typeof value === 'bigint' ? ofInteger(value) : value]))
}

/**
 * Yields the status of each BGPPeer for the `Sessions` column of `kubectl get`, such as `2/3` if two of three sessions
 * are up. A BGPPeer without session reports gets no status, because MetalLB's speakers never report; if it already has
 * one, it is set to `0/0`.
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

/** Address counts from this value on are shown as "many". */
const MANY = 1_000_000_000n

/**
 * Builds the statuses of all IPAddressPools. The count of retained addresses is included only for pools that retain
 * addresses or once did.
 */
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

/**
 * Builds the status of an IPAddressPool, with its counters both as numbers and as text for the columns of `kubectl
 * get`.
 */
export function poolStatus({ name, ...counters }: PoolCounters): PacedStatus {
  const { assignedIPv4, availableIPv4, assignedIPv6, availableIPv6 } = counters
  const numbers = { assignedIPv4, availableIPv4, assignedIPv6, availableIPv6 }
  return { kind: 'IPAddressPool', name, says: { ...numbers, ...textsOf(numbers) } }
}

/**
 * Formats the used and free counts of a pool: `3` and `253`, or `3 IPv4, 1 IPv6` and `253 IPv4, many IPv6` for a
 * dual-stack pool.
 */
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
