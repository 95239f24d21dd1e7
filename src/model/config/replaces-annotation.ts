// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the metallb.io/replaces annotation, with which an IPAddressPool or a BGPPeer takes over from other objects
 * of its kind. GitOps tools apply new objects before they prune old ones, so both temporarily have the same addresses
 * or the same router.
 */

import {
  ACKNOWLEDGED_WARNINGS_ANNOTATION,
  type KubeObject,
  REPLACED_OBJECTS_ANNOTATION,
} from '../../lib/kube-object.ts'
import { formatList } from '../message-format.ts'
import { acknowledgesUnadvertisedPool } from './acknowledgement-annotation.ts'
import type { ProblemCollector } from './problem-collector.ts'

const FIELD = `metadata.annotations["${REPLACED_OBJECTS_ANNOTATION}"]`
/**
 * Maximum length of the metallb.io/replaces annotation in characters, which bounds the work per object. The controller
 * and the speaker do not cache much longer annotations (kube/trim-cached-objects.ts).
 */
const MAX_ANNOTATION_LENGTH = 2000

type Annotations = KubeObject['metadata']['annotations']

/** Information that is available only while the admission webhook validates an object. */
export type AdmissionContext = Readonly<{
  /** Name of the object under admission. */
  name: string
  /**
   * Nodes that run an upstream MetalLB speaker, which does not support the annotation. If there are any, nothing is
   * replaced.
   */
  upstreamNodes: readonly string[]
}>

/**
 * Returns the names in an object's metallb.io/replaces annotation, which are separated by commas or spaces. The
 * object's own name is omitted.
 */
export function parseReplacedNames({ metadata }: KubeObject): readonly string[] {
  const text = metadata.annotations[REPLACED_OBJECTS_ANNOTATION] ?? ''
  if (text.length > MAX_ANNOTATION_LENGTH) return []
  return text.split(/[\s,]+/).filter((name) => name !== '' && name !== metadata.name)
}

/**
 * Records which IPAddressPools or BGPPeers replace which others of their kind, according to the metallb.io/replaces
 * annotation. A name that matches no object has no effect, so the annotation may stay indefinitely.
 */
export class ReplacementGraph {
  /** Names that each object replaces, directly or transitively. Objects that replace nothing are omitted. */
  readonly #older = new Map<string, ReadonlySet<string>>()
  readonly #admission: AdmissionContext | undefined

