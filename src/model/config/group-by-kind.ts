// SPDX-License-Identifier: Apache-2.0

import type { KubeObject } from '../../lib/kube-object.ts'
import { mapInSteps } from '../../lib/steps.ts'
import { isApprovedAddressesConfigMap } from '../pool/other-class-address-allowlist.ts'
import type { ProblemCollector } from './problem-collector.ts'

const CONFIGURATION_KINDS: ReadonlySet<string> = new Set([
  'IPAddressPool',
  'L2Advertisement',
  'BGPAdvertisement',
  'BGPPeer',
  'BFDProfile',
  'Community',
])
const CORE_KINDS: ReadonlySet<string> = new Set(['Node', 'Namespace', 'Secret', 'ConfigMap'])
const NAMESPACED: ReadonlySet<string> = new Set(['Secret', 'ConfigMap'])

/**
 * MetalLB configuration objects indexed by kind and sorted by name. A conflict between two objects is reported on the
 * one whose name sorts later.
 */
export type ObjectsByKind = Readonly<{
  list(kind: string): readonly KubeObject[]
  get(kind: string, name: string): KubeObject | undefined
}>

/**
 * Indexes configuration objects by kind and name. metallb.io objects outside `namespace` are reported as errors and
 * omitted.
 */
export function* groupObjectsByKind(
  objects: Iterable<KubeObject>,
  { namespace, report }: { namespace: string; report: ProblemCollector },
): Generator<void, ObjectsByKind> {
  const kinds = new Map<string, Map<string, KubeObject>>()
  for (const object of objects) {
    yield
    if (!isConfigObject(object, namespace)) continue
    const { kind, metadata } = object
    if (CONFIGURATION_KINDS.has(kind) && metadata.namespace !== namespace) {
      reportWrongNamespace(object, namespace, report)
      continue
    }

    const byName = kinds.get(kind)
    if (byName) byName.set(metadata.name, object)
    else kinds.set(kind, new Map([[metadata.name, object]]))
  }

  const sorted = new Map(
    yield* mapInSteps(kinds, ([kind, byName]) => [kind, [...byName.values()].toSorted(compareByName)] as const),
  )
  return {
    list: (kind) => sorted.get(kind) ?? [],
    get: (kind, name) => kinds.get(kind)?.get(name),
  }
}

/**
 * Returns whether the object is an input to the configuration. This includes metallb.io objects in the wrong namespace.
 */
export function isConfigObject(object: KubeObject, namespace: string): boolean {
  const { apiVersion, kind, metadata } = object
  if (isApprovedAddressesConfigMap(object)) return false
  if (apiVersion !== 'v1') return apiVersion.startsWith('metallb.io/') && CONFIGURATION_KINDS.has(kind)
  if (!CORE_KINDS.has(kind)) return false
  return !NAMESPACED.has(kind) || metadata.namespace === namespace
}

function reportWrongNamespace({ kind, metadata }: KubeObject, namespace: string, report: ProblemCollector): void {
  const { name } = metadata
  const message = `${kind} ${name} is in namespace ${metadata.namespace} but only takes effect in ${namespace}. Create it there.`
  report.forObject({ kind, namespace: metadata.namespace, name }).error('wrongNamespace', 'metadata.namespace', message)
}

function compareByName(a: KubeObject, b: KubeObject): number {
  return a.metadata.name < b.metadata.name ? -1 : 1
}
