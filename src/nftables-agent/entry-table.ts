// SPDX-License-Identifier: Apache-2.0
import { getTenantOfKey, TenantQuota } from '../lib/tenant-fair-share.ts'
import {
  encodeAddressRecords,
  encodeAllowedInterfaceRecord,
  encodeAllowedSourceRangeRecord,
  encodeDeleteEntryRecord,
  encodePortRecord,
  getBucketZeroKey,
  getEntryKey,
  isLooseReversePathRecord,
  isRetainableRecord,
  type ServiceForwardingRules,
} from './agent-protocol.ts'

/**
 * Maximum number of connection forwarding entries per namespace, over both IP families and including retained copies.
 * Two namespaces at this limit still fit within the nftables agent's limit for one family.
 */
export const MAX_ENTRIES_PER_NAMESPACE = 60_000

/**
 * Holds the encoded entries of all Services for one table of the nftables agent, and tracks their changes. Several
 * Services may reference one entry, because they share an address or the address is moving between them. The entry
 * remains until the last of these Services releases it.
 */
export class EntryTable {
  /** Records by Service. They are stored as latin1 strings, which need less memory than Buffers. */
  readonly #lists = new Map<string, readonly string[]>()
  /** For each entry key, the records that Services have for it. The last record wins. */
  readonly #records = new Map<string, string[]>()
  /** The names in `#lists` that were created by `retain`. */
  readonly #copies = new Set<string>()
  /**
   * Interface records with a loose reverse-path check, by the key of their address's bucket 0. Most nodes have none.
   */
  readonly #looseRecords = new Map<string, readonly string[]>()
  readonly #changes = new Map<string, Buffer>()
  readonly #quota: TenantQuota
  /** The Services whose forwarding entries were left out, because their namespace had reached its limit when they were set. */
  readonly overQuota = new Set<string>()

  constructor(maxEntriesPerNamespace = MAX_ENTRIES_PER_NAMESPACE) {
    this.#quota = new TenantQuota(maxEntriesPerNamespace)
  }

  /** Returns the number of entries in both IP families. */
  get size(): number {
    return this.#records.size
  }

  /** Returns the number of records that `drainChanges` would return. */
  get changed(): number {
    return this.#changes.size
  }

  /**
   * Replaces the entries of a Service and returns whether they changed. If the namespace would exceed its quota, only
   * the `rejects` are kept, because they prevent routing loops and need just one entry per address.
   */
  set(service: string, list: ServiceForwardingRules): boolean {
    const encodeRejects = () => encodeList({ ...list, forwards: [] })
    return this.setRecords(service, encodeList(list), list.forwards.length > 0 ? encodeRejects : null)
  }

