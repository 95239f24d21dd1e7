// SPDX-License-Identifier: Apache-2.0
import { findClosestMatch } from '../lib/did-you-mean.ts'
import { CRD_SCHEMAS } from './crd-schemas.generated.ts'

/** Returns the API group of an `apiVersion`, or '' for the core group. */
export function getApiGroup(apiVersion: string): string {
  const slash = apiVersion.indexOf('/')
  return slash < 0 ? '' : apiVersion.slice(0, slash)
}

/**
 * Reports whether a kind is cluster-scoped. Among the kinds that MetalLB reads from manifests, only Node and Namespace
 * are.
 */
export function isClusterScoped(apiVersion: string, kind: string): boolean {
  return apiVersion === 'v1' && (kind === 'Node' || kind === 'Namespace')
}

/** Reports whether an `apiVersion` belongs to any API group for which this project defines CRDs. */
export function isMetallbCrdGroup(apiVersion: string): boolean {
  return Object.hasOwn(CRD_SCHEMAS, getApiGroup(apiVersion))
}

/**
 * Reports whether an `apiVersion` is in the metallb.io group itself, whose objects take effect only in MetalLB's
 * namespace.
 */
export function isMetallbIoGroup(apiVersion: string): boolean {
  return getApiGroup(apiVersion) === 'metallb.io'
}

/** Matches the `apiVersion` of a built-in API group such as `apps`. The group of a CRD must contain a dot. */
const BUILT_IN_API_VERSION_PATTERN = /^[\w/]+$/

/**
 * Detects an apiVersion or kind that is evidently a mistake for a type that MetalLB reads. Returns the correction as a
 * phrase, such as "apiVersion v1 and kind Service", or undefined if there is no mistake. Another project's kind of the
 * same name, such as Calico's BGPPeer, is not a mistake.
 */
export function findIntendedType(apiVersion: string, kind: string, isLoadBalancer: boolean): string | undefined {
  const isBuiltIn = BUILT_IN_API_VERSION_PATTERN.test(apiVersion)
  const isService = apiVersion === 'v1' && kind === 'Service'
  if (isBuiltIn && isLoadBalancer && !isService) return 'apiVersion v1 and kind Service'

  const coreKind = findIntendedClusterScopedKind(apiVersion, kind)
  if (coreKind) return `apiVersion v1 and kind ${coreKind}`

  const group = Object.keys(CRD_SCHEMAS).find((name) => Object.hasOwn(CRD_SCHEMAS[name] ?? {}, kind))
  if (!group || isMetallbCrdGroup(apiVersion)) return undefined
  return isBuiltIn || findClosestMatch(getApiGroup(apiVersion), [group]) ? `the API group ${group}` : undefined
}

/** Returns Node or Namespace if an apiVersion and a kind are evidently a mistake for it, and otherwise undefined. */
export function findIntendedClusterScopedKind(apiVersion: string, kind: string): string | undefined {
  const mayBeMistake = BUILT_IN_API_VERSION_PATTERN.test(apiVersion) && !isClusterScoped(apiVersion, kind)
  return mayBeMistake ? findClosestMatch(kind, ['Namespace', 'Node']) : undefined
}

const CORE_KINDS: ReadonlySet<string> = new Set(['Node', 'Namespace', 'Service', 'Secret', 'ConfigMap'])

/** Kind of the MetalLB Operator's installation resource. It is in the metallb.io group but is ignored here. */
const OPERATOR_KIND = 'MetalLB'

/**
 * Reports whether MetalLB reads objects of this apiVersion and kind. Other objects are not validated, and a Service of
 * another API group (such as Knative's) is not confused with a core Service of the same name.
 */
export function isKindReadByMetallb(apiVersion: string, kind: string): boolean {
  if (isMetallbIoGroup(apiVersion)) return kind !== OPERATOR_KIND
  if (isMetallbCrdGroup(apiVersion)) return true

  const group = getApiGroup(apiVersion)
  if (group === '') return CORE_KINDS.has(kind)
  return group === 'discovery.k8s.io' && kind === 'EndpointSlice'
}
