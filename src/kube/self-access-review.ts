// SPDX-License-Identifier: Apache-2.0
/** Finds out which permissions this client lacks, with the SelfSubjectRulesReview and SelfSubjectAccessReview APIs. */
import type { V1ResourceRule, V1SelfSubjectAccessReview, V1SelfSubjectRulesReview } from '@kubernetes/client-node'
import type { Json } from '../lib/kube-json.ts'
import type { KubeApi } from './api.ts'
import { defineClusterResource } from './api-resources.ts'
import { createObject } from './objects.ts'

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

/**
 * Placeholder for the name of one object whose real name depends on the Helm release. A rule with `resourceNames`
 * counts as granting such a permission, whichever names the rule lists.
 */
export const ANY_NAME = '*'

const GROUP = 'authorization.k8s.io'
const RULES_REVIEWS = defineClusterResource<Json<V1SelfSubjectRulesReview>>(
  `${GROUP}/v1`,
  'selfsubjectrulesreviews',
  'SelfSubjectRulesReview',
)
const ACCESS_REVIEWS = defineClusterResource<Json<V1SelfSubjectAccessReview>>(
  `${GROUP}/v1`,
  'selfsubjectaccessreviews',
  'SelfSubjectAccessReview',
)

/** Formats a permission, such as `watch secrets named metallb-bgp-passwords in namespace metallb-system`. */
export function formatRequiredPermission({ verb, resource, group, name, namespace }: RequiredPermission): string {
  const qualifiedResource = group ? `${resource}.${group}` : resource
  const object = name === '' || name === ANY_NAME ? '' : ` named ${name}`
  const scope = namespace ? `in namespace ${namespace}` : 'cluster-wide'
  return `${verb} ${qualifiedResource}${object} ${scope}`
}

/**
 * Returns the permissions that the client lacks. It sends one request for each namespace and one for the cluster
 * scope. Some authorizers, such as webhooks, cannot list their rules. Each permission without a rule then takes another
 * request.
 *
 * Throws KubeError, also if the review itself is denied. Every authenticated user may send a review, so a denial
 * usually means that the API server has not loaded its roles yet.
 */
export async function findMissingPermissions(
  api: Pick<KubeApi, 'request'>,
  required: readonly RequiredPermission[],
): Promise<readonly RequiredPermission[]> {
  const byNamespace = Map.groupBy(required, ({ namespace }) => namespace)

  // A rules review needs a namespace. Cluster-wide permissions are therefore reviewed in a namespace that is unrelated
  // to this client, where any rule that applies comes from a ClusterRoleBinding.
  const unrelatedNamespace = byNamespace.has('kube-system') ? 'kube-public' : 'kube-system'

  const missing: RequiredPermission[] = []
  for (const [requiredNamespace, permissions] of byNamespace) {
    const isClusterWide = requiredNamespace === ''
    const namespace = isClusterWide ? unrelatedNamespace : requiredNamespace
    const { status } = await createObject(api, RULES_REVIEWS, { object: { spec: { namespace } } })
    const rules = status?.resourceRules ?? []
    const hasAllRules = status?.incomplete !== true

    for (const permission of permissions) {
      if (rules.some((rule) => isGrantedBy(rule, permission))) continue

      const isAllowedByUnlistedRule = !hasAllRules && (await isAllowed(api, { ...permission, namespace }))
      if (!isAllowedByUnlistedRule) missing.push(permission)
    }
  }
  return missing
}

/** Matches a rule as the RBAC authorizer does. */
function isGrantedBy(rule: Json<V1ResourceRule>, { verb, group, resource, name }: RequiredPermission): boolean {
  const names = rule.resourceNames ?? []
  const matchesName = names.length === 0 || name === ANY_NAME || names.includes(name)

  // A rule for `*/status` covers the status subresource of every resource.
  const wildcardResource = resource.replace(/^.*\//, '*/')
  return (
    matchesAny(rule.verbs, verb) &&
    matchesAny(rule.apiGroups, group) &&
    matchesAny(rule.resources, resource, wildcardResource) &&
    matchesName
  )
}

function matchesAny(items: readonly string[] | undefined, ...values: readonly string[]): boolean {
  return (items ?? []).some((item) => item === '*' || values.includes(item))
}

async function isAllowed(api: Pick<KubeApi, 'request'>, permission: RequiredPermission): Promise<boolean> {
  const [resource, subresource = ''] = permission.resource.split('/')
  const name = permission.name === ANY_NAME ? '' : permission.name
  const resourceAttributes = { ...permission, resource, subresource, name }

  const { status } = await createObject(api, ACCESS_REVIEWS, { object: { spec: { resourceAttributes } } })
  return status?.allowed === true
}
