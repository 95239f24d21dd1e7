// SPDX-License-Identifier: Apache-2.0
/**
 * The immutable state of the simulated cluster: the objects that exist after a step, and the problems of their
 * manifests.
 */

import type { ObjectRef, Problem } from '../../lib/config-problem.ts'
import { getObjectRefKey, type KubeObject, RESERVATION_KIND } from '../../lib/kube-object.ts'
import type { ManifestObjects } from '../../manifests/merge-objects.ts'
import { METALLB_KINDS } from '../../manifests/validate-against-crd.ts'
import { type CompatibilityOptions, parseService, type Service } from '../../model/service/service.ts'
import { addNamespaceDefaults } from '../api-server-defaults.ts'

/**
 * An object in the simulated cluster and the manifests it came from. `service` is the parsed Service, or null for other
 * kinds.
 */
type SimulatedObject = Readonly<{ object: KubeObject; service: Service | null; from: ManifestObjects }>

export type SimulatedCluster = Readonly<{
  objects: ReadonlyMap<string, SimulatedObject>
  /** Services whose manifest could not be parsed and that did not exist before. */
  unreadable: ReadonlyMap<string, KubeObject>
  /** The valid parts of metallb.io objects whose latest manifest was invalid. */
  partialObjects: ReadonlyMap<string, KubeObject>
  /** Manifest problems by object key, or under '' if the object is unknown. */
  documentProblems: ReadonlyMap<string, readonly Problem[]>
  ignored: ReadonlyMap<string, number>
}>

export const EMPTY_CLUSTER: SimulatedCluster = {
  objects: new Map(),
  unreadable: new Map(),
  partialObjects: new Map(),
  documentProblems: new Map(),
  ignored: new Map(),
}

/**
 * Returns the simulated cluster after applying the manifests of one step. Invalid manifests are not applied, but their
 * problems are recorded.
 */
export function applyManifests(
  before: SimulatedCluster,
  from: ManifestObjects,
  { compatibility }: CompatibilityOptions = {},
): SimulatedCluster {
  const objects = new Map(before.objects)
  const unreadable = new Map(before.unreadable)
  const problems = new Map(before.documentProblems)
  const partialObjects = new Map(before.partialObjects)
  const addProblems = (key: string, found: readonly Problem[]): void => {
    const earlier = problems.get(key) ?? []
    problems.set(key, [...earlier, ...found])
  }

  // A new manifest discards the problems of the object's earlier manifest. If the new manifest is invalid, its valid
  // parts are kept.
  for (const { key, rest: validParts } of from.entries) {
    problems.delete(key)
    if (validParts) partialObjects.set(key, validParts)
    else partialObjects.delete(key)
  }

  const problemsByKey = Map.groupBy(from.problems, ({ object }) => getProblemKey(object))
  for (const [key, found] of problemsByKey) addProblems(key, found)

  for (const { key, object } of from.entries) {
    // An invalid manifest has no object, so the earlier version stays in place.
    if (!object) continue

    const parsed = object.kind === 'Service' ? parseService(object, { fillDefaults: true, compatibility }) : null
    if (parsed?.ok === false) {
      const located = parsed.problems.map((problem) => from.locate(problem))
      addProblems(key, located)
      // A Service that already exists keeps its earlier version. Only a new one is recorded as unreadable.
      if (!objects.has(key)) unreadable.set(key, object)
      continue
    }

    objects.set(key, { object, service: parsed?.service ?? null, from })
    unreadable.delete(key)
  }

  return {
    objects,
    unreadable,
    partialObjects,
    documentProblems: problems,
    ignored: mergeCounts(before.ignored, from.ignored),
  }
}

/** Returns the manifests as an API server would store them. An update changes neither an object's status nor its age. */
export function keepServerFields(manifests: ManifestObjects, { objects }: SimulatedCluster): ManifestObjects {
  const entries = manifests.entries.map((entry) => {
    if (!entry.object) return entry

    const stored = objects.get(entry.key)?.object
    const { creationTimestamp } = stored?.metadata ?? {}
    const metadata = { ...entry.object.metadata, ...(creationTimestamp && { creationTimestamp }) }

    // A Service without a status keeps the addresses of the previous step.
    const status = entry.object.kind === 'Service' ? undefined : (stored ?? entry.object).status
    return { ...entry, object: { ...entry.object, metadata, status } }
  })
  return { ...manifests, entries }
}

