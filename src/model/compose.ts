// SPDX-License-Identifier: Apache-2.0
/**
 * Builds the configuration in effect from the current objects and the last known good ones. An error affects only the
 * part of the configuration that its object belongs to.
 *
 * Pools and Layer 2 advertisements follow their current objects unless one of these has an error, in which case that
 * part stays at its last known good state. For BGP, each node decides separately (compose-bgp.ts).
 *
 * The last known good objects are stored rather than the model built from them, so that an advertisement for all pools
 * also applies to a new pool.
 */
import { isDeepStrictEqual } from 'node:util'
import type { KubeObject } from '../lib/object.ts'
import type { Problem } from '../lib/problem.ts'
import { composeBgp, type Generations } from './compose-bgp.ts'
import { draftModel, type Scope } from './load.ts'
import type { Model } from './model.ts'
import type { Pool } from './pool.ts'
import { culpritsOf, type Held, type ModelPart, PARTS, partOf } from './reach.ts'

/** Current Kubernetes objects from which the configuration is built. */
export type Given = Readonly<{
  objects: readonly KubeObject[]
  /** Objects that cannot be parsed, reduced to their names and, if valid, their spec.nodeSelectors. */
  unusable: readonly KubeObject[]
}>

/** The last valid objects of each part of the configuration. A part is null if it has never been valid. */
export type Valid = Readonly<{
  pools: readonly KubeObject[] | null
  layer2: readonly KubeObject[] | null
  bgp: Generations
}>

/** Configuration in effect after merging the current objects with the last known good ones. */
export type Composition = Readonly<{
  /**
   * The configuration in effect, or null if the pools have never been valid, because nothing can be decided without
   * them.
   */
  model: Model | null
  /** Errors and warnings of the current objects. */
  problems: readonly Problem[]
  /** Parts of the configuration that do not reflect the current objects. */
  held: readonly Held[]
  /** The last known good objects to pass to the next merge. */
  valid: Valid
}>

/** Initial merged configuration, before any object has been read. */
export const NOTHING: Composition = {
  model: null,
  problems: [],
  held: PARTS.map((part) => ({ part, nodes: null, hasStandIn: false })),
  valid: { pools: null, layer2: null, bgp: { newer: [], sound: null } },
}

/** Kinds that describe the cluster. Their current objects always apply, regardless of errors in other objects. */
const SURROUNDINGS: ReadonlySet<string> = new Set(['Node', 'Namespace'])

/**
 * Builds the configuration in effect, falling back to `lastGood` for each part whose current objects have errors.
 * `options` is passed to `draftModel`.
 */
export function composeModel({ objects, unusable }: Given, before: Valid, scope: Scope): Composition {
  const { model: whole, problems } = draftModel(objects, scope)
  const culprits = [...unusable, ...culpritsOf(problems, objects)]
  // An object of an unknown kind may have been intended for any part.
  const reach = (part: ModelPart) => culprits.filter((object) => (partOf(object) ?? part) === part)
  const settled = (part: 'pools' | 'layer2') =>
    reach(part).length > 0 ? before[part] : objects.filter((object) => partOf(object) === part)
  const [pools, layer2] = [settled('pools'), settled('layer2')]
  const around = [...objects.filter(({ kind }) => SURROUNDINGS.has(kind)), ...(pools ?? [])]
  const now = {
    objects: objects.filter((object) => partOf(object) === 'bgp'),
    unusable: unusable.filter((object) => (partOf(object) ?? 'bgp') === 'bgp'),
    around,
  }
  if (culprits.length === 0)
    return { model: whole, problems, held: [], valid: { pools, layer2, bgp: { newer: [], sound: now } } }

  const { model } = draftModel([...around, ...(layer2 ?? [])], scope)
  const bgp = composeBgp(now, before.bgp, { nodes: model.nodes, scope })
  const held = (['pools', 'layer2'] as const).flatMap((part): Held[] =>
    reach(part).length === 0 ? [] : [{ part, nodes: null, hasStandIn: before[part] !== null }],
  )
  const inUse = new Map(model.pools.map((pool) => [pool.name, pool]))
  const unread = unusable.filter(({ kind }) => kind === 'IPAddressPool').map(({ metadata }) => bare(metadata.name))
  const heldPools = [...whole.pools, ...unread].filter((pool) => !isDeepStrictEqual(pool, inUse.get(pool.name)))
  return {
    model: pools && { ...model, ...bgp.announced, heldPools },
    problems,
    held: [...held, ...bgp.held],
    valid: { pools, layer2, bgp: bgp.generations },
  }
}

/** Returns a pool without addresses that stands in for an IPAddressPool that cannot be parsed. */
function bare(name: string): Pool {
  const off = { autoAssign: false, avoidBuggyIps: false, allowExternalIps: false }
  return { name, labels: {}, blocks: [], ...off, announceClasses: [], allocation: null }
}
