// SPDX-License-Identifier: Apache-2.0
/** Implements the checks that `metallb status` runs on Service specs and on the Pods behind the Services. */

import { addPodDiagnosis, describeRefusedPorts } from '../../diagnostics/backend-checks.ts'
import { MAX_MISSPELLED_ANNOTATIONS } from '../../diagnostics/fix-candidates.ts'
import { describeSourceRestrictions, findUnrestrictedAddresses } from '../../diagnostics/source-restrictions.ts'
import type { ServiceStatusRow } from '../../diagnostics/status-response.ts'
import type { Finding } from '../../findings/finding.ts'
import type { ServiceBackends } from '../../findings/service-backends.ts'
import { checkForeignAnnotations } from '../../model/service/foreign-address-annotations.ts'
import type { Service } from '../../model/service/service.ts'
import { describeIneffectiveRequest, findUnknownAnnotations } from '../../model/service/service-annotations.ts'
import type { Ip } from '../../net/ip.ts'
import type { ClusterView } from '../cluster-view.ts'

/** Returns the keys of the Services with externalTrafficPolicy Local. */
export function listLocalServices({ services }: ClusterView): ReadonlySet<string> {
  return new Set(
    [...services.values()].flatMap(({ service }) => (service.externalTrafficPolicy === 'Local' ? service.key : [])),
  )
}

/**
 * Returns a Service's row of the `metallb status` response, with the problems found in its Pods and source ranges
 * added.
 */
export function addBackendFindings(
  row: ServiceStatusRow,
  all: ReadonlyMap<string, ServiceBackends>,
  view: ClusterView,
): ServiceStatusRow {
  const backends = all.get(row.service)
  const service = view.services.get(row.service)?.service

  const remarks = [
    ...(service ? describeSourceRestrictions(service) : []),
    ...(backends ? describeRefusedPorts(backends) : []),
  ]
  const rowWithPods = addPodDiagnosis(row, backends, view.configuration.model?.nodes.values() ?? [])
  return remarks.length === 0 ? rowWithPods : { ...rowWithPods, remarks }
}

/** Returns findings for settings of Services that lack their effect, such as a misspelled annotation. */
export function findIneffectiveSettings(view: ClusterView): readonly Finding[] {
  const { services, unreadable } = view
  const { model } = view.configuration
  const findPool = model ? (ip: Ip) => model.poolIndex.find(ip) : undefined

  const checkForeign = (service: Service) =>
    checkForeignAnnotations(service, findPool).flatMap(({ code, message, mode }): Finding | [] => {
      // The warning that an annotation needs a --compatibility mode may be wrong while the flag's value is unknown.
      const areControllerFlagsUnknown = unreadable?.LoadBalancerClasses !== undefined
      if (mode && areControllerFlagsUnknown) return []

      return { code, severity: 'warning', message, fix: '', concerns: [`Service ${service.key}`] }
    })

  return [...services.values()].flatMap(({ service }) =>
    service.type === 'LoadBalancer'
      ? [...checkUnknownAnnotations(service), ...checkForeign(service), ...findUnrestrictedAddresses(service)]
      : checkServiceType(service),
  )
}

function checkServiceType(service: Service): readonly Finding[] {
  const message = describeIneffectiveRequest(service)
  if (message === null) return []
  return [{ code: 'notLoadBalancer', severity: 'warning', message, fix: '', concerns: [`Service ${service.key}`] }]
}

/**
 * Caches the findings per Service, because the UI polls constantly and a tenant controls how many keys must be
 * compared.
 */
const UNKNOWN_ANNOTATION_CACHE = new WeakMap<Service, readonly Finding[]>()

function checkUnknownAnnotations(service: Service): readonly Finding[] {
  const found =
    UNKNOWN_ANNOTATION_CACHE.get(service) ??
    findUnknownAnnotations(service, MAX_MISSPELLED_ANNOTATIONS).map(({ message }): Finding => {
      return { code: 'unknownAnnotation', severity: 'warning', message, fix: '', concerns: [`Service ${service.key}`] }
    })
  UNKNOWN_ANNOTATION_CACHE.set(service, found)
  return found
}
