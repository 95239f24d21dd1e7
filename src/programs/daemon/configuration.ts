// SPDX-License-Identifier: Apache-2.0
import { isDeepStrictEqual } from 'node:util'
import { type KubeObject, keyOf, keyOfObject, type ObjectEvent } from '../../lib/object.ts'
import type { ObjectRef, Problem } from '../../lib/problem.ts'
import { type Structure, validateStructure } from '../../manifests/schema.ts'
import { type Composition, composeModel, NOTHING, type Valid } from '../../model/compose.ts'
import { isConfiguration } from '../../model/inventory.ts'
import type { Scope } from '../../model/load.ts'
import type { Model } from '../../model/model.ts'
import { parseNode } from '../../model/node.ts'
import { type Held, type ModelPart, nodesOf, PARTS, partOf } from '../../model/reach.ts'
import { readAnnotations } from '../../model/replaces.ts'
import { heldBack, obstacleTo } from './held-back.ts'
import { validFrom } from './last-valid.ts'
import { HELD_BACK } from './problem-log.ts'

/**
 * The objects that make up the configuration, and the model in use. An error holds back only the part that its object
 * belongs to: that part keeps its last valid version while the others follow their objects (model/compose.ts).
 *
 * Objects in an API server were checked by the CRDs of the day on which they were written, perhaps MetalLB's, or by
 * none. So this class checks the structure of every object, whatever its source; the model relies on it.
 */
export class Configuration {
  readonly #objects = new Map<string, Structure>()
  readonly #scope: Scope
  #stale = true
  #inUse: Composition = NOTHING
  #problems: readonly Problem[] = []
  /** The last result of `problemsOf`, which each turn of a daemon asks for. */
  #own: Readonly<{ node: string | null; problems: readonly Problem[] }> | null = null
  #updates = 0

  /** `namespace` is the one whose metallb.io objects count, usually metallb-system; `here` is the rest of the scope. */
  constructor(namespace: string, here: Omit<Scope, 'namespace'> = {}) {
    this.#scope = { namespace, ...here }
  }

