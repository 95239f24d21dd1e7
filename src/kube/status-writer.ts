// SPDX-License-Identifier: Apache-2.0
/**
 * Writes statuses and Events to the API server. The address, condition and annotation of a Service are written in one
 * merge patch on its status subresource, together with the resourceVersion they are based on. If the object has changed
 * since then, for example by a paused leader, the API server rejects the write and nothing is overwritten.
 *
 *   Service             PATCH services/NAME/status             merge patch; strategic if the status was truncated
 *   IPAddressPool       PATCH ipaddresspools/NAME/status       merge patch
 *   BGPPeer             PATCH bgppeers/NAME/status             merge patch
 *   GlobalService       PATCH globalservices/NAME/status       merge patch
 *   ConfigurationState  PATCH configurationstates/NAME/status  server-side apply; POST if it does not exist
 *   AddressReservation  PATCH addressreservations/NAME         merge patch; retention record: apply or DELETE
 *   Event               POST, then PATCH for repetitions       see event-recorder.ts
 */
import type { V1ServiceStatus } from '@kubernetes/client-node'
import { type Clock, sleep } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import type { Json } from '../lib/kube-json.ts'
import {
  buildObjectKey,
  CRD_OUTDATED_CONDITION,
  type EventWrite,
  isAddressRetentionRecord,
  RESERVATION_KIND,
  type StatusAndEventSink,
  type StatusWrite,
  type StatusWriteOutcome,
} from '../lib/kube-object.ts'
import type { ConfigurationStateStatus } from '../model/resources.generated.ts'
import {
  APPLY_PATCH_CONTENT_TYPE,
  hasKubeErrorCode,
  type KubeApi,
  KubeError,
  type KubeRequest,
  MERGE_PATCH_CONTENT_TYPE,
  STRATEGIC_MERGE_PATCH_CONTENT_TYPE,
} from './api.ts'
import {
  ADDRESS_RESERVATIONS,
  type ApiResource,
  BGP_PEERS,
  buildResourcePath,
  CONFIGURATION_STATES,
  formatApiVersion,
  GLOBAL_SERVICES,
  IP_ADDRESS_POOLS,
  SERVICES,
} from './api-resources.ts'
import { EventRecorder } from './event-recorder.ts'
import { getResourceVersion } from './resource-versions.ts'

/** An entry of metadata.ownerReferences. Kubernetes garbage-collects the object when its owner is deleted. */
export type OwnerReference = Readonly<{ apiVersion: string; kind: string; name: string; uid: string }>

export type StatusWriterOptions = Readonly<{
  api: KubeApi
  /** Receives the resourceVersion of each successful write, so that the informers can drop older events. */
  versions: Readonly<{ recordWrite(key: string, resourceVersion: string): void }>
  /**
   * Reports whether this replica may write. It is checked immediately before each request; if it returns false, nothing
   * is sent and the write throws OperationalError `notLeading`.
   */
  mayWrite(): boolean
  clock: Clock
  component: 'controller' | 'speaker' | 'fleet'
  /** Name of the node, for a speaker. */
  nodeName?: string
  /** Returns a reference to this process's Pod, or null while it is unknown. */
  getOwner(): OwnerReference | null
}>

/**
 * Error details of a write that was not sent because this replica does not hold the Lease or is past its renew
 * deadline.
 */
type NotLeaderErrorDetails = Readonly<{ code: 'notLeading' }>

/** Upper limit of the delay that one Retry-After header can cause. */
const MAX_RETRY_AFTER_MS = 60_000
const RESOURCE_BY_KIND: Readonly<Record<string, ApiResource>> = Object.fromEntries(
  [SERVICES, IP_ADDRESS_POOLS, BGP_PEERS, GLOBAL_SERVICES, CONFIGURATION_STATES].map((resource) => [
    resource.kind,
    resource,
  ]),
)
/**
 * Field manager names for server-side apply. They match MetalLB's, so that no other manager owns these fields after a
 * migration.
 */
const FIELD_MANAGERS = { controller: 'poolReconciler', speaker: 'configReconciler', fleet: 'fleetController' }

/** Creates the writer for statuses and Events. Failed writes throw KubeError, or OperationalError `notLeading`. */
export function createStatusWriter(options: StatusWriterOptions): KubeStatusWriter {
  return new KubeStatusWriter(options)
}

/** Writes statuses and Events to the API server, subject to leadership and Retry-After. */
export class KubeStatusWriter implements StatusAndEventSink {
  readonly #options: StatusWriterOptions
  readonly #events: EventRecorder
  /** Maps a kind to the monotonic time until which its writes are throttled by Retry-After. */
  readonly #throttledUntilMs = new Map<string, number>()
  /** Status writes that are still awaiting a response. */
  readonly #inFlight = new Set<Promise<unknown>>()