  /**
   * Replaces the `put` records of a Service and returns whether they changed. If the namespace would exceed its quota,
   * the result of `getFallback` is stored instead. With null, the quota does not apply.
   */
  setRecords(service: string, puts: readonly Buffer[], getFallback: (() => readonly Buffer[]) | null): boolean {
    const namespace = getTenantOfKey(service)
    const before = this.#lists.get(service) ?? []
    let records = puts.map((put) => put.toString('latin1'))
    const growth = records.length - before.length

    this.overQuota.delete(service)
    if (getFallback && growth > 0 && !this.#quota.allows(namespace, growth)) {
      this.overQuota.add(service)
      records = getFallback().map((put) => put.toString('latin1'))
    }
    this.#quota.charge(namespace, records.length - before.length)

    const isUnchanged = before.length === records.length && before.every((record, index) => record === records[index])
    if (isUnchanged) return false
    if (records.length === 0) this.#lists.delete(service)
    else this.#lists.set(service, records)

    // Each entry has a list with one record from every Service that needs the entry. The last record of the list is in
    // effect. Remove the Service's old records from these lists, and then append its new records.
    //
    // A record does not name its owner, so a list may hold several equal records. The records of retained copies (see
    // `retain`) are at the front of a list and must stay there. A retained copy therefore removes the first equal
    // record, and a Service removes the last.
    const isRetainedCopy = this.#copies.has(service)
    for (const record of before) {
      this.#updateEntry(record, (entryRecords) => {
        const index = isRetainedCopy ? entryRecords.indexOf(record) : entryRecords.lastIndexOf(record)
        return entryRecords.toSpliced(index, 1)
      })
    }
    this.#copies.delete(service)

    // Unlike a spread, `concat` reserves no spare capacity, which would cost 130 bytes per entry.
    for (const record of records) this.#updateEntry(record, (entryRecords) => entryRecords.concat(record))
    return true
  }

  /**
   * Copies the forwarding entries of a Service to the unused name `copy`, where they stay until that name is set to an
   * empty list. The entries of any Service take precedence over the copies, so the kernel's rules do not change.
   * Nothing is copied if the copies would exceed the quota of the namespace.
   */
  retain(service: string, copy: string): void {
    const records = (this.#lists.get(service) ?? []).filter((record) =>
      isRetainableRecord(Buffer.from(record, 'latin1')),
    )
    if (records.length === 0 || !this.#quota.allows(getTenantOfKey(copy), records.length)) return

    this.#quota.charge(getTenantOfKey(copy), records.length)
    this.#lists.set(copy, records)
    this.#copies.add(copy)
    // The last record of an entry is in effect, so the copy goes to the front.
    for (const record of records) {
      const key = getEntryKey(Buffer.from(record, 'latin1'))
      this.#records.get(key)?.unshift(record)
    }
  }

  /** Returns a `put` or `delete` record for each entry modified since the last call, and clears the pending changes. */
  drainChanges(): Buffer[] {
    const changes = [...this.#changes.values()]
    this.#changes.clear()
    return changes
  }

  /**
   * Returns a `put` record for each connection forwarding entry, which together form the full list for the nftables
   * agent.
   */
  all(): Buffer[] {
    const puts = [...this.#records.values()].map((records) => Buffer.from(records.at(-1) ?? '', 'latin1'))
    return puts.filter((put) => !isLooseReversePathRecord(put) || this.#isUnanimous(put))
  }

  /**
   * Returns whether every Service that forwards for an address allows the loose reverse-path check on an interface. The
   * loose check is safe only if every forwarded packet stays in the network in which it arrived. All Services must
   * agree, because the kernel applies the check to all ports of the address.
   *
   * Each Service with forwarding targets has exactly one record for bucket 0. All of these Services therefore agree if
   * there are as many loose records as records for bucket 0.
   */
  #isUnanimous(loosePut: Buffer): boolean {
    const count = this.#records.get(getEntryKey(loosePut))?.length
    return count !== undefined && count === this.#records.get(getBucketZeroKey(loosePut))?.length
  }

  /**
   * Applies `change` to the list of records of the entry that `record` belongs to. Queues a `put` of the record that is
   * then in effect, or a `delete` if none is left.
   */
  #updateEntry(record: string, change: (entryRecords: readonly string[]) => string[]): void {
    const put = Buffer.from(record, 'latin1')
    const key = getEntryKey(put)
    const entryRecords = change(this.#records.get(key) ?? [])
    const recordInEffect = entryRecords.at(-1)

    const isDeleted = recordInEffect === undefined
    if (isDeleted) {
      this.#records.delete(key)
      this.#changes.set(key, encodeDeleteEntryRecord(put))
    } else {
      this.#records.set(key, entryRecords)
      this.#changes.set(key, Buffer.from(recordInEffect, 'latin1'))
    }

    // A loose reverse-path check applies only while all Services of the address allow it. `#isUnanimous` decides that
    // by counting the loose records and the records for bucket 0, so a change to either kind needs a new decision.
    if (isLooseReversePathRecord(put)) {
      const bucketZeroKey = getBucketZeroKey(put)
      const looseRecords = (this.#looseRecords.get(bucketZeroKey) ?? []).filter((other) => other !== record)
      if (!isDeleted) looseRecords.push(record)
      if (looseRecords.length > 0) this.#looseRecords.set(bucketZeroKey, looseRecords)
      else this.#looseRecords.delete(bucketZeroKey)

      this.#queueLooseRecords([record])
    } else {
      // This finds records only if the changed entry is a bucket 0.
      this.#queueLooseRecords(this.#looseRecords.get(key) ?? [])
    }
  }

  /** Queues a `put` for each loose reverse-path record that all Services of its address allow, and else a `delete`. */
  #queueLooseRecords(looseRecords: readonly string[]): void {
    for (const loose of looseRecords) {
      const loosePut = Buffer.from(loose, 'latin1')
      const update = this.#isUnanimous(loosePut) ? loosePut : encodeDeleteEntryRecord(loosePut)
      this.#changes.set(getEntryKey(loosePut), update)
    }
  }
}

/** Encodes the rules of a Service as `put` records: its ports, then the settings of each address, then the source ranges. */
function encodeList({ forwards, rejects }: ServiceForwardingRules): readonly Buffer[] {
  // The protocol represents the reject rule of an address as its port 0.
  const rejectRules = rejects.map((ip) => ({ ip, port: 0 }))
  const puts = [...forwards, ...rejectRules].map(encodePortRecord)

  // All ports of an address have the same targets and interfaces, so one entry for each address is enough.
  const byAddress = new Map(forwards.map((entry) => [`${entry.ip.family} ${entry.ip.bits}`, entry]))
  for (const entry of byAddress.values()) {
    const { ip, targets, buckets, links = [] } = entry
    puts.push(...encodeAddressRecords(entry))

    // A loose reverse-path record is a vote to relax the check for all Services of the address (see `#isUnanimous`).
    // A Service without targets gets no vote, because it has no influence on where packets are forwarded.
    const hasTargets = targets.length > 0 || buckets !== undefined
    const interfacePuts = links.map((link) => encodeAllowedInterfaceRecord(ip, link))
    puts.push(...interfacePuts.filter((put) => hasTargets || !isLooseReversePathRecord(put)))
  }

  for (const { ip, port, sourceRanges = [] } of forwards) {
    puts.push(...sourceRanges.map((range) => encodeAllowedSourceRangeRecord(ip, port, range)))
  }
  return puts
}
