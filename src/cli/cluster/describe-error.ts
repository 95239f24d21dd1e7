// SPDX-License-Identifier: Apache-2.0
/** Turns the error that ends a command into a message that names its cause. */
import { KubeError } from '../../kube/api.ts'
import type { OperationalError } from '../../lib/errors.ts'
import { describeMissingPermission, getRequiredPermission } from './permissions.ts'

/** Describes an error for the user: what failed, and what to do about it. */
export function describeError(error: OperationalError<{ code: string }>): string {
  if (!(error instanceof KubeError)) return error.message

  const { code, status } = error.kind
  if (code === 'forbidden') return `forbidden: ${describeMissingPermission(error)}`
  if (code === 'unauthorized') {
    return 'unauthorized: the API server rejected your credentials. They may have expired; log in again, or check --context'
  }
  if (code === 'timeout') {
    return `the API server is unreachable or slow: ${error.reason}. Check --context and your network, or raise --request-timeout`
  }
  const hasNoResponse = status === 0
  if (code === 'unavailable' && hasNoResponse) {
    return `the API server is unreachable: ${error.reason}. Check --context and your network`
  }

  const crd = findMissingCrd(error)
  if (crd === null) return error.message
  return `the CRD ${crd} is not installed. Apply the CRDs of metallb-ts, for example with "helm upgrade" or "kubectl apply -k deploy/manifests"`
}

/**
 * Returns the name of the CRD that a failed request shows to be missing, or null. Listing a resource that exists never
 * results in 404, even in a namespace that does not exist.
 */
export function findMissingCrd({ kind, request }: KubeError): string | null {
  const permission = kind.code === 'notFound' && request ? getRequiredPermission(request) : null
  const isOurs = permission?.verb === 'list' && /(?:^|\.)metallb\.io$/.test(permission.group)
  return isOurs ? `${permission.resource}.${permission.group}` : null
}