function getProblemKey(ref: ObjectRef): string {
  return ref.kind === '' ? '' : getObjectRefKey(ref)
}

/** Returns the simulated cluster without the objects that have these keys, and without their problems. */
export function removeObjects(before: SimulatedCluster, keys: readonly string[]): SimulatedCluster {
  const removed = new Set(keys)
  const keep = <T>(map: ReadonlyMap<string, T>): Map<string, T> =>
    new Map([...map].filter(([key]) => !removed.has(key)))
  return {
    ...before,
    objects: keep(before.objects),
    unreadable: keep(before.unreadable),
    partialObjects: keep(before.partialObjects),
    documentProblems: keep(before.documentProblems),
  }
}

/**
 * Returns the errors that invalidate configuration manifests. GlobalServices and AddressReservations are excluded,
 * because they affect only their Services.
 */
export function listConfigErrors({ documentProblems }: SimulatedCluster): readonly Problem[] {
  return [...documentProblems.values()].flat().filter(({ severity, code, object }) => {
    if (severity !== 'error' || object.kind === 'GlobalService' || object.kind === RESERVATION_KIND) return false
    return METALLB_KINDS.has(object.kind) || code === 'unknownKind'
  })
}

/** Returns the simulated cluster with `mutate` applied to each Service. */
export function mutateServices(cluster: SimulatedCluster, mutate: (service: Service) => Service): SimulatedCluster {
  const objects = [...cluster.objects].map(([key, stored]): [string, SimulatedObject] => {
    const service = stored.service && mutate(stored.service)
    return [key, service === stored.service ? stored : { ...stored, service }]
  })
  return { ...cluster, objects: new Map(objects) }
}

/**
 * Returns the invalid objects of the simulated cluster that `errors` refer to. Each is represented by its valid parts,
 * its previous version, or an empty placeholder.
 */
export function listInvalidObjects(
  { objects, partialObjects }: SimulatedCluster,
  errors: readonly Problem[],
): readonly KubeObject[] {
  const refs = new Map(errors.map(({ object }) => [getProblemKey(object), object]))
  return [...refs].map(([key, { kind, namespace, name }]) => {
    const placeholder = { apiVersion: '', kind, metadata: { name, namespace, labels: {}, annotations: {} } }
    return partialObjects.get(key) ?? objects.get(key)?.object ?? placeholder
  })
}

const DEFAULT_NODE: KubeObject = {
  apiVersion: 'v1',
  kind: 'Node',
  metadata: { name: 'node-1', namespace: '', labels: {}, annotations: {} },
}

/** Returns the objects that the manifests define. */
export function listGivenObjects({ objects }: SimulatedCluster): readonly KubeObject[] {
  return Array.from(objects.values(), ({ object }) => object)
}

/** Returns whether the manifests define a Node. */
export function hasNodes({ objects }: SimulatedCluster): boolean {
  return objects.values().some(({ object }) => object.kind === 'Node')
}

/**
 * Returns all objects of the simulated cluster, including the Namespaces of its Services. If there are no Nodes, adds a
 * ready Node without labels.
 */
export function listClusterObjects(cluster: SimulatedCluster): readonly KubeObject[] {
  const all = addNamespaceDefaults(listGivenObjects(cluster))
  return hasNodes(cluster) ? all : [...all, DEFAULT_NODE]
}

/** Adds the source file, line and column to a problem of an object in the simulated cluster. */
export function addProblemSourcePosition({ objects }: SimulatedCluster, problem: Problem): Problem {
  return objects.get(getObjectRefKey(problem.object))?.from.locate(problem) ?? problem
}

/** Returns the names of all Nodes in the simulated cluster. */
export function listNodeNames(cluster: SimulatedCluster): readonly string[] {
  return listClusterObjects(cluster).flatMap(({ kind, metadata }) => (kind === 'Node' ? metadata.name : []))
}

function mergeCounts(a: ReadonlyMap<string, number>, b: ReadonlyMap<string, number>): ReadonlyMap<string, number> {
  const total = new Map(a)
  for (const [kind, count] of b) total.set(kind, (total.get(kind) ?? 0) + count)
  return total
}
