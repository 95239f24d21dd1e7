// SPDX-License-Identifier: Apache-2.0
import { AddressLists, addressesOf } from '../../ipam/address-lists.ts'
import { ReservationCache } from '../../ipam/reservation-cache.ts'
import { APPLY_PATCH, hasCode } from '../../kube/api.ts'
import { CONFIG_MAPS, pathOf } from '../../kube/resource.ts'
import { type Clock, sleep } from '../../lib/clock.ts'
import { parseIp } from '../../lib/ip.ts'
import type { Log } from '../../lib/log.ts'
import { type KubeObject, type ObjectEvent, RESERVATION } from '../../lib/object.ts'
import { WorkQueue } from '../../lib/workqueue.ts'
import {
  APPROVED_ADDRESSES,
  formatApproval,
  formatApprovals,
  isApprovalList,
  MAX_APPROVALS,
  parseApprovals,
} from '../../model/approved-addresses.ts'
import type { Model } from '../../model/model.ts'
import { parseNamespace } from '../../model/reservation.ts'
import { type AnnouncedService, NO_CLASS } from '../../model/service.ts'
import { FaultLog } from '../daemon/fault-log.ts'
import type { Place } from '../daemon/kept-configuration.ts'

export type AddressApproverOptions = Place & Readonly<{ mayWrite(): boolean; clock: Clock; log: Log }>

type ForeignService = Pick<AnnouncedService, 'loadBalancerClass' | 'ingress'>
type Pools = Pick<Model, 'pools' | 'poolIndex'>

/** Keeps one tenant from filling the list. */
export const MAX_APPROVALS_PER_NAMESPACE = 1000
/** The rate limit for writes, because every speaker receives the whole list each time. */
const WRITE_INTERVAL_MS = 1000

/**
 * Publishes which addresses speakers may announce for Services of other classes (model/approved-addresses.ts): those in a pool
 * that lists the class, unless they are reserved or retained for others. Every replica tracks the objects, and the leader writes.
 */
export class AddressApprover {
  readonly #options: AddressApproverOptions
  readonly #queue: WorkQueue
  readonly #faults: FaultLog
  readonly #closing = new AbortController()
  readonly #reservations = new ReservationCache((address) => this.#findClasses(address)?.length !== 0)
  /** The class of each Service of another class, and the addresses in its status. */
  readonly #classes = new Map<string, string>()
  readonly #addresses = new AddressLists()
  /** Null while there is no valid configuration. */
  #pools: Pools | null = null
  /** The ConfigMap as the watch has last reported it. */
  #stored: KubeObject | null = null
  #isStale = true
  #isLeading = false
  #wasTruncated = false

