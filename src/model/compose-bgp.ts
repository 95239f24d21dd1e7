// SPDX-License-Identifier: Apache-2.0
/**
 * Merges the current BGP configuration with the last known good one while objects have errors. An error makes the BGP
 * configuration stale only on the nodes that its object selects: each node uses the newest snapshot that has no error
 * for it.
 *
 * An older snapshot is evaluated against the current pools and Nodes. If that causes an error (its prefixes are wider
 * than a new pool, or two peers conflict on a relabeled Node), it is evaluated against the pools and Nodes with which
 * it was valid.
 */
import type { KubeObject } from '../lib/object.ts'
import type { BgpAdvertisement } from './advertisement.ts'
import { draftModel, type Scope } from './load.ts'
import type { Model } from './model.ts'
import type { Node } from './node.ts'
import { culpritsOf, type Held, nodesOf } from './reach.ts'

/** Snapshot of the Kubernetes objects that determine the BGP configuration. */
export type Generation = Readonly<{
  objects: readonly KubeObject[]
  /** Objects that cannot be parsed, with the fields that are known. */
  unusable: readonly KubeObject[]
  /** The pools, Nodes and Namespaces at the time of the snapshot. */
  around: readonly KubeObject[]
}>

/** Earlier snapshots of the BGP configuration. Each node uses the newest one that has no error for it. */
export type Generations = Readonly<{
  /** Snapshots that have errors but are valid for at least one node, newest first. */
  newer: readonly Generation[]
  /** The last snapshot without any error, or null if there was none. */
  sound: Generation | null
}>

/**
 * Maximum number of partially valid snapshots to keep. Every change evaluates all of them again, and errors may reach
 * the nodes one after another.
 */
const MOST_NEWER = 3

/**
 * BGP configuration in effect on each node, with the nodes on which it is stale and the snapshots for the next merge.
 */
export type Bgp = Readonly<{ announced: Announced; held: readonly Held[]; generations: Generations }>
type Announced = Pick<Model, 'peers' | 'bgpByPool'>
type Names = ReadonlySet<string>

/**
 * Returns the BGP configuration in effect, taking for each node the newest snapshot that has no error for it. `current`
 * holds the current objects and `nodes` the current Nodes.
 */
export function composeBgp(
  now: Generation,
  { newer, sound }: Generations,
  { nodes, scope }: Readonly<{ nodes: ReadonlyMap<string, Node>; scope: Scope }>,
): Bgp {
  const first = read(now, now.around, scope)
  if (first.isSound) return { announced: first.announced, held: [], generations: { newer: [], sound: now } }
  const all: Names = new Set(nodes.keys())
  const pieces = [within(first.announced, first.nodes)]
  const held = all.difference(first.nodes)
  let waiting = held
  const needed = [...newer, ...(sound ? [sound] : [])].filter((generation) => {
    const before = waiting
    for (const around of [now.around, generation.around]) {
      if (waiting.size === 0) break
      const reading = read(generation, around, scope)
      pieces.push(within(reading.announced, waiting.intersection(reading.nodes)))
      waiting = waiting.difference(reading.nodes)
    }
    return waiting.size < before.size && generation !== sound
  })
  return {
    announced: joined(pieces),
    held: [...heldOn(held.difference(waiting), all, true), ...heldOn(waiting, all, false)],
    generations: { newer: [now, ...needed].slice(0, MOST_NEWER), sound },
  }
}

function heldOn(nodes: Names, all: Names, hasStandIn: boolean): Held[] {
  if (nodes.size === 0) return []
  return [{ part: 'bgp', nodes: nodes.size === all.size ? null : [...nodes], hasStandIn }]
}

/** Result of evaluating a snapshot. `nodes` are the nodes for which it has no error. */
type Reading = Readonly<{ announced: Announced; nodes: Names; isSound: boolean }>

function read({ objects, unusable }: Generation, around: readonly KubeObject[], scope: Scope): Reading {
  const { model, problems } = draftModel([...around, ...objects], scope)
  const { peers, bgpByPool, nodes } = model
  const culprits = [...unusable, ...culpritsOf(problems, objects)]
  const reached = new Set(culprits.flatMap((object) => [...nodesOf(object, nodes)]))
  const others = new Set(nodes.keys()).difference(reached)
  return { announced: { peers, bgpByPool }, nodes: others, isSound: culprits.length === 0 }
}

function within({ peers, bgpByPool }: Announced, nodes: Names): Announced {
  return { peers: on(peers, nodes), bgpByPool: new Map([...bgpByPool].map(([pool, ads]) => [pool, on(ads, nodes)])) }
}

function on<T extends Readonly<{ nodes: Names }>>(all: readonly T[], nodes: Names): readonly T[] {
  return all.map((one) => ({ ...one, nodes: one.nodes.intersection(nodes) })).filter((one) => one.nodes.size > 0)
}

/**
 * Merges BGP configurations for disjoint sets of nodes. A peer or advertisement name may therefore occur more than
 * once.
 */
function joined(pieces: readonly Announced[]): Announced {
  const bgpByPool = new Map<string, readonly BgpAdvertisement[]>()
  for (const piece of pieces) {
    for (const [pool, ads] of piece.bgpByPool) bgpByPool.set(pool, [...(bgpByPool.get(pool) ?? []), ...ads])
  }
  const peers = pieces.flatMap((piece) => piece.peers).toSorted((a, b) => (a.name < b.name ? -1 : 1))
  return { peers, bgpByPool }
}
