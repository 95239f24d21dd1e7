// SPDX-License-Identifier: Apache-2.0
/**
 * The immutable state of the simulated cluster: the objects that exist after a step, and the problems of their
 * manifests.
 */
import { type KubeObject, keyOfRef, RESERVATION } from '../../../lib/object.ts'
import type { ObjectRef, Problem } from '../../../lib/problem.ts'
import type { ManifestObjects } from '../../../manifests/objects.ts'
import { METALLB_KINDS } from '../../../manifests/schema.ts'
import { parseService, type Service } from '../../../model/service.ts'
import { type GlobalServices, withFleetAddress } from '../global-services.ts'

/**
 * An object in the simulated cluster and the manifests it came from. `service` is the parsed Service, or null for other
 * kinds.
 */
export type Stored = Readonly<{ object: KubeObject; service: Service | null; from: ManifestObjects }>

export type Cluster = Readonly<{
  objects: ReadonlyMap<string, Stored>
  /** Services whose manifest could not be parsed and that did not exist before. */
  unreadable: ReadonlyMap<string, KubeObject>
  /** The valid parts of metallb.io objects whose latest manifest was invalid. */
  rests: ReadonlyMap<string, KubeObject>
  /** Manifest problems by object key, or under '' if the object is unknown. */
  documentProblems: ReadonlyMap<string, readonly Problem[]>
  ignored: ReadonlyMap<string, number>
}>

export const EMPTY: Cluster = {
  objects: new Map(),
  unreadable: new Map(),
  rests: new Map(),
  documentProblems: new Map(),
  ignored: new Map(),
}

/**
 * Returns the simulated cluster after applying the manifests of one step. Invalid manifests are not applied, but their
 * problems are recorded.
 */
export function applied(before: Cluster, from: ManifestObjects): Cluster {
  const objects = new Map(before.objects)
  const unreadable = new Map(before.unreadable)
  const problems = new Map(before.documentProblems)
  const rests = new Map(before.rests)
  for (const { key, rest } of from.entries) {
    problems.delete(key)
    if (rest) rests.set(key, rest)
    else rests.delete(key)
  }
  for (const [key, found] of Map.groupBy(from.problems, ({ object }) => aboutOf(object)))
    problems.set(key, [...(problems.get(key) ?? []), ...found])
  for (const { key, object } of from.entries) {
    if (!object) continue
    const parsed = object.kind === 'Service' ? parseService(object, { fillDefaults: true }) : null
    if (parsed?.ok === false) {
      problems.set(key, [...(problems.get(key) ?? []), ...parsed.problems.map((problem) => from.locate(problem))])
      if (!objects.has(key)) unreadable.set(key, object)
      continue
    }
    objects.set(key, { object, service: parsed?.service ?? null, from })
    unreadable.delete(key)
  }
  return { objects, unreadable, rests, documentProblems: problems, ignored: sum(before.ignored, from.ignored) }
}

function aboutOf(ref: ObjectRef): string {
  return ref.kind === '' ? '' : keyOfRef(ref)
}

/** Returns the simulated cluster without the objects that have these keys, and without their problems. */
export function without(before: Cluster, keys: readonly string[]): Cluster {
  const gone = new Set(keys)
  const keep = <T>(map: ReadonlyMap<string, T>): Map<string, T> => new Map([...map].filter(([key]) => !gone.has(key)))
  return {
    ...before,
    objects: keep(before.objects),
    unreadable: keep(before.unreadable),
    rests: keep(before.rests),
    documentProblems: keep(before.documentProblems),
  }
}

/**
 * Returns the errors that invalidate configuration manifests. GlobalServices and AddressReservations are excluded,
 * because they affect only their Services.
 */
export function flawsOf({ documentProblems }: Cluster): readonly Problem[] {
  return [...documentProblems.values()].flat().filter(({ severity, code, object }) => {
    if (severity !== 'error' || object.kind === 'GlobalService' || object.kind === RESERVATION) return false
    return METALLB_KINDS.has(object.kind) || code === 'unknownKind'
  })
}

/** Returns the simulated cluster with the address annotations that the fleet controller would write to the Services. */
export function withFleetAddresses(cluster: Cluster, globalServices: GlobalServices): Cluster {
  const objects = [...cluster.objects].map(([key, stored]): [string, Stored] => {
    return [key, stored.service ? { ...stored, service: withFleetAddress(stored.service, globalServices) } : stored]
  })
  return globalServices.valid.size === 0 ? cluster : { ...cluster, objects: new Map(objects) }
}

/**
 * Returns the objects that `errors` refer to, using their valid parts, their previous version, or an empty placeholder.
 */
export function unusableIn({ objects, rests }: Cluster, flaws: readonly Problem[]): readonly KubeObject[] {
  const refs = new Map(flaws.map(({ object }) => [aboutOf(object), object]))
  return [...refs].map(([key, { kind, namespace, name }]) => {
    const nothing = { apiVersion: '', kind, metadata: { name, namespace, labels: {}, annotations: {} } }
    return rests.get(key) ?? objects.get(key)?.object ?? nothing
  })
}

const DEFAULT_NODE: KubeObject = {
  apiVersion: 'v1',
  kind: 'Node',
  metadata: { name: 'node-1', namespace: '', labels: {}, annotations: {} },
}

/** Returns all objects of the simulated cluster. If there are no Nodes, adds a ready Node without labels. */
export function objectsOf({ objects }: Cluster): readonly KubeObject[] {
  const all = Array.from(objects.values(), ({ object }) => object)
  return all.some(({ kind }) => kind === 'Node') ? all : [...all, DEFAULT_NODE]
}

/** Adds the source file, line and column to a problem of an object in the simulated cluster. */
export function locate({ objects }: Cluster, problem: Problem): Problem {
  return objects.get(keyOfRef(problem.object))?.from.locate(problem) ?? problem
}

/** Returns the names of all Nodes in the simulated cluster. */
export function nodesOf(cluster: Cluster): readonly string[] {
  return objectsOf(cluster).flatMap(({ kind, metadata }) => (kind === 'Node' ? metadata.name : []))
}

function sum(a: ReadonlyMap<string, number>, b: ReadonlyMap<string, number>): ReadonlyMap<string, number> {
  const total = new Map(a)
  for (const [kind, count] of b) total.set(kind, (total.get(kind) ?? 0) + count)
  return total
}
