// SPDX-License-Identifier: Apache-2.0
/**
 * In-memory dry run that evaluates the effect of a change on one Service, using the objects of the cluster. It
 * runs the same configuration, allocation and planning code as the daemons and `simulate`, and writes nothing.
 */

import { formatStaleConfigCause } from '../../daemon/stale-config-messages.ts'
import { applyObjectEdit, type ObjectEdit } from '../../diagnostics/suggested-object-edit.ts'
import type { AllocationError } from '../../ipam/allocation-error.ts'
import { parseAllocationRequest } from '../../ipam/allocation-request.ts'
import { AllocationTable } from '../../ipam/allocation-table.ts'
import { convergeService } from '../../ipam/converge-service.ts'
import { getSharingParams } from '../../ipam/ip-sharing.ts'
import { getDisplacedService } from '../../ipam/reservation-policy.ts'
import { getStatusAddresses } from '../../ipam/service-address-index.ts'
import { getObjectKey, type KubeObject } from '../../lib/kube-object.ts'
import { TimeSlicer } from '../../lib/time-slicer.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import type { Endpoint } from '../../model/service/endpoint-slice.ts'
import { parseService, type Service } from '../../model/service/service.ts'
import { parseIp } from '../../net/ip.ts'
import { planBgp } from '../../plan/bgp.ts'
import { planL2ForAllNodes } from '../../plan/l2.ts'
import type { ClusterState } from '../../plan/planner-input.ts'
import type { ClusterView } from '../cluster-view.ts'
import { buildPublishedClusterState, type PublishedSpeakers } from '../published-cluster-state.ts'

/** Input of a dry run: the Service to evaluate, the cached objects, and data fetched from the API server. */
export type DryRunInput = Readonly<{
  view: Pick<ClusterView, 'configuration' | 'services' | 'getExcludedAddresses' | 'reservationStore'>
  /** The Service to evaluate, as `namespace/name`. */
  key: string
  endpoints: readonly Endpoint[]
  speakers: PublishedSpeakers
}>

export type DryRunResult = Readonly<{
  /** The Service with the addresses that it would get. */
  service: Service
  error: AllocationError | null
  /** A node that would announce the Service, or null if none would. */
  announcer: string | null
  /** Whether the speakers' ranks are known. Otherwise another node than `announcer` may announce. */
  isRankKnown: boolean
  model: ConfigModel
  /** The allocations of all other Services. */
  table: AllocationTable
}>

const slicer = new TimeSlicer()

/** Evaluates in memory which address and announcer a Service would get after hypothetical edits. */
export class ServiceDryRunner {
  readonly #input: DryRunInput
  /** Cached allocations of all Services except the evaluated one; rebuilt when the pools change. */
  #table: AllocationTable | null = null
  #pools: ConfigModel['pools'] | null = null

  constructor(input: DryRunInput) {
    this.#input = input
  }

  get endpoints(): readonly Endpoint[] {
    return this.#input.endpoints
  }

