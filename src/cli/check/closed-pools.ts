// SPDX-License-Identifier: Apache-2.0
/** Checks for Services that hold an address of a pool whose namespaceSelectors match no Namespace. */

import { AllocationTable } from '../../ipam/allocation-table.ts'
import type { Problem } from '../../lib/config-problem.ts'
import { buildLintWarning, type LintContext, listMetallbObjects } from '../../lint/lint-context.ts'
import { parseIp } from '../../net/ip.ts'
import { listNamespacesWithUnknownLabels } from '../api-server-defaults.ts'

const FIELD = 'spec.serviceAllocation.namespaceSelectors'

/**
 * Yields a warning for each such Service. The warning is about the pool, so that `check --cluster` reports it even if
 * the files do not contain the Service.
 */
export function* checkClosedPools(context: LintContext): Generator<Problem> {
  const table = new AllocationTable(context.draft.model.pools)
  const objectsByName = new Map(listMetallbObjects(context, 'IPAddressPool').map((pool) => [pool.metadata.name, pool]))
  const unknownNamespaces = listNamespacesWithUnknownLabels(context.objects)

  for (const { key, namespace, ingress } of context.services) {
    const address = ingress[0]?.ip ?? ''
    const ip = parseIp(address)
    const pool = ip && table.findPool(ip)
    if (!pool) continue

    const admitsNoNamespace = pool.allocation?.namespaces?.size === 0
    if (!admitsNoNamespace || unknownNamespaces.has(namespace)) continue

    const object = objectsByName.get(pool.name)
    const message = `These selectors match no Namespace, but Service ${key} has ${address} from this pool. The Service would not get that address again, and loses it once the pool admits only other namespaces. Add ${namespace} to spec.serviceAllocation.namespaces, in the same edit as the namespaces of all other such Services.`
    if (object) yield buildLintWarning(object, { field: FIELD, code: 'poolNotForService', message })
  }
}
