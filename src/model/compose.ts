// SPDX-License-Identifier: Apache-2.0
/**
 * Composes one model from the current objects and from what was valid before. An error affects only what its object
 * decides.
 *
 * Pools, and what Layer 2 announces, follow their objects unless one of these has an error; then they stay as they
 * were. For BGP each node decides that separately (compose-bgp.ts).
 *
 * The old objects are kept, not the old result: an advertisement for all pools also applies to a new one.
 */
import { isDeepStrictEqual } from 'node:util'
import type { KubeObject } from '../lib/object.ts'
import type { Problem } from '../lib/problem.ts'
import { composeBgp, type Generations } from './compose-bgp.ts'
import { draftModel, type Scope } from './load.ts'
import type { Model } from './model.ts'
import type { Pool } from './pool.ts'
import { culpritsOf, type Held, type ModelPart, PARTS, partOf } from './reach.ts'

export type Given = Readonly<{
  objects: readonly KubeObject[]
  /** Objects that cannot be parsed: their names, and their spec.nodeSelectors if these are valid. */
  unusable: readonly KubeObject[]
}>

/** The last valid objects of each part; null: there were none. */
export type Valid = Readonly<{
  pools: readonly KubeObject[] | null
  layer2: readonly KubeObject[] | null
  bgp: Generations
}>

export type Composition = Readonly<{
  /** Null: no pools were ever valid, and nothing can be decided without them. */
  model: Model | null
  /** The problems of the current objects. */
  problems: readonly Problem[]
  /** The parts that do not follow the current objects. */
  held: readonly Held[]
  /** For the next call. */
  valid: Valid
}>

/** The composition before any object was read. */
export const NOTHING: Composition = {
  model: null,
  problems: [],
  held: PARTS.map((part) => ({ part, nodes: null, hasStandIn: false })),
  valid: { pools: null, layer2: null, bgp: { newer: [], sound: null } },
}

/** These objects describe the cluster. They always count, whatever errors the others have. */
const SURROUNDINGS: ReadonlySet<string> = new Set(['Node', 'Namespace'])

/** `before` is what was valid until now; `scope` is passed to draftModel. */
export function composeModel({ objects, unusable }: Given, before: Valid, scope: Scope): Composition {
  const { model: whole, problems } = draftModel(objects, scope)
  const culprits = [...unusable, ...culpritsOf(problems, objects)]
  // An object of an unknown kind may have been meant for any part.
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

/** All that is known of a pool that cannot be read. */
function bare(name: string): Pool {
  const off = { autoAssign: false, avoidBuggyIps: false, allowExternalIps: false }
  return { name, labels: {}, blocks: [], ...off, announceClasses: [], allocation: null }
}
