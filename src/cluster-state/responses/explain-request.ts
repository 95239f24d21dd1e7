// SPDX-License-Identifier: Apache-2.0
/** Builds the steps of `metallb explain` about what a Service requests, and what else claims those addresses. */

import {
  buildFact,
  type ExplainFact,
  type ExplainStep,
  WITHOUT_ENDPOINTS_FACT,
} from '../../diagnostics/explain-response.ts'
import { MAX_MISSPELLED_ANNOTATIONS } from '../../diagnostics/fix-candidates.ts'
import type { GlobalServiceStatusRow, ReservationStatusRow } from '../../diagnostics/status-response.ts'
import { parseAllocationRequest } from '../../ipam/allocation-request.ts'
import type { AllocationTable } from '../../ipam/allocation-table.ts'
import type { ClusterNetwork } from '../../lint/lint-context.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import { FLEET_ADDRESS_ANNOTATION, parseFleetRouteRankAnnotation } from '../../model/fleet/fleet-annotations.ts'
import { formatList } from '../../model/message-format.ts'
import { RESERVATION_ANNOTATION } from '../../model/pool/reservation.ts'
import {
  findCiliumSharing,
  isAnnouncedWithoutEndpoints,
  resolveForeignRequest,
} from '../../model/service/compatibility.ts'
import { checkForeignAnnotations } from '../../model/service/foreign-address-annotations.ts'
import type { Service } from '../../model/service/service.ts'
import { ANNOTATION_PREFIX, findUnknownAnnotations, getAnnotation } from '../../model/service/service-annotations.ts'
import { formatIp, type Ip, parseIp } from '../../net/ip.ts'
import { convertIpToRange, doRangesOverlap } from '../../net/prefix.ts'
import { resolveAssignedAddresses } from '../../plan/eligibility.ts'
import { resolveFleetRoute } from '../../plan/fleet-routes.ts'
import type { ClusterView } from '../cluster-view.ts'

/** Reports whether an annotation of the Service needs --compatibility, while the controller's flags are unknown. */
export function isRequestUnknown(service: Service, { unreadable }: ClusterView): boolean {
  return unreadable?.LoadBalancerClasses !== undefined && checkForeignAnnotations(service).some(({ mode }) => mode)
}

/** Lists the fields and annotations with which a Service requests its addresses, as `key: value`. */
function listRequests(service: Service, findPool: Parameters<typeof resolveForeignRequest>[1]): readonly string[] {
  const { annotations, loadBalancerIp, externalIps } = service
  const requests: string[] = []

  for (const name of ['loadBalancerIPs', 'address-pool', 'allow-shared-ip', 'allow-different-backends'] as const) {
    const value = getAnnotation(service, name)
    if (value !== undefined) requests.push(`${ANNOTATION_PREFIX}${name}: ${value}`)
  }

  const foreign = resolveForeignRequest(service, findPool)
  if (foreign && foreign.type !== 'overridden') requests.push(`${foreign.key}: ${annotations[foreign.key]}`)
  const sharing = findCiliumSharing(service)
  if (sharing) requests.push(`${sharing.key}: ${sharing.value}`)

  if (loadBalancerIp !== '') requests.push(`spec.loadBalancerIP: ${loadBalancerIp}`)
  if (externalIps.length > 0) requests.push(`spec.externalIPs: ${externalIps.join(' ')}`)

  for (const key of [RESERVATION_ANNOTATION, FLEET_ADDRESS_ANNOTATION]) {
    if (key in annotations) requests.push(`${key}: ${annotations[key]}`)
  }

  return requests
}

/** Builds the step that says what a Service requests, and which of its annotations have no effect. */
export function buildRequestStep(service: Service, view: ClusterView): ExplainStep {
  const { model } = view.configuration
  const { loadBalancerClass } = service
  const hasUnknownRequest = isRequestUnknown(service, view)
  const findPool = model ? (ip: Ip) => model.poolIndex.find(ip) : undefined

  const handled = loadBalancerClass === null ? 'Services without a class' : `class ${loadBalancerClass}`
  const facts = [buildFact('ok', `this load balancer handles ${handled}`)]

  const requests = listRequests(service, findPool)
  if (requests.length > 0) {
    facts.push(buildFact('note', `the Service requests ${requests.join(', ')}`))
  } else if (!hasUnknownRequest) {
    facts.push(buildFact('note', 'the Service requests no particular pool or address'))
  }
  if (isAnnouncedWithoutEndpoints(service)) facts.push(WITHOUT_ENDPOINTS_FACT)

  for (const { message } of findUnknownAnnotations(service, MAX_MISSPELLED_ANNOTATIONS)) {
    facts.push({ ...buildFact('problem', message), restates: 'unknownAnnotation' })
  }

  for (const { key, code, message, mode } of checkForeignAnnotations(service, findPool)) {
    if (mode && hasUnknownRequest) {
      const text = `annotation ${key} needs --compatibility ${mode}, and it is unknown whether the controller has that flag`
      facts.push(buildFact('note', text))
    } else {
      facts.push({ ...buildFact('problem', message), restates: code })
    }
  }

  return { title: 'Request', facts }
}

