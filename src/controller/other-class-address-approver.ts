// SPDX-License-Identifier: Apache-2.0
/** Decides on the leader which addresses of Services of other load balancer classes the speakers may announce. */

import { isDeepStrictEqual } from 'node:util'
import { ConfigMapPublisher } from '../daemon/configmap-publisher.ts'
import { Job } from '../daemon/job.ts'
import type { KubeApiWithNamespace } from '../daemon/last-good-configmap.ts'
import { type ControlPlaneAddress, isDeniedAsVip } from '../ipam/infrastructure-addresses.ts'
import { ReservedAddressOwnerCache } from '../ipam/reserved-address-owners.ts'
import { getStatusAddresses, ServiceAddressIndex } from '../ipam/service-address-index.ts'
import { hasKubeErrorCode } from '../kube/api.ts'
import type { Clock } from '../lib/clock.ts'
import { type KubeObject, type ObjectWatchEvent, RESERVATION_KIND } from '../lib/kube-object.ts'
import type { Log } from '../lib/log.ts'
import type { ConfigModel } from '../model/config/config-model.ts'
import {
  APPROVED_ADDRESSES_CONFIG_MAP,
  formatApprovedAddressEntry,
  formatApprovedAddressesData,
  isApprovedAddressesConfigMap,
  MAX_APPROVED_ADDRESSES,
  parseApprovedAddresses,
} from '../model/pool/other-class-address-allowlist.ts'
import { getNamespaceOfServiceKey } from '../model/pool/reservation.ts'
import { NO_LB_CLASS, type SpeakerCachedService } from '../model/service/service.ts'
import { parseIp } from '../net/ip.ts'

export type OtherClassAddressApproverOptions = KubeApiWithNamespace &
  Readonly<{ mayWrite(): boolean; clock: Clock; log: Log }>

type ForeignService = Pick<SpeakerCachedService, 'loadBalancerClass' | 'ingress'>
type Pools = Pick<ConfigModel, 'pools' | 'poolIndex'>

/**
 * Maximum number of addresses per namespace that speakers are allowed to announce for Services of other load balancer
 * classes, so that one tenant cannot fill the list.
 */
export const MAX_APPROVED_ADDRESSES_PER_NAMESPACE = 1000
/**
 * Minimum interval between ConfigMap writes. Writes are rate-limited because every speaker receives the whole list each
 * time.
 */
const WRITE_INTERVAL_MS = 1000
/** The `except` argument with which `findFirstService` considers every Service. */
const EXCEPT_NO_SERVICE = ''

/**
 * Publishes a ConfigMap with the addresses that speakers may announce for Services of other load balancer classes
 * (model/pool/other-class-address-allowlist.ts). An address is approved if its pool lists the class and the address is
 * not reserved or retained for another Service. Every replica tracks the objects; only the leader writes.
 */
export class OtherClassAddressApprover {
  readonly #options: OtherClassAddressApproverOptions
  readonly #publisher: ConfigMapPublisher<ReadonlySet<string>>
  readonly #job: Job
  readonly #reservations = new ReservedAddressOwnerCache((address) => this.#findClasses(address)?.length !== 0)
  /** Load balancer class and status addresses of each Service of another class, keyed by `namespace/name`. */
  readonly #classes = new Map<string, string>()
  readonly #addresses = new ServiceAddressIndex()
  /** The address pools in use; null while there is no valid configuration. */
  #pools: Pools | null = null
  /** The approved-addresses ConfigMap as last delivered by the watch. */
  #stored: KubeObject | null = null
  #vips: readonly ControlPlaneAddress[] = []
  #isStale = true
  #isLeading = false
  #wasTruncated = false

