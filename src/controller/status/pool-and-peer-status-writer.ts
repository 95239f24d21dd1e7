// SPDX-License-Identifier: Apache-2.0

import type { BgpSessionCount } from '../../cluster-state/bgp-session-index.ts'
import type { ConfigObjectStatusCache } from '../../cluster-state/config-object-status-cache.ts'
import type { StatusWriteQueue } from '../../daemon/status-write-queue.ts'
import type { AllocationTable, PoolCounters } from '../../ipam/allocation-table.ts'
import { runInBackground } from '../../lib/background-task.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import { runToCompletion } from '../../lib/steps.ts'
import { toLosslessJsonInt64 } from '../../lib/stringify-int64.ts'
import { TimeSlicer } from '../../lib/time-slicer.ts'
import type { BGPPeerStatus, IPAddressPoolStatus } from '../../model/resources.generated.ts'

/**
 * Minimum interval between status writes of one object. The counters are informational, and every write wakes all
 * watchers.
 */
const MIN_WRITE_INTERVAL_MS = 1000
/** Number of statuses that are compared before yielding to the event loop. */
const STATUSES_PER_STEP = 50

/** The desired status fields of an IPAddressPool or BGPPeer. */
export type DesiredPoolOrPeerStatus = Readonly<{
  kind: string
  name: string
  fields: Readonly<Record<string, bigint | string>>
}>

export type PoolAndPeerStatusWriterOptions = Readonly<{
  listDesired(): Iterable<DesiredPoolOrPeerStatus>
  statuses: ConfigObjectStatusCache
  writer: StatusWriteQueue
  clock: Clock
  namespace: string
}>

/**
 * Writes the counters in the status of IPAddressPools and BGPPeers at most once per second, and skips unchanged
 * statuses.
 */
export class PoolAndPeerStatusWriter {
  readonly #options: PoolAndPeerStatusWriterOptions
  readonly #timeSlicer = new TimeSlicer()
  #timer: Timer | null = null
  /** The latest pass over all statuses, which may be unfinished. */
  #pass: Generator<void, void> | null = null
  #lastMs = Number.NEGATIVE_INFINITY
  #isClosed = false

  constructor(options: PoolAndPeerStatusWriterOptions) {
    this.#options = options
  }

