// SPDX-License-Identifier: Apache-2.0
/**
 * Compares the RBAC permissions that a service account is granted with the requests that it made according to the audit
 * log.
 */
import type { Manifest } from '../../lab/cluster/api-client.ts'
import type { AuditEvent } from '../../lab/cluster/audit.ts'

/** An RBAC permission: one verb on one resource. */
export type Right = Readonly<{
  /** Namespace in which the permission applies. Empty means cluster-wide. */
  namespace: string
  group: string
  /** Resource including its subresource, such as `services/status`. */
  resource: string
  verb: string
  /** Object name to which the permission is limited. Empty means any name. */
  name: string
}>

export type Account = Readonly<{ name: string; namespace: string }>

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
export function grantedTo({ name, namespace }: Account, manifests: readonly Manifest[]): Right[] {
  const bindings = manifests.filter(isBinding).filter(({ subjects }) => {
    return subjects.some((one) => one.kind === 'ServiceAccount' && one.name === name && one.namespace === namespace)
  })
  return bindings.flatMap(({ kind, metadata, roleRef }) => {
    const within = kind === 'RoleBinding' ? (metadata.namespace ?? '') : ''
    const home = roleRef.kind === 'Role' ? within : undefined
    const role = manifests.filter(isRole).find((one) => {
      return one.kind === roleRef.kind && one.metadata.name === roleRef.name && one.metadata.namespace === home
    })
    if (!role) throw new Error(`${kind} ${metadata.name} names ${roleRef.kind} ${roleRef.name}, which is not there`)
    return role.rules.flatMap((rule) => rightsOf(rule, within))
  })
}

const isBinding = (object: Manifest): object is Binding => /^(?:Cluster)?RoleBinding$/.test(object.kind)
const isRole = (object: Manifest): object is Role => /^(?:Cluster)?Role$/.test(object.kind)

function rightsOf({ apiGroups, resources, verbs, resourceNames = [''] }: Rule, namespace: string): Right[] {
  return apiGroups.flatMap((group) =>
    resources.flatMap((resource) =>
      verbs.flatMap((verb) => resourceNames.map((name) => ({ namespace, group, resource, verb, name }))),
    ),
  )
}

/** An API request from the audit log: the permission that it needed, and the HTTP status of the response. */
export type Use = Right & Readonly<{ status: number }>

/**
 * Returns the resource requests of a user, given its full name. Non-resource requests, such as version and health
 * checks, are omitted.
 */
export function usesOf(user: string, events: readonly AuditEvent[]): Use[] {
  return events.flatMap(({ verb, objectRef, responseStatus, user: { username } }) => {
    if (username !== user || objectRef?.resource === undefined) return []
    const { resource, subresource, namespace = '', name = '', apiGroup: group = '' } = objectRef
    // A request that a webhook denied had already passed RBAC authorization.
    const isDenied = responseStatus?.message?.includes('denied the request') === true
    const status = isDenied ? 0 : (responseStatus?.code ?? 0)
    const whole = subresource === undefined ? resource : `${resource}/${subresource}`
    const use = { namespace, group, resource: whole, verb, name, status }
    // An apply or PUT that creates the object also needs the create permission.
    return status === 201 && verb !== 'create' ? [use, { ...use, verb: 'create' }] : [use]
  })
}

/**
 * Returns a message for each denied request, each unused permission, and each cluster-wide permission that was used
 * only in the account's namespace. The result is empty if the permissions are minimal.
 */
export function wrongRights(account: Account, rights: readonly Right[], uses: readonly Use[]): string[] {
  const refused = uses.filter(({ status }) => status === 403).map((use) => `was refused to ${shown(use)}`)
  const allowed = uses.filter(({ status }) => status !== 403)
  const superfluous = rights.flatMap((right) => {
    const matching = allowed.filter((use) => covers(right, use))
    if (matching.length === 0) return [`may ${shown(right)} and never does`]
    const everywhere = right.namespace === '' && matching.every(({ namespace }) => namespace === account.namespace)
    return everywhere ? [`may ${shown(right)} and does so in ${account.namespace} only`] : []
  })
  return [...new Set([...refused, ...superfluous])].map((sentence) => `${account.name} ${sentence}`)
}

function covers(right: Right, use: Use): boolean {
  if (right.namespace !== '' && right.namespace !== use.namespace) return false
  if (right.name !== '' && right.name !== use.name) return false
  return right.group === use.group && right.resource === use.resource && right.verb === use.verb
}

function shown({ verb, resource, group, name, namespace }: Right): string {
  const what = `${verb} ${resource}${group === '' ? '' : `.${group}`}${name === '' ? '' : ` ${name}`}`
  return `${what} ${namespace === '' ? 'everywhere' : `in ${namespace}`}`
}
