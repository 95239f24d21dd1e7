// SPDX-License-Identifier: Apache-2.0
/** Checks that the speakers may write their ConfigurationStates. A speaker that has lost all its roles cannot say so. */
import { OWN_SPEAKER_LABEL_SELECTOR } from '../../daemon/speaker-pods.ts'
import type { AccessProblem } from '../../diagnostics/access-problems.ts'
import type { KubeApi } from '../../kube/api.ts'
import { buildResourcePath, CONFIGURATION_STATES, PODS } from '../../kube/api-resources.ts'
import { formatRequiredPermission } from '../../kube/self-access-review.ts'
import { getNestedField, getNestedList, getNestedString } from '../../lib/unstructured.ts'

const REVIEWS_PATH = '/apis/authorization.k8s.io/v1/subjectaccessreviews'

/** Returns the problem if the ServiceAccount of a speaker Pod lacks that permission. Throws KubeError. */
export async function fetchSpeakerAccessProblems(api: KubeApi, namespace: string): Promise<readonly AccessProblem[]> {
  const query = { labelSelector: OWN_SPEAKER_LABEL_SELECTOR, limit: '1' }
  const pods = await api.request({ method: 'GET', path: buildResourcePath(PODS, { namespace }), query })
  const account = getNestedString(getNestedList(pods, 'items')[0], 'spec', 'serviceAccountName')
  if (account === '') return []
  const { group, plural } = CONFIGURATION_STATES
  const spec = {
    user: `system:serviceaccount:${namespace}:${account}`,
    groups: ['system:authenticated', 'system:serviceaccounts', `system:serviceaccounts:${namespace}`],
    resourceAttributes: { namespace, group, resource: plural, subresource: 'status', verb: 'patch' },
  }
  const body = { apiVersion: 'authorization.k8s.io/v1', kind: 'SubjectAccessReview', spec }
  const review = await api.request({ method: 'POST', path: REVIEWS_PATH, body })
  if (getNestedField(review, 'status', 'allowed') === true) return []
  const permission = { namespace, group, resource: `${plural}/status`, verb: 'patch', name: '' }
  return [{ code: 'permissionMissing', subject: formatRequiredPermission(permission) }]
}