  constructor(options: OtherClassAddressApproverOptions) {
    this.#options = options
    this.#publisher = new ConfigMapPublisher({
      ...options,
      name: APPROVED_ADDRESSES_CONFIG_MAP,
      fieldManager: 'metallb-controller',
      encode: (approvals) => ({ data: formatApprovedAddressesData(approvals) }),
    })
    this.#job = new Job({
      ...options,
      name: 'approving addresses',
      run: () => this.#reconcile(),
      failureMessage: `failed to write ConfigMap ${APPROVED_ADDRESSES_CONFIG_MAP} for the speakers`,
      minIntervalMs: WRITE_INTERVAL_MS,
    })
  }

  /** Applies a watch event. Ignores all objects except AddressReservations and the approved-addresses ConfigMap. */
  apply(event: ObjectWatchEvent): void {
    const { type, object } = event
    if (object.metadata.namespace !== this.#options.namespace) return

    if (isApprovedAddressesConfigMap(object)) {
      this.#stored = type === 'applied' ? object : null
      this.#isStale = true
    } else if (object.kind === RESERVATION_KIND) {
      const changedAddresses = this.#reservations.apply(event)
      const affectsService = (address: string) =>
        this.#addresses.findFirstService(address, EXCEPT_NO_SERVICE) !== undefined
      this.#isStale ||= changedAddresses.some(affectsService)
    }
  }

  /**
   * Updates the tracked Service `key` (`namespace/name`). Pass undefined if it was deleted or has a class that this
   * controller handles.
   */
  setService(key: string, service: ForeignService | undefined): void {
    const before = [this.#classes.get(key), ...this.#addresses.get(key)]

    if (service) this.#classes.set(key, service.loadBalancerClass ?? NO_LB_CLASS)
    else this.#classes.delete(key)
    this.#addresses.set(key, service ? getStatusAddresses(service) : [])

    const after = [this.#classes.get(key), ...this.#addresses.get(key)]
    this.#isStale ||= !isDeepStrictEqual(before, after)
  }

  /** Sets the address pools in use and marks the approval list as stale. */
  setPools(pools: Pools): void {
    this.#pools = pools
    this.#reservations.reindex()
    this.#isStale = true
  }

  /** Sets the VIPs of the API server, which are approved for no Service. */
  setVips(vips: readonly ControlPlaneAddress[]): void {
    this.#isStale ||= vips !== this.#vips
    this.#vips = vips
  }

  /**
   * Schedules a write of the approval list if it has changed. Only the leader calls this, after applying all pending
   * events.
   */
  publish(): void {
    if (this.#isLeading && !this.#isStale) return

    this.#isLeading = true
    this.#isStale = false
    this.#job.trigger()
  }

  /** Suspends ConfigMap writes until the next call of `publish`. */
  stopLeading(): void {
    this.#isLeading = false
  }

  close(): void {
    this.#job.close()
  }

  /** Returns spec.announceClasses of the pool that contains the address, or null if no known pool contains it. */
  #findClasses(address: string): readonly string[] | null {
    const ip = parseIp(address)
    return (ip && this.#pools?.poolIndex.find(ip)?.announceClasses) ?? null
  }

  /** Returns the approvals that are valid, regardless of the limits. `stored` holds the published approvals. */
  #listValidApprovals(stored: ReadonlySet<string>): readonly string[] {
    const valid: string[] = []
    for (const [service, className] of this.#classes) {
      for (const address of this.#addresses.get(service)) {
        const approval = formatApprovedAddressEntry(service, address)
        const isPublished = stored.has(approval)

        const vip = this.#vips.find((candidate) => candidate.address === address)
        if (vip && isDeniedAsVip({ ...vip, kind: 'controlPlane' }, isPublished)) continue

        // If the address is in no known pool, a published approval is kept, but no new approval is added. The speakers
        // may still have the pool, for example during a restore of the CRDs. Keeping the approval is safe, because the
        // speakers check the pool themselves.
        const poolClasses = this.#findClasses(address)
        const isClassAllowed = poolClasses ? poolClasses.includes(className) : isPublished
        if (isClassAllowed && this.#reservations.isAllowed(service, address)) valid.push(approval)
      }
    }
    return valid
  }

  /**
   * Returns the valid approvals, truncated to the per-namespace and total limits. Already published approvals take
   * precedence, so that a full list never withdraws an address. Logs a warning each time the truncation begins.
   */
  #selectApprovals(stored: ReadonlySet<string>): ReadonlySet<string> {
    const valid = this.#listValidApprovals(stored)
    const published = valid.filter((approval) => stored.has(approval))
    const unpublished = valid.filter((approval) => !stored.has(approval))

    const selected = new Set<string>()
    const counts = new Map<string, number>()
    for (const approval of [...published, ...unpublished]) {
      const namespace = getNamespaceOfServiceKey(approval)
      const count = counts.get(namespace) ?? 0
      if (count >= MAX_APPROVED_ADDRESSES_PER_NAMESPACE || selected.size >= MAX_APPROVED_ADDRESSES) continue
      counts.set(namespace, count + 1)
      selected.add(approval)
    }

    const omitted = valid.find((approval) => !selected.has(approval))
    if (omitted !== undefined && !this.#wasTruncated) {
      this.#options.log.warn(
        `some addresses of Services of other classes are not announced, such as ${omitted}: the limit is ${MAX_APPROVED_ADDRESSES_PER_NAMESPACE} for a namespace and ${MAX_APPROVED_ADDRESSES} in all; delete such Services, or add their class to --lb-class`,
      )
    }
    this.#wasTruncated = omitted !== undefined
    return selected
  }

  /** Writes the current approvals to the ConfigMap. Returns false if this replica has no ConfigMap to maintain. */
  async #reconcile(): Promise<boolean> {
    // The ConfigMap is not created until some pool sets spec.announceClasses.
    const configMap = this.#stored
    const isNeeded = configMap !== null || this.#pools?.pools.some(({ announceClasses }) => announceClasses.length > 0)
    if (!this.#isLeading || !isNeeded) return false

    this.#publisher.stored = configMap && parseApprovedAddresses(configMap)
    const published = this.#publisher.stored ?? new Set<string>()
    const approvals = this.#selectApprovals(published)

    try {
      // The resourceVersion precondition prevents a former leader from overwriting a newer list.
      const hasWritten = await this.#publisher.publish(approvals, configMap?.metadata.resourceVersion)

      // The publisher skips a needed write while the renewal of the Lease is overdue. The renewal may still succeed,
      // and a revoked approval must not stay published, so the write is tried again.
      const wasSkipped = !hasWritten && !isDeepStrictEqual(approvals, this.#publisher.stored)
      if (wasSkipped) this.#job.trigger()
    } catch (error) {
      // After a conflict, the watch delivers the newer version, which triggers another reconcile.
      if (!hasKubeErrorCode(error, 'conflict')) throw error
    }
    return true
  }
}