  /**
   * Builds the graph from the objects' annotations. Annotations that are too long or form a cycle are reported and
   * ignored.
   */
  constructor(objects: readonly KubeObject[], report: ProblemCollector, admission?: AdmissionContext) {
    this.#admission = admission

    // Start with the existing objects that each annotation names directly.
    const known = new Set(objects.map(({ metadata }) => metadata.name))
    const annotated = objects.filter(({ metadata }) => metadata.annotations[REPLACED_OBJECTS_ANNOTATION])
    for (const object of annotated) {
      const older = new Set(parseReplacedNames(object)).intersection(known)
      if (older.size > 0) this.#older.set(object.metadata.name, older)
    }

    // All objects are validated before any is removed, so that every member of a cycle is reported.
    const invalid = annotated.flatMap((object) => this.#validate(object).map((error) => ({ object, error })))
    for (const { object, error } of invalid) {
      report.forName(object.kind, object.metadata.name).error('invalidReplaces', FIELD, error)
      this.#older.delete(object.metadata.name)
    }

    // Add the indirect replacements: if C replaces B and B replaces A, then C also replaces A.
    for (const name of this.#older.keys()) this.#older.set(name, this.#collectReplaced(name))

    // The original MetalLB's speakers do not support the annotation, so the webhook ignores it while they run.
    const hasUpstreamSpeakers = admission !== undefined && admission.upstreamNodes.length > 0
    if (hasUpstreamSpeakers) this.#older.clear()
  }

  /** Returns each pair of a replacing and a replaced object among the parsed `items`. */
  listPairs<T extends Readonly<{ name: string }>>(items: readonly T[]): readonly Readonly<{ newer: T; older: T }>[] {
    if (this.size === 0) return []

    const byName = new Map(items.map((item) => [item.name, item]))
    return items.flatMap((newer) => {
      const replaced = [...(this.#older.get(newer.name) ?? [])].flatMap((name) => byName.get(name) ?? [])
      return replaced.map((older) => ({ newer, older }))
    })
  }

  /** Number of objects that replace other objects. */
  get size(): number {
    return this.#older.size
  }

  /** Returns whether one of the two named objects replaces the other, so that they may overlap. */
  mayOverlap(a: string, b: string): boolean {
    return this.#older.get(a)?.has(b) === true || this.#older.get(b)?.has(a) === true
  }

  /**
   * Returns the remediation for the overlapping objects `names`, as the last sentence of an error message. If the webhook
   * is admitting one of them, that object is taken to be the new one, and the sentence gives its complete annotation.
   */
  formatRemediation(names: readonly string[]): string {
    const { name: admitted = '', upstreamNodes = [] } = this.#admission ?? {}
    if (upstreamNodes.length > 0) {
      return `The annotation ${REPLACED_OBJECTS_ANNOTATION} cannot permit this overlap while the original MetalLB's speakers run on ${formatList(upstreamNodes)}.`
    }

    if (!names.includes(admitted)) {
      return `If one of these objects replaces the other, give the new object the annotation "${REPLACED_OBJECTS_ANNOTATION}: OLD-NAME".`
    }

    const others = [...new Set(names)].filter((other) => other !== admitted)
    const alreadyReplaced = this.#older.get(admitted) ?? []
    const annotationValue = [...alreadyReplaced, ...others].join(',')
    return `If ${admitted} replaces ${formatList(others)}, give ${admitted} the annotation "${REPLACED_OBJECTS_ANNOTATION}: ${annotationValue}".`
  }

  /** Returns the names of all objects that this object replaces, directly or transitively. */
  #collectReplaced(name: string): ReadonlySet<string> {
    const reached = new Set(this.#older.get(name))
    // The iteration also visits the names that are added to the set on the way.
    for (const item of reached) {
      for (const older of this.#older.get(item) ?? []) reached.add(older)
    }
    return reached
  }

  /** Returns an error message if the object's annotation is too long or is part of a cycle, and otherwise none. */
  #validate({ kind, metadata: { name, annotations } }: KubeObject): readonly string[] {
    if ((annotations[REPLACED_OBJECTS_ANNOTATION] ?? '').length > MAX_ANNOTATION_LENGTH) {
      return [
        `This list has more than ${MAX_ANNOTATION_LENGTH} characters. Remove the names of objects that no longer exist.`,
      ]
    }

    // There is a cycle if an object that this one replaces, directly or indirectly, names this one in its own
    // annotation.
    const lastInCycle = [...this.#collectReplaced(name)].find((item) => this.#older.get(item)?.has(name))
    if (lastInCycle === undefined) return []
    return [
      `${kind}s ${name} and ${lastInCycle} replace each other. Remove the annotation from the object that will be deleted.`,
    ]
  }
}

/**
 * Returns the IPAddressPools or BGPPeers with `overlapsWith` set to the sorted names of the objects that each one
 * overlaps because one replaces the other. `pairs` lists these overlaps.
 */
export function addReplacementOverlaps<T extends ReplaceablePoolOrPeer>(
  items: readonly T[],
  pairs: readonly Readonly<{ newer: T; older: T }>[],
): readonly T[] {
  const bothDirections = pairs.flatMap(({ newer, older }) => [
    { item: newer, other: older },
    { item: older, other: newer },
  ])
  const overlapsByItem = Map.groupBy(bothDirections, ({ item }) => item)

  return items.map((item) => {
    const overlapsWith = overlapsByItem.get(item)?.map(({ other }) => other.name)
    return overlapsWith ? { ...item, overlapsWith: overlapsWith.toSorted() } : item
  })
}

/**
 * A pool or a BGP peer. `overlapsWith` names the objects that it overlaps because one replaces the other, and is absent
 * if there are none.
 */
export type ReplaceablePoolOrPeer = Readonly<{ name: string; overlapsWith?: readonly string[] }>

/** Returns only those annotations of a configuration object that affect the configuration model. */
export function pickConfigAnnotations(annotations: Annotations): Annotations {
  const names = annotations[REPLACED_OBJECTS_ANNOTATION]
  return {
    ...(names !== undefined && { [REPLACED_OBJECTS_ANNOTATION]: names }),
    ...(acknowledgesUnadvertisedPool(annotations) && { [ACKNOWLEDGED_WARNINGS_ANNOTATION]: 'unadvertisedPool' }),
  }
}
