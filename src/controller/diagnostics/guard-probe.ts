// SPDX-License-Identifier: Apache-2.0
/**
 * Checks with a dry-run request whether the chart's admission policy against stolen tokens applies to this controller.
 */
import { type KubeApi, KubeError } from '../../kube/api.ts'
import { buildResourcePath, COMMUNITIES } from '../../kube/api-resources.ts'
import type { Log } from '../../lib/log.ts'
import { getNestedList, getNestedString } from '../../lib/unstructured.ts'

/** templates/guard.yaml denies a Community of this name with the reason Invalid, which is status 422. */
const PROBE_OBJECT_NAME = 'metallb-guard-probe'

type GuardProbeDeps = Readonly<{ api: Pick<KubeApi, 'request'>; namespace: string; log: Log }>

/** Reports whether the policy applies, and logs if not. Returns null before Kubernetes 1.30. Throws KubeError. */
export async function probeGuardPolicy({ api, namespace, log }: GuardProbeDeps): Promise<boolean | null> {
  const { group, version, kind } = COMMUNITIES
  const body = { apiVersion: `${group}/${version}`, kind, metadata: { name: PROBE_OBJECT_NAME } }
  try {
    await api.request({
      method: 'POST',
      path: buildResourcePath(COMMUNITIES, { namespace }),
      query: { dryRun: 'All' },
      body,
    })
  } catch (error) {
    if (error instanceof KubeError && error.kind.status === 422) return true
    throw error
  }
  const served = getNestedList(
    await api.request({ method: 'GET', path: '/apis/admissionregistration.k8s.io/v1' }),
    'resources',
  )
  if (!served.some((resource) => getNestedString(resource, 'kind') === 'ValidatingAdmissionPolicy')) return null
  log.warn('the admission policy against stolen tokens does not apply to this controller', {
    code: 'guardPolicyInactive',
  })
  return false
}
