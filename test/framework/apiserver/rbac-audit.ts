// SPDX-License-Identifier: Apache-2.0
/**
 * Compares the RBAC permissions that a service account is granted with the requests that it made according to the audit
 * log.
 */
import type { Manifest } from './api-client.ts'
import type { AuditEvent } from './audit-log.ts'

/** An RBAC permission: one verb on one resource. */
export type RbacPermission = Readonly<{
  /** Namespace in which the permission applies. Empty means cluster-wide. */
  namespace: string
  group: string
  /** Resource including its subresource, such as `services/status`. */
  resource: string
  verb: string
  /** Object name to which the permission is limited. Empty means any name. */
  name: string
}>

export type ServiceAccountRef = Readonly<{ name: string; namespace: string }>

type Role = Manifest & { rules: readonly Rule[] }
type Rule = Readonly<{
  apiGroups: readonly string[]
  resources: readonly string[]
  verbs: readonly string[]
  resourceNames?: readonly string[]
}>
type Binding = Manifest & {
  roleRef: Readonly<{ kind: string; name: string }>
  subjects: readonly Readonly<{ kind: string; name: string; namespace: string }>[]
}

/**
 * Returns every permission that the roles and bindings in the manifests grant to a service account. Throws if a binding
 * references a missing role.
 */
export function listGrantedPermissions(
  { name, namespace }: ServiceAccountRef,
  manifests: readonly Manifest[],
): RbacPermission[] {
  const bindings = manifests.filter(isBinding).filter(({ subjects }) => {
    return subjects.some((one) => one.kind === 'ServiceAccount' && one.name === name && one.namespace === namespace)
  })
  return bindings.flatMap(({ kind, metadata, roleRef }) => {
    const bindingNamespace = kind === 'RoleBinding' ? (metadata.namespace ?? '') : ''
    const roleNamespace = roleRef.kind === 'Role' ? bindingNamespace : undefined
    const role = manifests.filter(isRole).find((one) => {
      return one.kind === roleRef.kind && one.metadata.name === roleRef.name && one.metadata.namespace === roleNamespace
    })
    if (!role) throw new Error(`${kind} ${metadata.name} names ${roleRef.kind} ${roleRef.name}, which is not there`)
    // The marker for the admission policies permits no request.
    const rules = role.rules.filter(({ resources }) => !resources.includes('guardedaccounts'))
    return rules.flatMap((rule) => expandRule(rule, bindingNamespace))
  })
}

/** Returns whether a permission only improves a diagnosis. The daemons do not require those. */
export function isOptionalPermission({ namespace, verb, resource }: RbacPermission): boolean {
  return namespace === '' && verb === 'list' && ['deployments', 'statefulsets'].includes(resource)
}

const isBinding = (object: Manifest): object is Binding => /^(?:Cluster)?RoleBinding$/.test(object.kind)
const isRole = (object: Manifest): object is Role => /^(?:Cluster)?Role$/.test(object.kind)

function expandRule({ apiGroups, resources, verbs, resourceNames = [''] }: Rule, namespace: string): RbacPermission[] {
  return apiGroups.flatMap((group) =>
    resources.flatMap((resource) =>
      verbs.flatMap((verb) => resourceNames.map((name) => ({ namespace, group, resource, verb, name }))),
    ),
  )
}

/** An API request from the audit log: the permission that it needed, and the HTTP status of the response. */
export type AuditedRequest = RbacPermission & Readonly<{ status: number }>

/**
 * Returns the resource requests of a user, given its full name. Non-resource requests, such as version and health
 * checks, are omitted.
 */
export function listAuditedRequests(user: string, events: readonly AuditEvent[]): AuditedRequest[] {
  return events.flatMap(({ verb, objectRef, responseStatus, user: { username } }) => {
    if (username !== user || objectRef?.resource === undefined) return []
    const { resource, subresource, namespace = '', name = '', apiGroup: group = '' } = objectRef
    // A request that a webhook denied had already passed RBAC authorization.
    const isDenied = responseStatus?.message?.includes('denied the request') === true
    const status = isDenied ? 0 : (responseStatus?.code ?? 0)
    const fullResource = subresource === undefined ? resource : `${resource}/${subresource}`
    const request = { namespace, group, resource: fullResource, verb, name, status }
    // An apply or PUT that creates the object also needs the create permission.
    return status === 201 && verb !== 'create' ? [request, { ...request, verb: 'create' }] : [request]
  })
}

/**
 * Returns a message for each denied request, each unused permission, and each cluster-wide permission that was used
 * only in the account's namespace. The result is empty if the permissions are minimal.
 */
export function findPermissionMismatches(
  account: ServiceAccountRef,
  permissions: readonly RbacPermission[],
  requests: readonly AuditedRequest[],
): string[] {
  const denied = requests
    .filter(({ status }) => status === 403)
    .map((request) => `was refused to ${formatPermission(request)}`)
  const allowed = requests.filter(({ status }) => status !== 403)
  const superfluous = permissions.flatMap((permission) => {
    const matching = allowed.filter((request) => covers(permission, request))
    if (matching.length === 0) return [`may ${formatPermission(permission)} and never does`]
    const everywhere = permission.namespace === '' && matching.every(({ namespace }) => namespace === account.namespace)
    return everywhere ? [`may ${formatPermission(permission)} and does so in ${account.namespace} only`] : []
  })
  return [...new Set([...denied, ...superfluous])].map((message) => `${account.name} ${message}`)
}

function covers(permission: RbacPermission, request: AuditedRequest): boolean {
  if (permission.namespace !== '' && permission.namespace !== request.namespace) return false
  if (permission.name !== '' && permission.name !== request.name) return false
  return (
    permission.group === request.group && permission.resource === request.resource && permission.verb === request.verb
  )
}

function formatPermission({ verb, resource, group, name, namespace }: RbacPermission): string {
  const what = `${verb} ${resource}${group === '' ? '' : `.${group}`}${name === '' ? '' : ` ${name}`}`
  return `${what} ${namespace === '' ? 'everywhere' : `in ${namespace}`}`
}
