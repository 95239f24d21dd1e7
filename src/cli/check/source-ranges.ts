// SPDX-License-Identifier: Apache-2.0
/** Checks for Services whose source ranges leave an IP family open to all clients. */

import { explainOpenFamily } from '../../diagnostics/source-restrictions.ts'
import type { Problem } from '../../lib/config-problem.ts'
import { buildObjectKey, getObjectKey } from '../../lib/kube-object.ts'
import { buildLintWarning, type LintContext } from '../../lint/lint-context.ts'
import { IP_FAMILY_NAMES } from '../../net/ip.ts'
import { listPossibleFamilies } from '../api-server-defaults.ts'
import { findClusterFamilies } from './missing-facts.ts'

/**
 * Yields a warning for each Service whose source ranges omit one of its IP families. A Service with PreferDualStack
 * counts as dual-stack unless the cluster is known to have only one family.
 */
export function* checkSourceRanges(context: LintContext): Generator<Problem> {
  const objects = new Map(context.objects.map((object) => [getObjectKey(object), object]))
  const clusterFamilies = findClusterFamilies(context, context.networks)

  for (const service of context.services) {
    const object = objects.get(buildObjectKey('Service', service.namespace, service.name))
    if (!object || !service.sourceRanges) continue

    const possible = listPossibleFamilies(service, object, clusterFamilies)
    const dualStack = possible.find(({ length }) => length === 2)
    const certain = possible.length === 1 ? possible[0] : undefined

    for (const family of certain ?? dualStack ?? []) {
      const cause = explainOpenFamily(service, family)
      if (!cause) continue

      const opening = dualStack ? 'With dual stack, the' : 'The'
      const message = `${opening} ${IP_FAMILY_NAMES[family]} address is open to all clients. ${cause}`
      yield buildLintWarning(object, { field: 'spec.loadBalancerSourceRanges', code: 'unrestrictedAddress', message })
    }
  }
}
