// SPDX-License-Identifier: Apache-2.0
/**
 * Checks for GlobalServices whose address this cluster would not announce, and for shared pools that could assign one
 * address in several clusters. Reports nothing if the manifests contain no pools.
 */

import * as v from 'valibot'
import { adoptFindingCode } from '../../../findings/finding.ts'
import type { Problem } from '../../../lib/config-problem.ts'
import { buildObjectKey, getObjectKey, type KubeObject } from '../../../lib/kube-object.ts'
import {
  buildLintWarning,
  type LintContext,
  type LintWarningDetails,
  listMetallbObjects,
} from '../../../lint/lint-context.ts'
import { MULTI_CLUSTER_POOL_ANNOTATION } from '../../../model/fleet/fleet-annotations.ts'
import { ServiceSpecFields } from '../../../model/object-schemas.ts'
import type { IPAddressPoolSpec } from '../../../model/resources.generated.ts'
import { formatIp, type Ip } from '../../../net/ip.ts'
import type { GlobalService } from '../policy/global-service.ts'
import { checkLocalMember, type MemberProblem } from '../policy/member-problems.ts'
import { parseGlobalServices } from './global-service-manifests.ts'

/**
 * Yields the `metallb check` warnings for pools that several clusters share and then for GlobalServices, each in
 * manifest order.
 */
export function* checkGlobalServices(subject: LintContext): Generator<Problem> {
  const { objects, draft, invalidKinds } = subject
  if (draft.model.pools.length === 0 || invalidKinds.has('IPAddressPool')) return

  const sharedPools = listMetallbObjects(subject, 'IPAddressPool').filter(
    ({ metadata }) => metadata.annotations[MULTI_CLUSTER_POOL_ANNOTATION] === 'true',
  )
  yield* sharedPools.filter(isAutoAssign).map((pool) => buildLintWarning(pool, AUTO_ASSIGN_WARNING))

  const sharedPoolNames = new Set(sharedPools.map(({ metadata }) => metadata.name))
  const objectsByKey = new Map(objects.map((object) => [getObjectKey(object), object]))
  for (const globalService of parseGlobalServices(objects).valid.values()) {
    const { namespace, name, address } = globalService
    const manifest = objectsByKey.get(buildObjectKey('GlobalService', namespace, name))
    if (!manifest) continue

    // A GlobalService is backed by the Service of the same name. Invalid manifests are not among `objects`, so a
    // missing Service is not reported if any Service manifest is invalid.
    const backingService = objectsByKey.get(buildObjectKey('Service', namespace, name)) ?? null
    const mayHaveInvalidManifest = !backingService && invalidKinds.has('Service')
    const problem = mayHaveInvalidManifest ? null : checkMemberService(globalService, backingService)
    if (problem) {
      yield buildLintWarning(manifest, { field: 'metadata.name', ...problem, code: adoptFindingCode(problem.code) })
    }

    if (!address) continue
    const addressWarnings = checkGlobalAddress(address, subject, sharedPoolNames)
    yield* addressWarnings.map((details) => buildLintWarning(manifest, details))
  }
}

/**
 * Checks the Service that backs a GlobalService, using the fleet controller's messages. Allocation failures of a
 * LoadBalancer Service are reported separately by `checkAddressRequests`.
 */
function checkMemberService(service: GlobalService, member: KubeObject | null): MemberProblem | null {
  const type = v.parse(ServiceSpecFields, member?.spec).type || 'ClusterIP'
  if (member && type === 'LoadBalancer') return null

  // The Service is missing or is not a LoadBalancer. `checkLocalMember` words the problem for both cases.
  const unassigned = { type, ips: [], allocationError: null, notAnnouncedReason: null, probeAt: [], ports: [] }
  return checkLocalMember(service, { member: member && unassigned, endpoints: 0 })
}

/** Checks that the address that all clusters share is in a pool that is marked as shared and announced with BGP. */
function checkGlobalAddress(
  address: Ip,
  { draft, invalidKinds }: LintContext,
  sharedPoolNames: ReadonlySet<string>,
): readonly LintWarningDetails[] {
  const field = 'spec.address'
  const text = formatIp(address)
  const pool = draft.model.poolIndex.find(address)

  if (!pool) {
    const message = `No IPAddressPool contains ${text}, so this cluster cannot announce it. Add the address to a pool.`
    return [{ field, code: 'addressInNoPool', message }]
  }

  const warnings: LintWarningDetails[] = []
  if (!sharedPoolNames.has(pool.name)) {
    const message = `IPAddressPool ${pool.name} contains ${text}, but is not marked as shared with other clusters. Set its annotation ${MULTI_CLUSTER_POOL_ANNOTATION} to "true".`
    warnings.push({ field, code: 'poolNotShared', message })
  }
  if (!draft.model.bgpByPool.has(pool.name) && !invalidKinds.has('BGPAdvertisement')) {
    const message = `${text} can be announced only with BGP, but no BGPAdvertisement selects its pool ${pool.name}. Add a BGPAdvertisement for that pool.`
    warnings.push({ field, code: 'sharedByClusters', message })
  }

  return warnings
}

const AUTO_ASSIGN_WARNING: LintWarningDetails = {
  field: 'spec.autoAssign',
  code: 'sharedPoolAutoAssign',
  message:
    'Other clusters also allocate from this pool, so different Services could get the same address. Set autoAssign to false.',
}

/** Returns true if the IPAddressPool assigns addresses to Services that do not request it (`spec.autoAssign`). */
function isAutoAssign({ spec }: KubeObject): boolean {
  return ((spec ?? {}) as Partial<IPAddressPoolSpec>).autoAssign !== false
}