  constructor(options: StatusWriterOptions) {
    this.#options = options
    this.#events = new EventRecorder({
      clock: options.clock,
      component: `metallb-${options.component}`,
      host: options.nodeName ?? '',
      send: (request) => this.#send('Event', request),
    })
  }

  async writeStatus(write: StatusWrite): Promise<StatusWriteOutcome> {
    const { kind, namespace, name } = write.object
    try {
      const resourceVersion = getResourceVersion(await this.#request(write))
      if (resourceVersion === '') return { type: 'written' }

      this.#options.versions.recordWrite(buildObjectKey(kind, namespace, name), resourceVersion)
      return { type: 'written', resourceVersion }
    } catch (thrown) {
      if (hasKubeErrorCode(thrown, 'notFound')) return { type: 'gone' }
      if (hasKubeErrorCode(thrown, 'conflict')) return { type: 'outdated' }
      throw thrown
    }
  }

  writeEvent(event: EventWrite): Promise<void> {
    return this.#events.write(event)
  }

  /** Resolves when all status writes sent so far have succeeded or failed. */
  async waitForInFlightWrites(): Promise<void> {
    await Promise.allSettled(this.#inFlight)
  }

  #request(write: StatusWrite): Promise<unknown> {
    if (isAddressRetentionRecord(write.object)) return this.#writeRetentionRecord(write)
    if (write.object.kind === 'ConfigurationState') return this.#applyWithSchemaFallback(write)
    return this.#patchStatus(write)
  }

  /** Creates or updates an address retention record. An empty status deletes the record. */
  #writeRetentionRecord(write: StatusWrite): Promise<unknown> {
    const { object, status } = write
    const { kind, namespace, name } = object
    const path = buildStatusPath(write)
    if (Object.keys(status).length === 0) return this.#send(kind, { method: 'DELETE', path })

    return this.#send(kind, {
      method: 'PATCH',
      path,
      query: { fieldManager: FIELD_MANAGERS.controller, force: 'true' },
      contentType: APPLY_PATCH_CONTENT_TYPE,
      body: { apiVersion: formatApiVersion(ADDRESS_RESERVATIONS), kind, metadata: { name, namespace }, status },
    })
  }

  #patchStatus(write: StatusWrite): Promise<unknown> {
    const { object, annotations, resourceVersion } = write
    const metadata = {
      ...(resourceVersion === undefined ? {} : { resourceVersion }),
      ...(Object.keys(annotations).length === 0 ? {} : { annotations }),
    }

    // `ownedConditions` is set if the other conditions of the Service are unknown. They must then be preserved, and
    // only a strategic merge patch can replace single entries of a list.
    const contentType = write.ownedConditions ? STRATEGIC_MERGE_PATCH_CONTENT_TYPE : MERGE_PATCH_CONTENT_TYPE

    return this.#send(object.kind, {
      method: 'PATCH',
      path: buildStatusPath(write),
      contentType,
      body: { metadata, ...buildStatusPatch(write) },
    })
  }

  /**
   * Applies a ConfigurationState status, falling back to MetalLB's fields. A CRD installed separately from the chart
   * may be older and reject fields that it does not declare.
   */
  async #applyWithSchemaFallback(write: StatusWrite): Promise<unknown> {
    try {
      return await this.#applyState(write)
    } catch (thrown) {
      // The API server reports this as an internal error, with no reason or cause that would identify it.
      if (!(thrown instanceof KubeError && thrown.message.includes('field not declared in schema'))) throw thrown

      // Write only the fields that MetalLB's CRD has, and add a condition that asks the operator to update the CRD.
      const { result, errorSummary, conditions: requestedConditions = [] } = write.status as ConfigurationStateStatus
      const outdatedCondition = {
        type: CRD_OUTDATED_CONDITION,
        status: 'True',
        reason: 'CRDOutdated',
        message: 'the ConfigurationState CRD lacks status fields that this version writes; update the CRDs',
        // The current time would change the object with each write, and each change causes another write.
        lastTransitionTime: requestedConditions[0]?.lastTransitionTime ?? '',
      }

      const conditions = [...requestedConditions, outdatedCondition]
      return await this.#applyState({ ...write, status: { result, errorSummary, conditions } })
    }
  }

  /**
   * Applies a ConfigurationState status, creating the object if it is missing. This component is the only writer, so
   * the old status is replaced.
   */
  async #applyState(write: StatusWrite): Promise<unknown> {
    const { name, namespace } = write.object
    const apply: KubeRequest = {
      method: 'PATCH',
      path: buildStatusPath(write),
      query: { fieldManager: FIELD_MANAGERS[this.#options.component], force: 'true' },
      contentType: APPLY_PATCH_CONTENT_TYPE,
      body: {
        apiVersion: formatApiVersion(CONFIGURATION_STATES),
        kind: 'ConfigurationState',
        metadata: { name, namespace },
        status: write.status,
      },
    }

    try {
      return await this.#send('ConfigurationState', apply)
    } catch (thrown) {
      if (!hasKubeErrorCode(thrown, 'notFound')) throw thrown
    }

    await this.#createState(write)
    return this.#send('ConfigurationState', apply)
  }

  async #createState({ object: { name, namespace } }: StatusWrite): Promise<void> {
    const { component, nodeName } = this.#options
    const labels = {
      'metallb.io/component-type': component,
      ...(nodeName === undefined ? {} : { 'metallb.io/node-name': nodeName }),
    }
    const owner = this.#options.getOwner()
    const metadata = { name, namespace, labels, ...(owner ? { ownerReferences: [owner] } : {}) }

    const path = buildResourcePath(CONFIGURATION_STATES, { namespace })
    const body = { apiVersion: formatApiVersion(CONFIGURATION_STATES), kind: 'ConfigurationState', metadata }

    try {
      await this.#send('ConfigurationState', { method: 'POST', path, body })
    } catch (thrown) {
      if (!hasKubeErrorCode(thrown, 'alreadyExists')) throw thrown
    }
  }

  /** Sends a write request. Waits out any Retry-After for the kind first, and checks leadership last. */
  async #send(kind: string, request: KubeRequest): Promise<unknown> {
    const { api, clock, mayWrite } = this.#options

    // Another response may extend the throttling during the wait.
    let throttleMs = this.#getThrottleMs(kind)
    while (throttleMs > 0) {
      await sleep(clock, throttleMs)
      throttleMs = this.#getThrottleMs(kind)
    }

    if (!mayWrite()) {
      throw new OperationalError<NotLeaderErrorDetails>(
        { code: 'notLeading' },
        `${request.method} ${request.path}: no longer the leader`,
      )
    }

    const response = api.request(request)
    // `waitForInFlightWrites` waits only for statuses, not for Events.
    const isStatusWrite = kind !== 'Event'
    if (isStatusWrite) this.#inFlight.add(response)

    try {
      return await response
    } catch (thrown) {
      if (thrown instanceof KubeError && thrown.kind.retryAfterMs !== null) {
        this.#recordRetryAfter(kind, thrown.kind.retryAfterMs)
      }
      throw thrown
    } finally {
      this.#inFlight.delete(response)
    }
  }

  #getThrottleMs(kind: string): number {
    return (this.#throttledUntilMs.get(kind) ?? 0) - this.#options.clock.monotonicMs()
  }

  /**
   * Throttles all requests for a kind after one of them has received a Retry-After. Other kinds are not throttled,
   * because a 429 may concern only one CRD whose storage is not ready.
   */
  #recordRetryAfter(kind: string, retryAfterMs: number): void {
    const untilMs = this.#options.clock.monotonicMs() + Math.min(retryAfterMs, MAX_RETRY_AFTER_MS)
    this.#throttledUntilMs.set(kind, Math.max(this.#throttledUntilMs.get(kind) ?? 0, untilMs))
  }
}

