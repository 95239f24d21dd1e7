// SPDX-License-Identifier: Apache-2.0
/** Finds the facts on which the result of `check` depends, but which the manifests do not contain. */

import * as v from 'valibot'
import { buildObjectKey, getObjectKey, RESERVATION_KIND } from '../../lib/kube-object.ts'
import { pluralize } from '../../lib/plural.ts'
import type { ClusterNetwork, LintContext } from '../../lint/lint-context.ts'
import { loadAndLintReservations } from '../../lint/reservations.ts'
import { formatList, formatNamedList } from '../../model/message-format.ts'
import { ServiceCidrSpecFields } from '../../model/object-schemas.ts'
import { RESERVATION_ANNOTATION } from '../../model/pool/reservation.ts'
import type { Service } from '../../model/service/service.ts'
import type { IpFamily } from '../../net/ip.ts'
import { parseCidr } from '../../net/prefix.ts'
import { chooseIpFamilies, listNamespacesWithUnknownLabels, listPossibleFamilies } from '../api-server-defaults.ts'
import { buildOtherClassAllocationTable } from './unsatisfiable-address-requests.ts'

/**
 * Returns the Services with the IP families that the cluster gives them. If the cluster's families are unknown, each
 * Service gets the families that it needs. `guessed` then has the keys of the Services whose families differ from the
 * default.
 */
export function resolveIpFamilies(
  context: LintContext,
  flagNetworks: readonly ClusterNetwork[],
): Readonly<{ services: readonly Service[]; guessed: readonly string[] }> {
  const objects = new Map(context.objects.map((object) => [getObjectKey(object), object]))
  const clusterFamilies = findClusterFamilies(context, flagNetworks)
  const table = buildOtherClassAllocationTable(context)
  // The table needs the AddressReservations. Their warnings are discarded here, because a lint rule reports them.
  if (table) loadAndLintReservations(table, context.objects)

  const services = context.services.map((service) => {
    const object = objects.get(buildObjectKey('Service', service.namespace, service.name))
    if (!object) return service
    return chooseIpFamilies(service, listPossibleFamilies(service, object, clusterFamilies), table)
  })

  // `chooseIpFamilies` returns the same object if the Service keeps its default families.
  const changed = services.filter((service, index) => service !== context.services[index])
  return { services, guessed: clusterFamilies.length > 0 ? [] : changed.map(({ key }) => key) }
}

/** Returns the families of --service-network, or else of the default ServiceCIDR. The primary family is the first. */
export function findClusterFamilies(
  { objects }: LintContext,
  flagNetworks: readonly ClusterNetwork[],
): readonly IpFamily[] {
  const fromFlags = flagNetworks.filter(({ use }) => use === 'Service').map(({ range }) => range.family)
  if (fromFlags.length > 0) return [...new Set(fromFlags)]

  const serviceCidr = objects.find(({ kind, metadata }) => kind === 'ServiceCIDR' && metadata.name === 'kubernetes')
  const { cidrs } = v.parse(ServiceCidrSpecFields, serviceCidr?.spec)
  return cidrs.flatMap((text) => parseCidr(String(text))?.family ?? [])
}

/** Describes what could not be checked, each as a phrase that follows "not checked:". */
export function listMissingFacts({ objects, services }: LintContext, guessedFamilies: readonly string[]): string[] {
  const facts: string[] = []
  if (guessedFamilies.length > 0) {
    facts.push(
      `whether the cluster has the IP families needed by ${formatList(guessedFamilies)}. Pass --service-network.`,
    )
  }

  const namespaces = [...listNamespacesWithUnknownLabels(objects)]
  if (namespaces.length > 0) {
    facts.push(
      `which pools ${formatNamedList('Namespace', namespaces)} may use. Pools select Namespaces by label, so add the Namespaces to these files.`,
    )
  }

  const hasReservations = objects.some(({ kind }) => kind === RESERVATION_KIND)
  const boundServices = services.filter(({ annotations }) => Object.hasOwn(annotations, RESERVATION_ANNOTATION))
  if (!hasReservations && boundServices.length > 0) {
    const keys = boundServices.map(({ key }) => key)
    facts.push(
      `whether the ${pluralize(keys.length, 'AddressReservation')} of ${formatList(keys)} ${pluralize(keys.length, 'exists', 'exist')}. Add the AddressReservations to these files.`,
    )
  }

  return facts
}
