// SPDX-License-Identifier: Apache-2.0
/**
 * The annotation with which an IPAddressPool or a BGPPeer takes over from others of its kind. GitOps tools apply new
 * objects first and delete old ones later, so for a while both have the same addresses, or the same router.
 */
import { type KubeObject, REPLACES } from '../lib/object.ts'
import type { Report } from './report.ts'
import { list } from './wording.ts'

const FIELD = `metadata.annotations["${REPLACES}"]`
/** Limits the work for one object. A daemon does not keep much longer annotations (kube/trim.ts). */
const MOST_CHARACTERS = 2000

type Annotations = KubeObject['metadata']['annotations']

/** What only a webhook knows. */
export type Admission = Readonly<{
  /** The name of the object that somebody applies. */
  name: string
  /** Nodes with a speaker of MetalLB, which does not know the annotation. If there is one, nothing is replaced. */
  metallbNodes: readonly string[]
}>

/** The names in the annotation, separated by commas or spaces, without the object's own name. */
export function replacedNames({ metadata }: KubeObject): readonly string[] {
  const text = metadata.annotations[REPLACES] ?? ''
  if (text.length > MOST_CHARACTERS) return []
  return text.split(/[\s,]+/).filter((name) => name !== '' && name !== metadata.name)
}

/** Which objects of one kind replace which. A name without an object has no effect: the annotation may stay for ever. */
export class Replacements {
  /** The names that each object replaces, also by way of others; objects that replace nothing are left out. */
  readonly #older = new Map<string, ReadonlySet<string>>()
  readonly #admission: Admission | undefined

  /** Reports annotations that cannot be followed, and ignores them. */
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

  /** Each object that replaces another one, with that other one. `things` are the objects as they were read. */
  pairsOf<T extends Readonly<{ name: string }>>(things: readonly T[]): readonly Readonly<{ newer: T; older: T }>[] {
    const byName = new Map(things.map((thing) => [thing.name, thing]))
    return things.flatMap((newer) => {
      const olders = [...(this.#older.get(newer.name) ?? [])].flatMap((name) => byName.get(name) ?? [])
      return olders.map((older) => ({ newer, older }))
    })
  }

  /** How many objects replace others. */
  get size(): number {
    return this.#older.size
  }

  /** Whether one of the two replaces the other one, so that they may overlap. */
  permits(a: string, b: string): boolean {
    return this.#older.get(a)?.has(b) === true || this.#older.get(b)?.has(a) === true
  }

  /** The way out for objects that overlap, as the last clause of a message. */
  advice(names: readonly string[]): string {
    const { name = '', metallbNodes = [] } = this.#admission ?? {}
    if (metallbNodes.length > 0)
      return `the annotation ${REPLACES} does not help while MetalLB's speakers run (on ${list(metallbNodes)})`
    if (!names.includes(name)) return `if one replaces the other, give the new one the annotation ${REPLACES}: OLD-NAME`
    const others = [...new Set(names)].filter((other) => other !== name)
    const all = [...(this.#older.get(name) ?? []), ...others].join(',')
    return `if ${name} replaces ${list(others)}, give ${name} the annotation ${REPLACES}: ${all}`
  }

  /** The objects that this one replaces, those that they replace, and so on. */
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

/** Adds to each of `things` the names of those that `pairs` connect it with, sorted. */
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

/** A pool or a peer. `partners`: those that it overlaps, because one replaces the other; absent: there are none. */
export type Partnered = Readonly<{ name: string; partners?: readonly string[] }>

/** Of the annotations of an object of the configuration, those that the model reads. */
export function readAnnotations({ [REPLACES]: names }: Annotations): Annotations {
  return names === undefined ? {} : { [REPLACES]: names }
}
