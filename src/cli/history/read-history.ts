// SPDX-License-Identifier: Apache-2.0
import type { StoredHistory } from '../../diagnostics/cluster-facts.ts'
import { HISTORY_CONFIG_MAP, parseHistory } from '../../findings/incident-history.ts'
import type { Lookup } from '../../findings/installation-facts.ts'
import { CONFIG_MAPS } from '../../kube/api-resources.ts'
import { getObject } from '../../kube/objects.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { describeError } from '../cluster/describe-error.ts'
import { isForbidden } from '../cluster/permissions.ts'

const MISSING = `ConfigMap ${HISTORY_CONFIG_MAP} does not exist. A leading controller of version 0.2.0 or later creates it`

/**
 * Reads the history of incidents with one request. If it is missing or unreadable, `error` says why. That is no
 * unreadable input of the diagnostics, because the health of a cluster does not depend on its history.
 */
export async function readHistory(cluster: Cluster): Promise<Lookup<StoredHistory>> {
  try {
    const namespace = await cluster.findMetallbNamespace()
    const configMap = await getObject(cluster.api, CONFIG_MAPS, { namespace, name: HISTORY_CONFIG_MAP })
    if (!configMap) return { error: MISSING }

    const parsed = parseHistory(configMap.data)
    if (!parsed.ok) return { error: parsed.message }

    const { since, dropped, incidents } = parsed.history
    return { value: { since, dropped, damagedLines: parsed.damagedLines, incidents } }
  } catch (error) {
    if (!(error instanceof OperationalError)) throw error
    const hint = isForbidden(error) ? '. The viewer role has this permission from version 0.2.0 on' : ''
    return { error: `${describeError(error)}${hint}` }
  }
}
