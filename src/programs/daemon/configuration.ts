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
 * Stores the configuration objects and builds the model that is in use. An error affects only the part of the
 * configuration (pools, Layer 2 or BGP) to which its object belongs: that part keeps its last valid version, while the
 * other parts are updated (model/compose.ts).
 *
 * Objects in an API server were validated by the CRDs that were installed when they were written, which may be
 * MetalLB's, or not at all. This class therefore validates every object against the schema regardless of its source,
 * and the model relies on that.
 */
export class Configuration {
  readonly #objects = new Map<string, Structure>()
  readonly #scope: Scope
  #stale = true
  #inUse: Composition = NOTHING
  #problems: readonly Problem[] = []
  /** The cached result of `listReportedProblems`, which a daemon calls on every sync. */
  #own: Readonly<{ node: string | null; problems: readonly Problem[] }> | null = null
  #updates = 0

  /**
   * Creates an empty store. Only metallb.io objects in `namespace`, usually metallb-system, take effect. `options` are
   * the remaining options for loading the configuration.
   */
  constructor(namespace: string, here: Omit<Scope, 'namespace'> = {}) {
    this.#scope = { namespace, ...here }
  }

  /** Applies a watch event to the store. Returns false if the object is not part of the configuration. */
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

  /** The number of watch events received so far, for objects of any kind. */
  get updates(): number {
    return this.#updates
  }

  /** Whether a field that the model reads has changed since the last reload. */
  get stale(): boolean {
    return this.#stale
  }

  /** The current configuration objects that pass schema validation. */
  get objects(): readonly KubeObject[] {
    return [...this.#objects.values()].flatMap((structure) => (structure.ok ? structure.object : []))
  }

  /**
   * The problems of the current objects, plus a warning for each part of the configuration that is stale because of
   * them.
   */
  get problems(): readonly Problem[] {
    return this.#problems
  }

  /**
   * Returns the problems to report in the ConfigurationState of the speaker on `node`, or of the controller if `node`
   * is null. As in MetalLB, a speaker omits errors in BGP objects that select only other nodes, and the controller
   * reports only on pools and Communities.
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

  /** Returns the current object, or its readable remainder if it failed schema validation. */
  #objectAt({ kind, namespace, name }: ObjectRef): KubeObject | undefined {
    const structure = this.#objects.get(keyOf(kind, namespace, name))
    return structure && (structure.ok ? structure.object : structure.rest)
  }

  /** The configuration model in use; null until the pools have been valid once. */
  get model(): Model | null {
    return this.#inUse.model
  }

  /** The parts of the configuration that do not reflect the current objects because of errors. */
  get held(): readonly Held[] {
    return this.#inUse.held
  }

  /** The last valid version of each part of the configuration. */
  get valid(): Valid {
    return this.#inUse.valid
  }

  /**
   * Returns the error that leaves one of `parts` without any usable configuration on `node` (null: on any node). The
   * result is the message of the first error, or '' before the first load. Returns null if every part has a usable
   * version, which may be its last valid one.
   */
  obstacle(node: string | null, parts: readonly ModelPart[] = PARTS): string | null {
    const lacking = this.#inUse.held.find(({ part, nodes, hasStandIn }) => {
      return !hasStandIn && parts.includes(part) && (nodes === null || node === null || nodes.includes(node))
    })
    return lacking ? obstacleTo(lacking.part, this.#problems) : null
  }

  /** The namespace whose metallb.io objects take effect. */
  get namespace(): string {
    return this.#scope.namespace
  }

  /**
   * Returns the configuration that would be in use if the `changed` objects were created or updated. Does not modify
   * the store.
   */
  composedWith(changed: readonly KubeObject[]): Composition {
    const keys = new Set(changed.map(keyOfObject))
    const kept = this.objects.filter((object) => !keys.has(keyOfObject(object)))
    const unusable = [...this.#objects.values()].flatMap((structure) => (structure.ok ? [] : structure.rest))
    return composeModel({ objects: [...kept, ...changed], unusable }, this.#inUse.valid, this.#scope)
  }

  /** Returns the uid of a configuration object, or undefined if it does not exist or was loaded from a file. */
  uidOf(ref: ObjectRef): string | undefined {
    return this.#objectAt(ref)?.metadata.uid
  }

  /**
   * Restores the last valid configuration that an earlier process saved with `serializeLastGoodConfig`. It applies only
   * to parts that have not been valid since this process started. Call it after the initial sync of all objects.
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

  /** Rebuilds the model from all current objects and returns the model in use. */
  reload(): Model | null {
    const structures = [...this.#objects.values()]
    this.#inUse = this.composedWith([])
    const { model, problems, held } = this.#inUse
    this.#stale = false
    this.#own = null
    this.#problems = [...heldBack(held), ...structures.flatMap((structure) => structure.problems), ...problems]
    return model
  }

  /**
   * Validates an object against its schema. Ignores the status, which the daemons write, and the errors of objects in
   * the wrong namespace.
   */
  #check(object: KubeObject): Structure {
    if (!object.apiVersion.startsWith('metallb.io/')) return { ok: true, object, problems: [] }
    const { status: _, ...said } = object
    const structure = validateStructure(said)
    if (object.metadata.namespace === this.#scope.namespace)
      return structure.ok ? structure : identified(structure, object)
    return { ok: true, object: structure.ok ? structure.object : structure.rest, problems: [] }
  }
}

/** Copies the uid into an invalid object, so that an Event can refer to it. */
function identified(structure: Structure & { ok: false }, { metadata: { uid } }: KubeObject): Structure {
  const { rest } = structure
  return uid === undefined ? structure : { ...structure, rest: { ...rest, metadata: { ...rest.metadata, uid } } }
}

/**
 * Extracts the fields of an object that the model reads. Every pool counter that the controller writes and every
 * kubelet heartbeat comes back as a watch event, and those events must not make a daemon reconcile all Services again.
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
