// SPDX-License-Identifier: Apache-2.0
/** Finds Services that use pool addresses which this controller did not allocate to them. */

import type { FindingCode } from '../../findings/catalogue.ts'
import { adoptFindingCode, type Finding } from '../../findings/finding.ts'
import type { AllocationTable } from '../../ipam/allocation-table.ts'
import {
  checkOtherClassService,
  explainOtherClassServicePending,
  isLoadBalancerClassLikelyWrong,
} from '../../ipam/other-load-balancer-class.ts'
import { isOtherClassAddressBlocked } from '../../ipam/reservation-policy.ts'
import { getStatusAddresses } from '../../ipam/service-address-index.ts'
import { AddressConflictChecker } from '../../ipam/unallocated-pool-address-use.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import { formatList } from '../../model/message-format.ts'
import { type Service, selectOtherClassAddressesToAnnounce } from '../../model/service/service.ts'
import type { ClusterView } from '../cluster-view.ts'
import { buildAllocationTable } from './service-dry-run.ts'

/**
 * Returns diagnostic findings for the address conflicts of Services, with the same content as their Warning events.
 * Also returns findings for Services of other load balancer classes that expect an announcement but get none.
 */
export async function findAddressConflicts(view: ClusterView): Promise<readonly Finding[]> {
  const { model } = view.configuration
  const handled = Array.from(view.services.values(), ({ service }) => service)
  const foreign = Array.from(view.services.foreign.values(), ({ service }) => service)
  if (!model) return []
  if (foreign.length === 0 && handled.every(({ externalIps }) => externalIps.length === 0)) return []

  const table = await buildAllocationTable(view, model)
  const checker = new AddressConflictChecker(table, describeByFullName)
  for (const service of [...handled, ...foreign]) checker.observe(service)

  const listConflicts = (entry: Readonly<{ service: Service; isForeign: boolean }>) =>
    checker
      .getWarnings(entry)
      .map(({ reason, message }) => buildWarning(entry.service, adoptFindingCode(reason), message))
  const context = { model, table, announcers: view.listAnnouncers() }
  return [
    ...handled.flatMap((service) => listConflicts({ service, isForeign: false })),
    ...foreign.flatMap((service) => [
      ...listConflicts({ service, isForeign: true }),
      ...checkOtherClass(service, context),
    ]),
  ]
}

/** Names the other Service of a conflict. Unlike an Event, a finding is for administrators and need not hide it. */
function describeByFullName(_service: string, other: string): string {
  return other
}

type OtherClassContext = Readonly<{
  model: ConfigModel
  table: AllocationTable
  announcers: ReturnType<ClusterView['listAnnouncers']>
}>

function checkOtherClass(service: Service, { model, table, announcers }: OtherClassContext): readonly Finding[] {
  const problem = checkOtherClassService(service, model)
  if (problem) {
    // Another installation that shares the pools may have taken the Service over.
    const severity = problem.wasAllocatedHere && !announcers?.has(service.key) ? 'error' : 'warning'
    return [{ ...buildWarning(service, 'otherClass', problem.message), severity }]
  }

  if (isLoadBalancerClassLikelyWrong(service, model)) {
    return [buildWarning(service, 'otherClass', explainOtherClassServicePending(service))]
  }

  // This is a copy of the Service with only the addresses that our speakers should announce.
  const toAnnounce = selectOtherClassAddressesToAnnounce(service, model.poolIndex, (address) =>
    isOtherClassAddressBlocked(table, service.key, address),
  )
  const addresses = toAnnounce ? getStatusAddresses(toAnnounce) : []
  // If the announcers are unknown, the Service gets the benefit of the doubt.
  const mightBeAnnounced = announcers?.has(service.key) ?? true
  if (addresses.length === 0 || mightBeAnnounced) return []

  const message = `No speaker announces ${formatList(addresses)}. Check the advertisements of the pool, and the Service's Pods.`
  return [buildWarning(service, 'otherClass', message)]
}

function buildWarning({ key }: Service, code: FindingCode, message: string): Finding {
  return { code, severity: 'warning', message, fix: '', concerns: [`Service ${key}`] }
}