/**
 * Builds the explanation step for an address that several clusters share: which clusters receive the traffic, and what
 * this one announces.
 */
export function buildClustersStep(
  service: Service,
  model: ConfigModel | null,
  shared: GlobalServiceStatusRow | undefined,
): ExplainStep {
  const assignment = model && resolveAssignedAddresses(service, model)
  const route = assignment?.ok ? resolveFleetRoute(service, assignment) : parseFleetRouteRankAnnotation(service)

  return {
    title: 'Clusters',
    facts: [
      buildFact('note', `several clusters share the address through the GlobalService ${service.key}`),
      buildTrafficFact(shared),
      buildFact('note', `this cluster ${describeFleetRoute(route)}`),
    ],
  }
}

/** Builds the fact that says which clusters receive the traffic of a GlobalService. */
function buildTrafficFact(shared: GlobalServiceStatusRow | undefined): ExplainFact {
  if (!shared) return buildFact('note', 'the clusters that receive the traffic are unknown')

  const { traffic, message } = shared
  const detail = message === '' ? '' : `: ${message}`
  if (traffic === '') return buildFact('problem', `clients reach no cluster${detail}`)

  const names = traffic.split(',')
  const noun = names.length === 1 ? 'cluster' : 'clusters'
  return buildFact('ok', `clients reach ${noun} ${formatList(names)}${detail}`)
}

function describeFleetRoute(route: ReturnType<typeof parseFleetRouteRankAnnotation>): string {
  if (!route.announces) return 'has withdrawn its routes'
  if (route.rank === null) return 'announces according to its BGPAdvertisements'
  return `announces with rank ${route.rank} (routers prefer the lowest rank)`
}

/**
 * Returns a step that lists the other users, retention records and reservations of the requested addresses. The
 * Service's Events omit the claims from other namespaces.
 */
export function listClaimSteps(service: Service, table: AllocationTable): readonly ExplainStep[] {
  const { requested } = parseAllocationRequest(service, table)
  if (!requested.ok) return []

  const facts = requested.ips
    .map(formatIp)
    .flatMap((address) => describeClaims(address, service, table).map((text) => buildFact('note', text, address)))
  return facts.length === 0 ? [] : [{ title: 'Requested addresses', facts }]
}

function describeClaims(address: string, { key }: Service, table: AllocationTable): readonly string[] {
  const claims: string[] = []

  const users = [...table.listHolders(address)]
  const unmanagedUser = table.findUnmanagedUser(address, key)
  if (unmanagedUser !== undefined) users.push(unmanagedUser)
  if (users.length > 0) claims.push(`in use by ${formatList(users.toSorted())}`)

  for (const record of table.reservations.listRetainedRecords(address)) {
    if (record.service !== key) claims.push(`retained for ${record.service}`)
  }

  for (const { name, service: owner } of table.reservations.findReservations(address)) {
    const forOwner = owner === '' ? '' : ` for ${owner}`
    claims.push(`in AddressReservation ${name}${forOwner}`)
  }

  return claims
}

/** Returns the step of `metallb explain` that names the AddressReservations of a Service's current addresses. */
export function listReservationSteps(
  addresses: readonly string[],
  rows: readonly ReservationStatusRow[],
): readonly ExplainStep[] {
  const facts = addresses.flatMap((address) =>
    rows
      .filter((row) => row.addresses.includes(address))
      .map(({ description }) => buildFact('note', description, address)),
  )
  return facts.length === 0 ? [] : [{ title: 'Reservations', facts }]
}

/**
 * Returns an explanation step if an address is inside a cluster-internal network, where announcing it would not help.
 */
export function buildClusterNetworkSteps(
  addresses: readonly string[],
  networks: readonly ClusterNetwork[],
): readonly ExplainStep[] {
  const facts = addresses.flatMap((address): ExplainFact | [] => {
    const ip = parseIp(address)
    const network = ip && networks.find(({ range }) => doRangesOverlap(range, convertIpToRange(ip)))
    if (!network) return []

    const hint = 'Change the pool to a range that the cluster does not use.'
    const text = `${address} is in the ${network.use} network ${network.text}. ${hint}`
    return { ...buildFact('problem', text), restates: 'poolOverlapsNetwork' }
  })
  return facts.length === 0 ? [] : [{ title: 'Networks', facts }]
}