  /** Schedules a rate-limited write after the counters may have changed. */
  trigger(): void {
    if (this.#timer || this.#isClosed) return

    const { clock } = this.#options
    const delayMs = Math.max(0, this.#lastMs + MIN_WRITE_INTERVAL_MS - clock.monotonicMs())
    this.#timer = clock.after(delayMs, () => this.#startPass())
  }

  /** Writes the pending counters immediately and stops. */
  close(): void {
    if (this.#timer) this.#startPass()
    if (this.#pass) runToCompletion(this.#pass)
    this.drop()
  }

  /** Stops without writing the pending counters. */
  drop(): void {
    this.#isClosed = true
    this.#cancel()
  }

  #cancel(): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#pass?.return()
  }

  /** Starts a pass in place of the scheduled one. An unfinished pass ends, because its counters are older. */
  #startPass(): void {
    this.#cancel()
    this.#lastMs = this.#options.clock.monotonicMs()

    this.#pass = this.#write()
    runInBackground('writing the counters', this.#timeSlicer.run(this.#pass))
  }

  *#write(): Generator<void, void> {
    const { listDesired, statuses, writer, namespace } = this.#options

    let count = 0
    for (const { kind, name, fields } of listDesired()) {
      count++
      if (count % STATUSES_PER_STEP === 0) yield

      // The cache holds statuses as JSON.parse returns them, with numbers. Only the write has the exact 64-bit values.
      const current = statuses.get(kind, name)
      const desired = mapIntegers(fields, Number)
      const isUpToDate = Object.entries(desired).every(([field, value]) => current?.[field] === value)
      if (isUpToDate) continue

      statuses.set(kind, name, desired)
      const status = mapIntegers(fields, toLosslessJsonInt64)
      writer.enqueueStatus({ object: { kind, namespace, name }, status, annotations: {} }, ({ type }) => {
        if (type === 'gone') statuses.unset(kind, name) // A recreated object of the same name has no status yet.
      })
    }
  }
}

/**
 * Returns the status fields with each bigint passed through `convert`. If `convert` is Number, the result matches what
 * JSON.parse returns for a stored status.
 *
 * Number rounds a very large count of available addresses, which can hide a change. The change is still detected,
 * because the pool's count of assigned addresses changes too.
 */
function mapIntegers(
  fields: DesiredPoolOrPeerStatus['fields'],
  convert: (value: bigint) => unknown,
): Readonly<Record<string, unknown>> {
  const entries = Object.entries(fields)
  return Object.fromEntries(entries.map(([key, value]) => [key, typeof value === 'bigint' ? convert(value) : value]))
}

/**
 * Yields the status of each BGPPeer for the `Sessions` column of `kubectl get`, such as `2/3` if two of three sessions
 * are up. A BGPPeer without session reports gets no status, because MetalLB's speakers never report. If such a BGPPeer
 * already has a status, the status is set to `0/0`.
 */
export function* buildPeerStatuses(
  peers: Iterable<string>,
  sessions: ReadonlyMap<string, BgpSessionCount>,
  statuses: Pick<ConfigObjectStatusCache, 'get'>,
): Generator<DesiredPoolOrPeerStatus> {
  for (const name of peers) {
    const count = sessions.get(name)
    const hasStatus = statuses.get('BGPPeer', name)?.['sessions' satisfies keyof BGPPeerStatus] !== undefined
    if (!count && !hasStatus) continue

    const { up, configured } = count ?? { up: 0, configured: 0 }
    yield { kind: 'BGPPeer', name, fields: { sessions: `${up}/${configured}` } }
  }
}

/** Address counts from this value on are shown as "many". */
const MAX_EXACT_COUNT = 1_000_000_000n

/**
 * Yields the statuses of all IPAddressPools. The count of retained addresses is included only for pools that retain
 * addresses or once did.
 */
export function* buildPoolStatuses(
  table: AllocationTable,
  statuses: Pick<ConfigObjectStatusCache, 'get'>,
): Generator<DesiredPoolOrPeerStatus> {
  for (const counters of table.getCounters()) {
    const { kind, name, fields } = buildPoolStatus(counters)
    const pool = table.pool(name)
    // A reload may have removed the pool while the caller paused.
    if (!pool) continue

    const hasRetainedField = statuses.get(kind, name)?.['retained' satisfies keyof IPAddressPoolStatus] !== undefined
    const retained = table.getUsage(name, 'ipv4').retained + table.getUsage(name, 'ipv6').retained
    yield { kind, name, fields: pool.retainMs || hasRetainedField ? { ...fields, retained: String(retained) } : fields }
  }
}

/**
 * Builds the status of an IPAddressPool, with its counters both as numbers and as text for the columns of `kubectl
 * get`.
 */
export function buildPoolStatus({ name, ...counters }: PoolCounters): DesiredPoolOrPeerStatus {
  const { assignedIPv4, availableIPv4, assignedIPv6, availableIPv6 } = counters
  const numbers = { assignedIPv4, availableIPv4, assignedIPv6, availableIPv6 }
  return { kind: 'IPAddressPool', name, fields: { ...numbers, ...formatUsageColumns(numbers) } }
}

/**
 * Formats the used and free counts of a pool: `3` and `253`, or `3 IPv4, 1 IPv6` and `253 IPv4, many IPv6` for a
 * dual-stack pool.
 */
function formatUsageColumns(pool: Omit<PoolCounters, 'name'>): Readonly<{ inUse: string; free: string }> {
  const families = [
    { name: 'IPv4', inUse: pool.assignedIPv4, free: pool.availableIPv4 },
    { name: 'IPv6', inUse: pool.assignedIPv6, free: pool.availableIPv6 },
  ].filter(({ inUse, free }) => inUse + free > 0n)

  const formatCount = (count: bigint, family: string) => {
    const text = count < MAX_EXACT_COUNT ? String(count) : 'many'
    return families.length === 1 ? text : `${text} ${family}`
  }
  const formatColumn = (column: 'inUse' | 'free') =>
    families.map((family) => formatCount(family[column], family.name)).join(', ')
  return { inUse: formatColumn('inUse'), free: formatColumn('free') }
}
