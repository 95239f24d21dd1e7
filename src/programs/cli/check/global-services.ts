// SPDX-License-Identifier: Apache-2.0
/**
 * Checks for GlobalServices whose address this cluster would not announce, and for shared pools that could assign one
 * address in several clusters. Reports nothing if the manifests contain no pools.
 */

import { metallbObjects, type Subject, type WarningWords, warning } from '../../../advice/warnings/subject.ts'
import type { GlobalService } from '../../../fleet/global-service.ts'
import { type MemberProblem, ownProblem } from '../../../fleet/problems.ts'
import { formatIp, type Ip } from '../../../lib/ip.ts'
import { type KubeObject, keyOf, keyOfObject } from '../../../lib/object.ts'
import type { Problem } from '../../../lib/problem.ts'
import { textAt } from '../../../lib/unchecked.ts'
import { SHARED } from '../../../model/fleet.ts'
import type { IPAddressPoolSpec } from '../../../model/resources.generated.ts'
import { globalServicesIn } from '../global-services.ts'

/** Yields warnings for shared pools and then for GlobalServices, each in manifest order. */
export function* globalServiceWarnings(subject: Subject): Generator<Problem> {
  const { objects, draft, unusable } = subject
  if (draft.model.pools.length === 0 || unusable.has('IPAddressPool')) return
  const pools = metallbObjects(subject, 'IPAddressPool').filter(
    ({ metadata }) => metadata.annotations[SHARED] === 'true',
  )
  yield* pools.filter(assigns).map((pool) => warning(pool, ASSIGNS))
  const shared = new Set(pools.map(({ metadata }) => metadata.name))
  const known = new Map(objects.map((object) => [keyOfObject(object), object]))
  for (const service of globalServicesIn(objects).valid.values()) {
    const { namespace, name, address } = service
    const object = known.get(keyOf('GlobalService', namespace, name))
    if (!object) continue
    const member = known.get(keyOf('Service', namespace, name)) ?? null
    const problem = member || !unusable.has('Service') ? memberProblem(service, member) : null
    if (problem) yield warning(object, { field: 'metadata.name', ...problem })
    if (address) yield* addressFlaws(address, subject, shared).map((words) => warning(object, words))
  }
}

/**
 * Checks the Service that backs a GlobalService, using the fleet controller's messages. Allocation failures of a
 * LoadBalancer Service are reported separately by `requestWarnings`.
 */
function memberProblem(service: GlobalService, member: KubeObject | null): MemberProblem | null {
  const type = textAt(member?.spec, 'type') || 'ClusterIP'
  if (member && type === 'LoadBalancer') return null
  const unassigned = { type, ips: [], refusal: null, silence: null, probeAt: [], ports: [] }
  return ownProblem(service, { member: member && unassigned, endpoints: 0 })
}

function addressFlaws(address: Ip, { draft, unusable }: Subject, shared: ReadonlySet<string>): readonly WarningWords[] {
  const field = 'spec.address'
  const text = formatIp(address)
  const pool = draft.model.poolIndex.find(address)
  if (!pool) {
    const message = `no IPAddressPool contains ${text}, so this cluster cannot announce it; add it to one`
    return [{ field, code: 'addressInNoPool', message }]
  }
  const flaws: WarningWords[] = []
  if (!shared.has(pool.name)) {
    const message = `IPAddressPool ${pool.name} contains ${text}, but does not say that other clusters use it, too; set its annotation ${SHARED}: "true"`
    flaws.push({ field, code: 'poolNotShared', message })
  }
  if (!draft.model.bgpByPool.has(pool.name) && !unusable.has('BGPAdvertisement')) {
    const message = `${text} is only announced by BGP, but no BGPAdvertisement is for its pool ${pool.name}; add one`
    flaws.push({ field, code: 'needsBgp', message })
  }
  return flaws
}

const ASSIGNS: WarningWords = {
  field: 'spec.autoAssign',
  code: 'sharedPoolAssigns',
  message:
    'other clusters give out these addresses, too, so different Services could get the same one; set autoAssign: false',
}

/** Returns true if the IPAddressPool assigns addresses to Services that do not request it (`spec.autoAssign`). */
function assigns({ spec }: KubeObject): boolean {
  return ((spec ?? {}) as Partial<IPAddressPoolSpec>).autoAssign !== false
}
