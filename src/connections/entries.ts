// SPDX-License-Identifier: Apache-2.0
import { getTenant, TenantQuota } from '../lib/fair-share.ts'
import {
  type ConnectionList,
  encodeDelete,
  encodeIcmpPut,
  encodeLinkPut,
  encodePut,
  encodeSourcePut,
  entryKey,
  getIcmpKey,
  isLoosePut,
  isRejectPut,
} from './codec.ts'

/** Of both IP families together, with retained copies. Two namespaces at this limit leave room in the MOST_ENTRIES of a family. */
export const MAX_ENTRIES_PER_NAMESPACE = 60_000

/**
 * The lists of all Services as records, and what has changed in them. Several Services may name the same entry: they
 * share an address, or one takes it from the other. The entry stays until the last of them gives it up.
 */
export class Entries {
  /** Service → its records, as latin1: a string needs less memory than a Buffer. */
  readonly #lists = new Map<string, readonly string[]>()
  /** Entry → the records that Services have for it. The last one counts. */
  readonly #records = new Map<string, string[]>()
  /** The names in `#lists` that `retain` has made. */
  readonly #copies = new Set<string>()
  /** By the key of an address's ICMP entry, its interface records with a loose reverse-path check. Most nodes have none. */
  readonly #looseRecords = new Map<string, readonly string[]>()
  readonly #changes = new Map<string, Buffer>()
  readonly #quota: TenantQuota
  /** The Services whose forwarding entries were left out, because their namespace had reached its limit when they were set. */
  readonly overQuota = new Set<string>()

  constructor(maxEntriesPerNamespace = MAX_ENTRIES_PER_NAMESPACE) {
    this.#quota = new TenantQuota(maxEntriesPerNamespace)
  }

  /** The number of entries, of both families. */
  get size(): number {
    return this.#records.size
  }

  /** The number of records that `takeChanges` would return. */
  get changed(): number {
    return this.#changes.size
  }

  /**
   * Replaces the list of a Service. Returns whether the list differs from the one before. A list that would take its namespace
   * beyond the limit keeps only its `rejects`, which prevent routing loops and are one for each address.
   */
  set(service: string, list: ConnectionList): boolean {
    const namespace = getTenant(service)
    const before = this.#lists.get(service) ?? []
    let records = encodeList(list)
    const growth = records.length - before.length
    this.overQuota.delete(service)
    if (list.finds.length > 0 && growth > 0 && !this.#quota.allows(namespace, growth)) {
      this.overQuota.add(service)
      records = encodeList({ ...list, finds: [] })
    }
    this.#quota.charge(namespace, records.length - before.length)
    if (before.length === records.length && before.every((record, index) => record === records[index])) return false
    if (records.length === 0) this.#lists.delete(service)
    else this.#lists.set(service, records)
    // A retained copy stands before the equal record of a Service, and must stay there when that Service goes.
    const find = (all: readonly string[], record: string) =>
      this.#copies.has(service) ? all.indexOf(record) : all.lastIndexOf(record)
    for (const record of before) this.#change(record, (all) => all.toSpliced(find(all, record), 1))
    this.#copies.delete(service)
    for (const record of records) this.#change(record, (all) => [...all, record])
    return true
  }

  /**
   * Copies the forwarding entries of a Service to the unused name `copy`, where they stay until that name is set to an empty
   * list. The entries of any Service take precedence over them, so the kernel's rules do not change.
   */
  retain(service: string, copy: string): void {
    const records = (this.#lists.get(service) ?? []).filter((record) => !isRejectPut(Buffer.from(record, 'latin1')))
    if (records.length === 0 || !this.#quota.allows(getTenant(copy), records.length)) return
    this.#quota.charge(getTenant(copy), records.length)
    this.#lists.set(copy, records)
    this.#copies.add(copy)
    for (const record of records) this.#records.get(entryKey(Buffer.from(record, 'latin1')))?.unshift(record)
  }

  /** Returns a `put` or `delete` for each entry that was touched since the last call, and forgets them. */
  takeChanges(): Buffer[] {
    const changes = [...this.#changes.values()]
    this.#changes.clear()
    return changes
  }

  /** Returns a `put` for each entry. */
  all(): Buffer[] {
    const puts = [...this.#records.values()].map((records) => Buffer.from(records.at(-1) ?? '', 'latin1'))
    return puts.filter((put) => !isLoosePut(put) || this.#isUnanimous(put))
  }

  /**
   * A loose check is safe only if every copy stays in the network in which the packet arrived. The kernel applies it to all
   * ports of the address, so all lists with forwarding targets must have it. Each of those lists has one ICMP record.
   */
  #isUnanimous(loosePut: Buffer): boolean {
    const count = this.#records.get(entryKey(loosePut))?.length
    return count !== undefined && count === this.#records.get(getIcmpKey(loosePut))?.length
  }

  #change(record: string, change: (all: readonly string[]) => string[]): void {
    const put = Buffer.from(record, 'latin1')
    const key = entryKey(put)
    const all = change(this.#records.get(key) ?? [])
    const last = all.at(-1)
    if (last === undefined) this.#records.delete(key)
    else this.#records.set(key, all)
    this.#changes.set(key, last === undefined ? encodeDelete(put) : Buffer.from(last, 'latin1'))
    if (isLoosePut(put)) {
      const icmpKey = getIcmpKey(put)
      const others = (this.#looseRecords.get(icmpKey) ?? []).filter((other) => other !== record)
      if (last !== undefined) others.push(record)
      if (others.length > 0) this.#looseRecords.set(icmpKey, others)
      else this.#looseRecords.delete(icmpKey)
    }
    // Only the key of an ICMP entry can be found in `#looseRecords`.
    for (const loose of isLoosePut(put) ? [record] : (this.#looseRecords.get(key) ?? [])) {
      const loosePut = Buffer.from(loose, 'latin1')
      this.#changes.set(entryKey(loosePut), this.#isUnanimous(loosePut) ? loosePut : encodeDelete(loosePut))
    }
  }
}

function encodeList({ finds, rejects }: ConnectionList): readonly string[] {
  const puts = [...finds, ...rejects.map((ip) => ({ ip, port: 0, ask: [] }))].map(encodePut)
  // All ports of an address have the same targets, so any of them gives those of its ICMP errors.
  const byAddress = new Map(finds.map((entry) => [`${entry.ip.family} ${entry.ip.bits}`, entry]))
  for (const { ip, ask } of byAddress.values()) if (ask.length > 0) puts.push(encodeIcmpPut(ip, ask))
  for (const { ip, ask, links = [] } of byAddress.values()) {
    const linkPuts = links.map((link) => encodeLinkPut(ip, link))
    // A list without targets says nothing about where copies go, so it must not relax the check for another list.
    puts.push(...linkPuts.filter((put) => ask.length > 0 || !isLoosePut(put)))
  }
  for (const { ip, port, sourceRanges = [] } of finds) {
    puts.push(...sourceRanges.map((range) => encodeSourcePut(ip, port, range)))
  }
  return puts.map((put) => put.toString('latin1'))
}
