// SPDX-License-Identifier: Apache-2.0
/** Builds the steps of `metallb explain` about what a Service requests, and what else claims those addresses. */

import {
  buildFact,
  type ExplainFact,
  type ExplainStep,
  WITHOUT_ENDPOINTS_FACT,
} from '../../diagnostics/explain-response.ts'
import { MAX_MISSPELLED_ANNOTATIONS } from '../../diagnostics/fix-candidates.ts'
import type { ClusterNetwork } from '../../diagnostics/lint/lint-context.ts'
import type { GlobalServiceStatusRow, ReservationStatusRow } from '../../diagnostics/status-response.ts'
import { parseAllocationRequest } from '../../ipam/allocation-request.ts'
import type { AllocationTable } from '../../ipam/allocation-table.ts'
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
  const { loadBalancerIp, externalIps } = service
  const requested = (
    ['loadBalancerIPs', 'address-pool', 'allow-shared-ip', 'allow-different-backends'] as const
  ).flatMap((name) => {
    const value = getAnnotation(service, name)
    return value === undefined ? [] : `${ANNOTATION_PREFIX}${name}: ${value}`
  })
  const foreign = resolveForeignRequest(service, findPool)
  const sharing = findCiliumSharing(service)
  return [
    ...requested,
    ...(foreign && foreign.type !== 'overridden' ? [`${foreign.key}: ${service.annotations[foreign.key]}`] : []),
    ...(sharing ? [`${sharing.key}: ${sharing.value}`] : []),
    ...(loadBalancerIp === '' ? [] : [`spec.loadBalancerIP: ${loadBalancerIp}`]),
    ...(externalIps.length === 0 ? [] : [`spec.externalIPs: ${externalIps.join(' ')}`]),
    ...[RESERVATION_ANNOTATION, FLEET_ADDRESS_ANNOTATION].flatMap((key) =>
      key in service.annotations ? `${key}: ${service.annotations[key]}` : [],
    ),
  ]
}

/** Builds the step that says what a Service requests, and which of its annotations have no effect. */
export function buildRequestStep(service: Service, view: ClusterView): ExplainStep {
  const { model } = view.configuration
  const { loadBalancerClass } = service
  const hasUnknownRequest = isRequestUnknown(service, view)
  const findPool = model ? (ip: Ip) => model.poolIndex.find(ip) : undefined
  const requests = listRequests(service, findPool)
  const facts: ExplainFact[] = [
    buildFact(
      'ok',
      `this load balancer handles ${loadBalancerClass === null ? 'Services without a class' : `class ${loadBalancerClass}`}`,
    ),
    ...(requests.length === 0 && hasUnknownRequest
      ? []
      : [buildFact('note', `the Service requests ${requests.join(', ') || 'no particular pool or address'}`)]),
    ...(isAnnouncedWithoutEndpoints(service) ? [WITHOUT_ENDPOINTS_FACT] : []),
    ...findUnknownAnnotations(service, MAX_MISSPELLED_ANNOTATIONS).map(
      ({ message }): ExplainFact => ({
        ...buildFact('problem', message),
        restates: 'unknownAnnotation',
      }),
    ),
    ...checkForeignAnnotations(service, findPool).map(
      ({ key, code, message, mode }): ExplainFact =>
        mode && hasUnknownRequest
          ? buildFact(
              'note',
              `annotation ${key} needs --compatibility ${mode}, and it is unknown whether the controller has that flag`,
            )
          : { ...buildFact('problem', message), restates: code },
    ),
  ]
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
  const { traffic = '', message = '' } = shared ?? {}
  const names = traffic === '' ? [] : traffic.split(',')
  const receivers = names.length === 0 ? 'no cluster' : `cluster${names.length === 1 ? '' : 's'} ${formatList(names)}`
  return {
    title: 'Clusters',
    facts: [
      buildFact('note', `several clusters share the address through the GlobalService ${service.key}`),
      shared
        ? buildFact(
            traffic === '' ? 'problem' : 'ok',
            `clients reach ${receivers}${message === '' ? '' : `: ${message}`}`,
          )
        : buildFact('note', 'the clusters that receive the traffic are unknown'),
      buildFact('note', `this cluster ${describeFleetRoute(route)}`),
    ],
  }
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
  const facts = (requested.ok ? requested.ips.map(formatIp) : []).flatMap((address) => {
    const users = [...table.listHolders(address), table.findUnmanagedUser(address, service.key) ?? []].flat()
    const retained = table.reservations.listRetainedRecords(address).filter((record) => record.service !== service.key)
    return [
      ...(users.length === 0 ? [] : [`in use by ${formatList(users.toSorted())}`]),
      ...retained.map((record) => `retained for ${record.service}`),
      ...table.reservations
        .findReservations(address)
        .map(({ name, service: owner }) => `in AddressReservation ${name}${owner && ` for ${owner}`}`),
    ].map((text) => buildFact('note', text, address))
  })
  return facts.length === 0 ? [] : [{ title: 'Requested addresses', facts }]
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