  /** Takes the event. Returns false if the object is not part of the configuration. */
  apply({ type, object }: ObjectEvent): boolean {
    this.#updates++
    if (!isConfiguration(object, this.#scope.namespace)) return false
    const key = keyOfObject(object)
    const before = this.#objects.get(key)
    const after = type === 'deleted' ? undefined : this.#check(object)
    if (after) this.#objects.set(key, after)
    else this.#objects.delete(key)
    if (before && after && isDeepStrictEqual(essenceOf(before), essenceOf(after))) return true
    this.#stale = true
    return true
  }

  /** Number of events so far, about any object. */
  get updates(): number {
    return this.#updates
  }

  /** True if something that the model reads has changed since the last reload. */
  get stale(): boolean {
    return this.#stale
  }

  /** The current objects, as far as they are valid by their schema. */
  get objects(): readonly KubeObject[] {
    return [...this.#objects.values()].flatMap((structure) => (structure.ok ? structure.object : []))
  }

  /** Problems of the current objects, and which parts stay as they were because of them. */
  get problems(): readonly Problem[] {
    return this.#problems
  }

  /**
   * The problems for the ConfigurationState of the speaker on this node, or (null) of the controller. As in MetalLB, a
   * speaker leaves out errors in BGP objects for other nodes, and the controller speaks only of pools and Communities.
   */
  problemsOf(node: string | null): readonly Problem[] {
    if (this.#own?.node === node) return this.#own.problems
    const held = this.held.filter(({ part, nodes }) =>
      node === null ? part === 'pools' : (nodes?.includes(node) ?? true),
    )
    const others = this.#problems.filter(({ code, object }) => code !== HELD_BACK && this.#concerns(object, node))
    this.#own = { node, problems: [...heldBack(held), ...others] }
    return this.#own.problems
  }

  #concerns(ref: ObjectRef, node: string | null): boolean {
    const part = partOf(ref)
    if (node === null) return part === null || part === 'pools' || ref.kind === 'Community'
    const [object, own] = [this.#objectAt(ref), this.#objectAt({ kind: 'Node', namespace: '', name: node })]
    return part !== 'bgp' || !object || !own || nodesOf(object, new Map([[node, parseNode(own)]])).has(node)
  }

  /** The current object, as far as it can be read. */
  #objectAt({ kind, namespace, name }: ObjectRef): KubeObject | undefined {
    const structure = this.#objects.get(keyOf(kind, namespace, name))
    return structure && (structure.ok ? structure.object : structure.rest)
  }

  /** The model in use; null until there were valid pools. */
  get model(): Model | null {
    return this.#inUse.model
  }

  /** The parts that do not follow the current objects. */
  get held(): readonly Held[] {
    return this.#inUse.held
  }

  /** The last valid version of each part. */
  get valid(): Valid {
    return this.#inUse.valid
  }

  /**
   * Why one of these parts has nothing on this node (null: on some node): the first error, in words, or '' while
   * nothing is read. Null if each part has something, which may be its last valid version.
   */
  obstacle(node: string | null, parts: readonly ModelPart[] = PARTS): string | null {
    const lacking = this.#inUse.held.find(({ part, nodes, hasStandIn }) => {
      return !hasStandIn && parts.includes(part) && (nodes === null || node === null || nodes.includes(node))
    })
    return lacking ? obstacleTo(lacking.part, this.#problems) : null
  }

  /** The one whose metallb.io objects count. */
  get namespace(): string {
    return this.#scope.namespace
  }

  /** What would be in use with these objects, of which some may replace current ones. Nothing changes. */
  composedWith(changed: readonly KubeObject[]): Composition {
    const keys = new Set(changed.map(keyOfObject))
    const kept = this.objects.filter((object) => !keys.has(keyOfObject(object)))
    const unusable = [...this.#objects.values()].flatMap((structure) => (structure.ok ? [] : structure.rest))
    return composeModel({ objects: [...kept, ...changed], unusable }, this.#inUse.valid, this.#scope)
  }

  /** The uid of the current object; undefined if there is none, or if a file holds it. */
  uidOf(ref: ObjectRef): string | undefined {
    return this.#objectAt(ref)?.metadata.uid
  }

  /**
   * Takes the valid configuration that an earlier process left (`textOf`), for the parts that have had no valid version
   * since. Call it when all objects are there.
   */
  recall(text: string): void {
    const kept = validFrom(text, this.objects, this.#scope)
    const { pools, layer2, bgp } = this.#inUse.valid
    const valid = {
      pools: pools ?? kept.pools,
      layer2: layer2 ?? kept.layer2,
      bgp: bgp.sound ? bgp : { newer: [...bgp.newer, ...kept.bgp.newer], sound: kept.bgp.sound },
    }
    this.#inUse = { ...this.#inUse, valid }
    this.#stale = true
  }

  /** Reads all objects again and returns the model in use. */
  reload(): Model | null {
    const structures = [...this.#objects.values()]
    this.#inUse = this.composedWith([])
    const { model, problems, held } = this.#inUse
    this.#stale = false
    this.#own = null
    this.#problems = [...heldBack(held), ...structures.flatMap((structure) => structure.problems), ...problems]
    return model
  }

  /** Ignores the status, which this program writes, and the errors of objects in a wrong namespace. */
  #check(object: KubeObject): Structure {
    if (!object.apiVersion.startsWith('metallb.io/')) return { ok: true, object, problems: [] }
    const { status: _, ...said } = object
    const structure = validateStructure(said)
    if (object.metadata.namespace === this.#scope.namespace)
      return structure.ok ? structure : identified(structure, object)
    return { ok: true, object: structure.ok ? structure.object : structure.rest, problems: [] }
  }
}

/** An invalid object with its uid, so that an event can be about it. */
function identified(structure: Structure & { ok: false }, { metadata: { uid } }: KubeObject): Structure {
  const { rest } = structure
  return uid === undefined ? structure : { ...structure, rest: { ...rest, metadata: { ...rest.metadata, uid } } }
}

/**
 * What the model reads. Each counter that the controller writes into a pool, and each heartbeat of a kubelet, comes back
 * as an event; these events must not make a daemon check all Services again.
 */
function essenceOf(structure: Structure): unknown {
  if (!structure.ok) return [structure.problems, structure.rest]
  if (structure.object.kind === 'Node') return parseNode(structure.object)
  const { metadata, ...sections } = structure.object
  return {
    labels: metadata.labels,
    truncated: metadata.truncated,
    annotations: readAnnotations(metadata.annotations),
    problems: structure.problems,
    ...sections,
  }
}