  constructor(options: AddressApproverOptions) {
    this.#options = options
    this.#faults = new FaultLog(options.log, `the ConfigMap ${APPROVED_ADDRESSES} could not be written for speakers`)
    this.#queue = new WorkQueue({
      name: 'approving addresses',
      workers: 1,
      work: () => this.#reconcile(),
      onFault: (_, fault) => this.#faults.say(fault),
      clock: options.clock,
      random: Math.random,
    })
  }

  /** Takes any event, and ignores all but those about AddressReservations and the ConfigMap. */
  apply(event: ObjectEvent): void {
    const { type, object } = event
    if (object.metadata.namespace !== this.#options.namespace) return
    if (isApprovalList(object)) {
      this.#stored = type === 'applied' ? object : null
      this.#isStale = true
    } else if (object.kind === RESERVATION) {
      const changed = this.#reservations.apply(event)
      this.#isStale ||= changed.some((address) => this.#addresses.first(address, '') !== undefined)
    }
  }

  /** Takes the Service with this key (`namespace/name`); undefined if it is deleted or of our class. */
  setService(key: string, service: ForeignService | undefined): void {
    const before = [this.#classes.get(key), ...this.#addresses.get(key)].join()
    if (service) this.#classes.set(key, service.loadBalancerClass ?? NO_CLASS)
    else this.#classes.delete(key)
    this.#addresses.set(key, service ? addressesOf(service) : [])
    this.#isStale ||= before !== [this.#classes.get(key), ...this.#addresses.get(key)].join()
  }

  /** Takes the pools in use. */
  setPools(pools: Pools): void {
    this.#pools = pools
    this.#reservations.reindex()
    this.#isStale = true
  }

  /** Writes the list if it has changed. Only the leader calls this, after it has passed on all events. */
  publish(): void {
    if (this.#isLeading && !this.#isStale) return
    this.#isLeading = true
    this.#isStale = false
    this.#queue.add(APPROVED_ADDRESSES)
  }

  /** Writes nothing more until the next `publish`. */
  stopLeading(): void {
    this.#isLeading = false
  }

  close(): void {
    this.#queue.close()
    this.#closing.abort()
  }

  /** Returns spec.announceClasses of the address's pool; null if it is in no known pool. */
  #findClasses(address: string): readonly string[] | null {
    const ip = parseIp(address)
    return (ip && this.#pools?.poolIndex.find(ip)?.announceClasses) ?? null
  }

  /** Returns the valid approvals within the limits. Stored ones come first, so that a full list withdraws no address. */
  #selectApprovals(stored: ReadonlySet<string>): ReadonlySet<string> {
    const valid = [...this.#classes].flatMap(([service, className]) =>
      this.#addresses.get(service).flatMap((address) => {
        const approval = formatApproval(service, address)
        // Speakers may still have a pool that this controller lacks, as while the CRDs are restored. They check the pool
        // themselves, so a stored approval stays, but none is added.
        const isListed = this.#findClasses(address)?.includes(className) ?? stored.has(approval)
        return isListed && this.#reservations.permits(service, address) ? [approval] : []
      }),
    )
    const selected = new Set<string>()
    const counts = new Map<string, number>()
    for (const approval of valid.toSorted((a, b) => Number(stored.has(b)) - Number(stored.has(a)))) {
      const namespace = parseNamespace(approval)
      const count = counts.get(namespace) ?? 0
      if (count >= MAX_APPROVALS_PER_NAMESPACE || selected.size >= MAX_APPROVALS) continue
      counts.set(namespace, count + 1)
      selected.add(approval)
    }
    const omitted = valid.find((approval) => !selected.has(approval))
    if (omitted !== undefined && !this.#wasTruncated)
      this.#options.log.warn(
        `some addresses of Services of other classes are not announced, such as ${omitted}: the limit is ${MAX_APPROVALS_PER_NAMESPACE} for a namespace and ${MAX_APPROVALS} in all; delete such Services, or add their class to --lb-class`,
      )
    this.#wasTruncated = omitted !== undefined
    return selected
  }

  async #reconcile(): Promise<void> {
    const { api, namespace, mayWrite, clock } = this.#options
    const object = this.#stored
    const isNeeded = object !== null || this.#pools?.pools.some(({ announceClasses }) => announceClasses.length > 0)
    if (!this.#isLeading || !isNeeded) return
    if (!mayWrite()) {
      // The Lease may still be renewed in time, and a revocation must not be lost then.
      await sleep(clock, WRITE_INTERVAL_MS, this.#closing.signal)
      return this.#queue.add(APPROVED_ADDRESSES)
    }
    const stored = object ? parseApprovals(object) : new Set<string>()
    const approvals = this.#selectApprovals(stored)
    if (!object || approvals.symmetricDifference(stored).size > 0) {
      // The version keeps a former leader from overwriting a newer list.
      const metadata = { name: APPROVED_ADDRESSES, namespace, resourceVersion: object?.metadata.resourceVersion }
      try {
        await api.request({
          method: 'PATCH',
          path: pathOf(CONFIG_MAPS, metadata),
          query: { fieldManager: 'metallb-controller', force: 'true' },
          contentType: APPLY_PATCH,
          body: { apiVersion: 'v1', kind: 'ConfigMap', metadata, data: formatApprovals(approvals) },
        })
        this.#faults.solved()
      } catch (thrown) {
        // After a conflict the watch delivers the newer version, and then the list is reconciled again.
        if (!hasCode(thrown, 'conflict')) throw thrown
      }
    }
    await sleep(clock, WRITE_INTERVAL_MS, this.#closing.signal)
  }
}