  /**
   * Returns an allocation table for the given pools that contains the addresses of all Services except the evaluated
   * one. The table is cached, so consecutive calls with the same `pools` share one instance.
   */
  async buildAllocationTable({
    pools,
    pendingPools,
  }: Pick<ConfigModel, 'pools' | 'pendingPools'>): Promise<AllocationTable> {
    if (this.#table && this.#pools === pools) return this.#table

    const table = await buildAllocationTable(this.#input.view, { pools, pendingPools }, this.#input.key)
    this.#table = table
    this.#pools = pools
    return table
  }

  /**
   * Returns the allocation and announcer that the Service would get after the edits, or null if they make the Service
   * or the pools invalid.
   */
  async evaluate(edits: readonly ObjectEdit[]): Promise<DryRunResult | null> {
    const { view, key, endpoints, speakers } = this.#input
    const changed = new Map(edits.map(applyObjectEdit).map((object) => [getObjectKey(object), object]))
    const service = applyServiceEdits(view.services.get(key), changed)
    const model = applyConfigEdits(view.configuration, changed)
    if (!service || !model) return null

    const table = await this.buildAllocationTable(model)

    // A fix may also edit other Services, for example to give them a sharing key.
    const otherEditedServices = [...changed.values()]
      .filter(({ kind }) => kind === 'Service')
      .flatMap(({ metadata }) => view.services.get(`${metadata.namespace}/${metadata.name}`) ?? [])
      .filter((other) => other.service.key !== key)
    for (const other of otherEditedServices) {
      const edited = applyServiceEdits(other, changed) ?? other.service
      recordAllocation(table, edited)
    }

    // This also records the Service's new allocation in the table.
    const { allocation, error } = convergeService(table, service)

    // The next dry run reuses the table, so all changes to it are undone.
    table.release(key)
    for (const other of otherEditedServices) recordAllocation(table, other.service)

    // If an AddressReservation moves an address from another Service to this one, `convergeService` has also removed
    // the allocation of that other Service.
    const displacedKey = getDisplacedService(parseAllocationRequest(service, table))
    const displaced = view.services.get(displacedKey)
    if (displaced) recordAllocation(table, displaced.service)

    const allocatedService = { ...service, ingress: (allocation?.ips ?? []).map((ip) => ({ ip })) }
    const clusterState = buildPublishedClusterState(model, speakers)
    const announcer = findAnnouncer(allocatedService, endpoints, clusterState)
    return {
      service: allocatedService,
      error,
      announcer,
      isRankKnown: clusterState.unranked.length === 0,
      model,
      table,
    }
  }
}

/** Builds an allocation table with the current addresses of all Services except `exceptKey` (`namespace/name`). */
export async function buildAllocationTable(
  view: DryRunInput['view'],
  { pools, pendingPools }: Pick<ConfigModel, 'pools' | 'pendingPools'>,
  exceptKey = '',
): Promise<AllocationTable> {
  const { services } = view
  const table = new AllocationTable(pools)
  table.setExcluded(view.getExcludedAddresses())
  view.reservationStore.copyTo(table)

  const error = formatStaleConfigCause('pools', view.configuration.problems)
  table.staleConfig = pendingPools.length === 0 ? null : { pending: new AllocationTable(pendingPools), error }

  for (const { service } of services.values()) {
    if (service.key !== exceptKey) recordAllocation(table, service)
    if (slicer.isExhausted) await slicer.waitForNextSlice()
  }
  for (const { service } of services.foreign.values()) {
    table.setForeignAddresses(service.key, getStatusAddresses(service))
  }

  return table
}

/**
 * Records the addresses in a Service's status, provided that they all belong to one pool. Two statuses can show an
 * address that their Services cannot share, for example while an AddressReservation moves the address between them, or
 * after an edit of the sharing key. The address then counts for the Service that was recorded first.
 */
function recordAllocation(table: AllocationTable, service: Service): void {
  const ips = service.ingress.flatMap(({ ip }) => parseIp(ip) ?? [])
  const [first] = ips
  const pool = first && table.findPool(first)
  if (!pool || ips.some((ip) => table.findPool(ip) !== pool)) return

  const candidate = { pool: pool.name, sharing: getSharingParams(service) }
  const usable = ips.filter((ip) => table.findConflict(service.key, { ...candidate, ips: [ip] }) === null)
  if (usable.length > 0) table.claim(service.key, { ...candidate, ips: usable })
}

/**
 * Returns a Service as it is in `changed`, the edited objects by key, but with its current addresses. Returns null if
 * the Service does not exist, or if the edits make it invalid.
 */
function applyServiceEdits(
  entry: ReturnType<DryRunInput['view']['services']['get']>,
  changed: ReadonlyMap<string, KubeObject>,
): Service | null {
  if (!entry) return null
  const object = changed.get(getObjectKey(entry.object))
  if (!object) return entry.service

  const isFromFile = entry.object.metadata.resourceVersion === undefined
  const parsed = parseService(object, { fillDefaults: isFromFile, compatibility: entry.service.compatibility })
  return parsed.ok ? { ...parsed.service, ingress: entry.service.ingress } : null
}

function applyConfigEdits(
  configuration: DryRunInput['view']['configuration'],
  changed: ReadonlyMap<string, KubeObject>,
): ConfigModel | null {
  const others = [...changed.values()].filter(({ kind }) => kind !== 'Service')
  if (others.length === 0) return configuration.model
  return configuration.previewMerge(others).model
}

function findAnnouncer(service: Service, endpoints: readonly Endpoint[], clusterState: ClusterState): string | null {
  const { announcer } = planL2ForAllNodes(service, endpoints, clusterState)
  if (announcer) return announcer.node

  const announcesByBgp = (node: string) => planBgp(service, endpoints, { clusterState, node }).announce
  return clusterState.speakers.values().find(announcesByBgp) ?? null
}
