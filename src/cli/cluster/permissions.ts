// SPDX-License-Identifier: Apache-2.0
/** Derives from an API request the RBAC permission that it needs, and names a permission that the user lacks. */
import { hasKubeErrorCode, type KubeError, type KubeRequest } from '../../kube/api.ts'
import { OperationalError } from '../../lib/errors.ts'
import { describeGrantingRole, findGrantingRule, formatResource, type Permission } from './roles.ts'

const RESOURCE_PATH =
  /^\/(?:api|apis\/(?<group>[^/]+))\/[^/]+(?:\/namespaces\/(?<namespace>[^/]+))?\/(?<resource>[^/]+)(?:\/(?<name>[^/]+)(?:\/(?<subresource>[^/]+).*)?)?$/
const VERB_BY_METHOD = { GET: 'get', POST: 'create', PUT: 'update', PATCH: 'patch', DELETE: 'delete' } as const

/** Returns the permission that a request needs, or null if its path is not that of a resource. */
export function getRequiredPermission({ method, path }: Pick<KubeRequest, 'method' | 'path'>): Permission | null {
  const parts = RESOURCE_PATH.exec(path)?.groups
  if (!parts) return null

  const { group = '', namespace = '', resource = '', subresource = '' } = parts
  const name = decodeURIComponent(parts['name'] ?? '')
  const verb = method === 'GET' && name === '' ? 'list' : VERB_BY_METHOD[method]
  return { verb, group, resource, subresource, namespace, name }
}

/** Formats a permission, for example `list ipaddresspools.metallb.io in namespace metallb-system`. */
function formatPermission(permission: Permission): string {
  const { verb, namespace, name } = permission
  const scope = namespace ? `in namespace ${namespace}` : 'at the cluster scope'
  const nameSuffix = name === '' ? '' : ` ${JSON.stringify(name)}`
  return `${verb} ${formatResource(permission)}${nameSuffix} ${scope}`
}

/** Reports whether a thrown value is a Forbidden error of the API server (status 403). */
export function isForbidden(thrown: unknown): thrown is KubeError {
  return hasKubeErrorCode(thrown, 'forbidden')
}

/**
 * Names the permission that a forbidden request lacked and the role that grants it, for example `missing permission to
 * list nodes at the cluster scope (granted by the ClusterRole metallb-viewer)`.
 */
export function describeMissingPermission(error: KubeError): string {
  const permission = error.request && getRequiredPermission(error.request)
  if (!permission) return `missing permission: ${error.message}`
  return `missing permission to ${formatPermission(permission)} (${describeGrantingRole(permission)})`
}

/**
 * Awaits a command. If the user lacks a permission that the operator role grants, throws an OperationalError that names
 * the operator role.
 */
export async function requireOperatorRole<T>(command: Promise<T>): Promise<T> {
  try {
    return await command
  } catch (thrown) {
    const permission = isForbidden(thrown) && thrown.request ? getRequiredPermission(thrown.request) : null
    if (!permission || !findGrantingRule(permission)) throw thrown

    const advice =
      "this command needs the ClusterRole metallb-operator, and the Role of that name in the installation's namespace"
    throw new OperationalError(
      { code: 'missingPermission' },
      `forbidden: missing permission to ${formatPermission(permission)} (${advice})`,
      thrown,
    )
  }
}

/**
 * Awaits a request that is not essential. If the request is forbidden, calls `onForbidden` with a description of the
 * missing permission, and returns null.
 */
export async function ignoreForbidden<T>(
  request: Promise<T>,
  onForbidden: (missingPermission: string) => void = () => {},
): Promise<T | null> {
  try {
    return await request
  } catch (thrown) {
    if (!isForbidden(thrown)) throw thrown
    onForbidden(describeMissingPermission(thrown))
    return null
  }
}
