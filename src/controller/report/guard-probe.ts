// SPDX-License-Identifier: Apache-2.0
/**
 * Sends a dry-run request to check whether the chart's admission policy against stolen tokens applies to this
 * controller.
 */
import { type KubeApi, KubeError } from '../../kube/api.ts'
import { COMMUNITIES } from '../../kube/api-resources.ts'
import { createObject, discoverResources } from '../../kube/objects.ts'
import type { Log } from '../../lib/log.ts'

/** templates/guard.yaml denies a Community of this name with the reason Invalid, which is status 422. */
const PROBE_OBJECT_NAME = 'metallb-guard-probe'

type GuardProbeDeps = Readonly<{ api: Pick<KubeApi, 'request'>; namespace: string; log: Log }>

/**
 * Returns whether the policy applies, and logs a warning if it does not. Returns null before Kubernetes 1.30. Throws
 * KubeError.
 */
export async function probeGuardPolicy({ api, namespace, log }: GuardProbeDeps): Promise<boolean | null> {
  const object = { metadata: { name: PROBE_OBJECT_NAME } }
  try {
    await createObject(api, COMMUNITIES, { namespace, query: { dryRun: 'All' }, object })
  } catch (error) {
    // A ValidatingAdmissionPolicy denies with 422, whereas RBAC denies with 403.
    if (error instanceof KubeError && error.kind.status === 422) return true
    throw error
  }

  const served = await discoverResources(api, 'admissionregistration.k8s.io/v1')
  if (!served.some(({ kind }) => kind === 'ValidatingAdmissionPolicy')) return null

  log.warn('the admission policy against stolen tokens does not apply to this controller', {
    code: 'guardPolicyInactive',
  })
  return false
}