function buildStatusPath({ object: { kind, namespace, name } }: StatusWrite): string {
  // This kind has no status subresource, so that one request can create a retention record with its status.
  if (kind === RESERVATION_KIND) return buildResourcePath(ADDRESS_RESERVATIONS, { namespace, name })
  const resource = RESOURCE_BY_KIND[kind]
  if (!resource) throw new TypeError(`writing the status of kind ${kind} is not supported`)
  return buildResourcePath(resource, { namespace, name, subresource: 'status' })
}

/** Returns the `status` part of a patch. An empty status is omitted, so that only annotations are written. */
function buildStatusPatch({ object, status, ownedConditions }: StatusWrite): Readonly<Record<string, unknown>> {
  if (Object.keys(status).length === 0) return {}
  if (ownedConditions) return { status: mergeConditions(status, ownedConditions) }
  return { status: object.kind === 'Service' ? buildReplacingStatus(status) : status }
}

/**
 * Builds the status for a strategic merge patch. Such a patch merges conditions by type, so the conditions of other
 * controllers are preserved without being sent.
 */
function mergeConditions(status: Json<V1ServiceStatus>, owned: readonly string[]): Readonly<Record<string, unknown>> {
  const conditions = owned.map(
    (type) => status.conditions?.find((condition) => condition.type === type) ?? { type, $patch: 'delete' },
  )
  return { ...('loadBalancer' in status && buildReplacingStatus(status)), conditions }
}

/**
 * Builds a Service status for a merge patch. Absent fields are set to null explicitly, because a merge patch keeps
 * fields that it omits.
 */
function buildReplacingStatus(status: Json<V1ServiceStatus>): Readonly<Record<string, unknown>> {
  const { loadBalancer, conditions, ...others } = status
  const hasIngress = loadBalancer?.ingress !== undefined
  const hasConditions = Boolean(conditions?.length)
  return {
    ...others,
    loadBalancer: hasIngress ? loadBalancer : { ingress: null },
    conditions: hasConditions ? conditions : null,
  }
}
