// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the metallb.io/replaces annotation, with which an IPAddressPool or a BGPPeer takes over from other objects
 * of its kind. GitOps tools apply new objects before they prune old ones, so both temporarily have the same addresses
 * or the same router.
 */
import { type KubeObject, REPLACES } from '../lib/object.ts'
import type { Report } from './report.ts'
import { list } from './wording.ts'

const FIELD = `metadata.annotations["${REPLACES}"]`
/**
 * Maximum length of the replaces annotation in characters, which bounds the work per object. The controller and the
 * speaker do not cache much longer annotations (kube/trim.ts).
 */
const MOST_CHARACTERS = 2000

type Annotations = KubeObject['metadata']['annotations']

/** Information that is available only while the admission webhook validates an object. */
export type Admission = Readonly<{
  /** Name of the object under admission. */
  name: string
  /**
   * Nodes that run an upstream MetalLB speaker, which does not support the annotation. If there are any, nothing is
   * replaced.
   */
  metallbNodes: readonly string[]
}>

/**
 * Returns the names in an object's metallb.io/replaces annotation, which are separated by commas or spaces. The
 * object's own name is omitted.
 */
export function replacedNames({ metadata }: KubeObject): readonly string[] {
  const text = metadata.annotations[REPLACES] ?? ''
  if (text.length > MOST_CHARACTERS) return []
  return text.split(/[\s,]+/).filter((name) => name !== '' && name !== metadata.name)
}

/**
 * Records which objects of one kind replace which others. A name without an object has no effect, so the annotation may
 * stay indefinitely.
 */
export class Replacements {
  /** Names that each object replaces, directly or transitively. Objects that replace nothing are omitted. */
  readonly #older = new Map<string, ReadonlySet<string>>()
  readonly #admission: Admission | undefined

  /**
   * Builds the graph from the objects' annotations. Annotations that are too long or form a cycle are reported and
   * ignored.
   */
  constructor(objects: readonly KubeObject[], report: Report, admission?: Admission) {
    this.#admission = admission
    const known = new Set(objects.map(({ metadata }) => metadata.name))
    for (const object of objects) {
      const older = new Set(replacedNames(object)).intersection(known)
      if (older.size > 0) this.#older.set(object.metadata.name, older)
    }
    const flawed = objects.flatMap((object) => this.#flawOf(object).map((flaw) => ({ object, flaw })))
    for (const { object, flaw } of flawed) {
      report.about(object.kind, object.metadata.name).error('invalidReplaces', FIELD, flaw)
      this.#older.delete(object.metadata.name)
    }
    for (const name of this.#older.keys()) this.#older.set(name, this.#reachedFrom(name))
    if (admission?.metallbNodes.length) this.#older.clear()
  }

  /** Returns each pair of a replacing and a replaced object among the parsed `items`. */
  pairsOf<T extends Readonly<{ name: string }>>(things: readonly T[]): readonly Readonly<{ newer: T; older: T }>[] {
    const byName = new Map(things.map((thing) => [thing.name, thing]))
    return things.flatMap((newer) => {
      const olders = [...(this.#older.get(newer.name) ?? [])].flatMap((name) => byName.get(name) ?? [])
      return olders.map((older) => ({ newer, older }))
    })
  }

  /** Number of objects that replace other objects. */
  get size(): number {
    return this.#older.size
  }

  /** Returns whether one of the two named objects replaces the other, so that they may overlap. */
  permits(a: string, b: string): boolean {
    return this.#older.get(a)?.has(b) === true || this.#older.get(b)?.has(a) === true
  }

  /** Returns the remediation for overlapping objects, as the last clause of an error message. */
  advice(names: readonly string[]): string {
    const { name = '', metallbNodes = [] } = this.#admission ?? {}
    if (metallbNodes.length > 0)
      return `the annotation ${REPLACES} does not help while MetalLB's speakers run (on ${list(metallbNodes)})`
    if (!names.includes(name)) return `if one replaces the other, give the new one the annotation ${REPLACES}: OLD-NAME`
    const others = [...new Set(names)].filter((other) => other !== name)
    const all = [...(this.#older.get(name) ?? []), ...others].join(',')
    return `if ${name} replaces ${list(others)}, give ${name} the annotation ${REPLACES}: ${all}`
  }

  /** Returns the names of all objects that this object replaces, directly or transitively. */
  #reachedFrom(name: string): ReadonlySet<string> {
    const reached = new Set(this.#older.get(name))
    for (const one of reached) for (const older of this.#older.get(one) ?? []) reached.add(older)
    return reached
  }

  #flawOf({ kind, metadata: { name, annotations } }: KubeObject): readonly string[] {
    if ((annotations[REPLACES] ?? '').length > MOST_CHARACTERS)
      return [`this list has more than ${MOST_CHARACTERS} characters; remove the names of objects that are gone`]
    const last = [...this.#reachedFrom(name)].find((one) => this.#older.get(one)?.has(name))
    if (last === undefined) return []
    return [`${kind}s ${name} and ${last} replace each other; remove the annotation from the one that is to go`]
  }
}

/** Returns the pools or peers with `overlapsWith` set to the sorted names of the objects that `pairs` links them to. */
export function withPartners<T extends Partnered>(
  things: readonly T[],
  pairs: readonly Readonly<{ newer: T; older: T }>[],
): readonly T[] {
  const ends = pairs.flatMap(({ newer, older }) => [[newer, older] as const, [older, newer] as const])
  const byThing = Map.groupBy(ends, ([thing]) => thing)
  return things.map((thing) => {
    const partners = byThing.get(thing)?.map(([, { name }]) => name)
    return partners ? { ...thing, partners: partners.toSorted() } : thing
  })
}

/**
 * A pool or a BGP peer. `overlapsWith` names the objects that it overlaps because one replaces the other, and is absent
 * if there are none.
 */
export type Partnered = Readonly<{ name: string; partners?: readonly string[] }>

/** Returns only those annotations of a configuration object that affect the configuration model. */
export function readAnnotations({ [REPLACES]: names }: Annotations): Annotations {
  return names === undefined ? {} : { [REPLACES]: names }
}
