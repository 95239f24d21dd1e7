// SPDX-License-Identifier: Apache-2.0
/** Finds out which permissions this client lacks, with the SelfSubjectRulesReview and SelfSubjectAccessReview APIs. */
import { getNestedField, getNestedList } from '../lib/unstructured.ts'
import { hasKubeErrorCode, type KubeApi } from './api.ts'

/** One verb on one resource. */
export type RequiredPermission = Readonly<{
  /** Namespace in which it is needed, or '' for the whole cluster. */
  namespace: string
  group: string
  /** The plural with its subresource, such as `services/status`. */
  resource: string
  verb: string
  /** The only object for which it is needed, ANY_NAME, or '' for all objects. */
  name: string
}>

/** Stands for one object whose name depends on the Helm release. A rule that is limited to any name satisfies it. */
export const ANY_NAME = '*'

const GROUP = 'authorization.k8s.io'
/** Kubernetes grants this to every authenticated user through the ClusterRole system:basic-user. */
const REVIEW_PERMISSION = { namespace: '', group: GROUP, resource: 'selfsubjectrulesreviews', verb: 'create', name: '' }

/** Formats a permission, such as `watch secrets named metallb-bgp-passwords in namespace metallb-system`. */
export function formatRequiredPermission({ verb, resource, group, name, namespace }: RequiredPermission): string {
  const object = name === '' || name === ANY_NAME ? '' : ` named ${name}`
  return `${verb} ${resource}${group && `.${group}`}${object} ${namespace ? `in namespace ${namespace}` : 'cluster-wide'}`
}

/**
 * Returns the permissions that the client lacks. It sends one request for each namespace and one for the cluster
 * scope. If an authorizer cannot list its rules, as a webhook cannot, each permission without a rule takes another
 * request. Throws KubeError.
 */
export async function findMissingPermissions(
  api: Pick<KubeApi, 'request'>,
  required: readonly RequiredPermission[],
): Promise<readonly RequiredPermission[]> {
  const byNamespace = Map.groupBy(required, ({ namespace }) => namespace)
  // A review needs a namespace. The rules that apply in an unrelated one come from ClusterRoleBindings.
  const unrelated = byNamespace.has('kube-system') ? 'kube-public' : 'kube-system'
  const missing: RequiredPermission[] = []
  try {
    for (const [scope, permissions] of byNamespace) {
      const namespace = scope || unrelated
      const status = await createReview(api, 'SelfSubjectRulesReview', { namespace })
      const rules = getNestedList(status, 'resourceRules')
      const isComplete = getNestedField(status, 'incomplete') !== true
      for (const permission of permissions.filter((one) => !rules.some((rule) => isGrantedBy(rule, one))))
        if (isComplete || !(await isAllowed(api, { ...permission, namespace }))) missing.push(permission)
    }
  } catch (thrown) {
    if (hasKubeErrorCode(thrown, 'forbidden')) return [REVIEW_PERMISSION]
    throw thrown
  }
  return missing
}

/** Matches a rule as the RBAC authorizer does. */
function isGrantedBy(rule: unknown, { verb, group, resource, name }: RequiredPermission): boolean {
  const lists = (field: string, ...values: readonly string[]) =>
    getNestedList(rule, field).some((item) => item === '*' || values.some((value) => item === value))
  const names = getNestedList(rule, 'resourceNames')
  return (
    lists('verbs', verb) &&
    lists('apiGroups', group) &&
    lists('resources', resource, resource.replace(/^.*\//, '*/')) &&
    (names.length === 0 || name === ANY_NAME || names.includes(name))
  )
}

async function isAllowed(api: Pick<KubeApi, 'request'>, permission: RequiredPermission): Promise<boolean> {
  const [resource, subresource = ''] = permission.resource.split('/')
  const name = permission.name === ANY_NAME ? '' : permission.name
  const resourceAttributes = { ...permission, resource, subresource, name }
  return getNestedField(await createReview(api, 'SelfSubjectAccessReview', { resourceAttributes }), 'allowed') === true
}

async function createReview(api: Pick<KubeApi, 'request'>, kind: string, spec: object): Promise<unknown> {
  const path = `/apis/${GROUP}/v1/${kind.toLowerCase()}s`
  const response = await api.request({ method: 'POST', path, body: { apiVersion: `${GROUP}/v1`, kind, spec } })
  return getNestedField(response, 'status')
}
