// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that the speakers may write their ConfigurationStates. A speaker that has lost all its roles cannot report the
 * loss itself.
 */
import { OWN_SPEAKER_LABEL_SELECTOR } from '../../daemon/speaker-pods.ts'
import type { AccessProblem } from '../../findings/access-problems.ts'
import type { KubeApi } from '../../kube/api.ts'
import { CONFIGURATION_STATES, PODS, SUBJECT_ACCESS_REVIEWS } from '../../kube/api-resources.ts'
import { createObject, listPage } from '../../kube/objects.ts'
import { formatRequiredPermission } from '../../kube/self-access-review.ts'

/**
 * Returns a problem if the ServiceAccount of a speaker Pod is not allowed to patch the status of ConfigurationStates.
 * Throws KubeError.
 */
export async function fetchSpeakerAccessProblems(api: KubeApi, namespace: string): Promise<readonly AccessProblem[]> {
  const query = { labelSelector: OWN_SPEAKER_LABEL_SELECTOR, limit: '1' }
  const { items } = await listPage(api, PODS, { namespace, query })
  const account = items[0]?.spec?.serviceAccountName
  if (!account) return []

  const { group, plural } = CONFIGURATION_STATES
  const spec = {
    user: `system:serviceaccount:${namespace}:${account}`,
    groups: ['system:authenticated', 'system:serviceaccounts', `system:serviceaccounts:${namespace}`],
    resourceAttributes: { namespace, group, resource: plural, subresource: 'status', verb: 'patch' },
  }
  const review = await createObject(api, SUBJECT_ACCESS_REVIEWS, { object: { spec } })
  if (review.status?.allowed) return []

  const permission = { namespace, group, resource: `${plural}/status`, verb: 'patch', name: '' }
  return [{ code: 'permissionMissing', subject: formatRequiredPermission(permission) }]
}
