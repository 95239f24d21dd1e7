// SPDX-License-Identifier: Apache-2.0
/**
 * Syncs the zones of one PowerDNS Pod. The syncer reads a zone once and then writes only differences. Every two seconds
 * it polls the serial number, to detect that another client has changed the zone, or that the server has restarted and
 * lost the zone.
 */

import type { Clock, Timer } from '../../../../lib/clock.ts'
import { WorkQueue } from '../../../../lib/workqueue.ts'
import {
  applyZoneContent,
  type DnsRecordSet,
  type DnsZoneContent,
  diffZoneRecords,
} from '../../policy/dns-zone-records.ts'
import type { DnsOrHaproxyPodSyncer } from './dns-haproxy-pod-syncers.ts'
import type { PowerDnsClient } from './powerdns-client.ts'

export type PowerDnsZoneSyncerOptions = Readonly<{
  server: Pick<PowerDnsClient, 'getSerial' | 'readZone' | 'createZone' | 'patchZone'>
  /** Returns the SOA record for a new zone. */
  buildSoa(zone: string): DnsRecordSet
  clock: Clock
  random(): number
}>

type CachedZone = Readonly<{ sets: readonly DnsRecordSet[]; serial: number | null }>

const POLL_INTERVAL_MS = 2000

/** Keeps the zones of one PowerDNS Pod in the desired state. */
export class PowerDnsZoneSyncer implements DnsOrHaproxyPodSyncer {
  readonly #options: PowerDnsZoneSyncerOptions
  readonly #queue: WorkQueue
  readonly #desired = new Map<string, DnsZoneContent>()
  /** Last known content of each zone on the server. */
  readonly #cached = new Map<string, CachedZone>()
  /** Zones whose serial number must be checked, because they may have been changed externally. */
  readonly #unverifiedZones = new Set<string>()
  /** The last write error of each failing zone. */
  readonly #failures = new Map<string, string>()
  #timer: Timer

  constructor(options: PowerDnsZoneSyncerOptions) {
    const { clock, random } = options
    this.#options = options
    this.#queue = new WorkQueue({
      name: 'writing the DNS zone',
      workers: 4,
      work: (zone) => this.#syncZone(zone),
      onError: (zone, { message }) => this.#failures.set(zone, message),
      clock,
      random,
    })
    this.#timer = clock.after(POLL_INTERVAL_MS, () => this.#poll())
  }

  set(zone: string, content: DnsZoneContent): void {
    this.#desired.set(zone, content)
    this.#queue.add(zone)
  }

  get failure(): string {
    return this.#failures.values().next().value ?? ''
  }

  /** Stops syncing. The server keeps its current records. */
  close(): void {
    this.#timer.cancel()
    this.#queue.close()
    this.#desired.clear()
  }

  #poll(): void {
    this.#timer = this.#options.clock.after(POLL_INTERVAL_MS, () => this.#poll())
    for (const zone of this.#desired.keys()) {
      this.#unverifiedZones.add(zone)
      this.#queue.add(zone)
    }
  }

  /** Creates the zone on the server, or writes the record sets that differ. Then caches the result with its serial. */
  async #syncZone(zone: string): Promise<void> {
    const { server, buildSoa } = this.#options
    const cached = await this.#takeVerifiedCache(zone)
    const current = cached?.sets ?? (await server.readZone(zone))

    // If this syncer was closed during the reads, it has no desired content any more, and another leader may be
    // writing.
    const desired = this.#desired.get(zone)
    if (!desired) return

    const isZoneMissing = current === null
    const changes = isZoneMissing ? [] : diffZoneRecords(current, desired)
    if (isZoneMissing) await server.createZone(zone, [buildSoa(zone), ...applyZoneContent([], desired)])
    else if (changes.length > 0) await server.patchZone(zone, changes)

    const isUnchanged = cached !== null && changes.length === 0
    const serial = isUnchanged ? cached.serial : await server.getSerial(zone)
    this.#cached.set(zone, { sets: applyZoneContent(current ?? [], desired), serial })
    this.#failures.delete(zone)
  }

  /**
   * Returns the cached content of a zone if it is still current, or null if it must be read. The entry is removed from
   * the cache until the sync succeeds.
   */
  async #takeVerifiedCache(zone: string): Promise<CachedZone | null> {
    const cached = this.#cached.get(zone) ?? null
    this.#cached.delete(zone)
    const needsVerification = this.#unverifiedZones.delete(zone)
    if (!cached || !needsVerification) return cached

    const serial = await this.#options.server.getSerial(zone)
    return serial === cached.serial ? cached : null
  }
}
