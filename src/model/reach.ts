// SPDX-License-Identifier: Apache-2.0
/**
 * Determines the scope of a configuration error, which affects only the part of the configuration that its object
 * belongs to.
 */
import { type KubeObject, keyOfObject, keyOfRef } from '../lib/object.ts'
import type { Problem } from '../lib/problem.ts'
import type { Node } from './node.ts'
import { parseSelectors } from './parse-selector.ts'
import type { Reporter } from './report.ts'
import type { BGPPeerSpec } from './resources.generated.ts'
import { selectNodes } from './select.ts'

/** Parts of the configuration that can fall back to their last known good state independently. */
export const PARTS = ['pools', 'layer2', 'bgp'] as const
export type ModelPart = (typeof PARTS)[number]

/** A part of the configuration that does not reflect the current objects because of an error. */
export type Held = Readonly<{
  part: ModelPart
  /** Nodes on which the part is stale, or null for all nodes. */
  nodes: readonly string[] | null
  /** Whether a last known good state is in use instead. */
  hasStandIn: boolean
}>

const PART_OF: ReadonlyMap<string, ModelPart> = new Map([
  ['IPAddressPool', 'pools'],
  ['L2Advertisement', 'layer2'],
  ['BGPPeer', 'bgp'],
  ['BFDProfile', 'bgp'],
  ['Community', 'bgp'],
  ['BGPAdvertisement', 'bgp'],
  // Secrets hold BGP passwords, and the bgpextras ConfigMap holds FRR configuration.
  ['Secret', 'bgp'],
  ['ConfigMap', 'bgp'],
])

/**
 * Returns the configuration part that objects of this kind belong to, or null if there is none or the kind is unknown.
 */
export function partOf({ kind }: Pick<KubeObject, 'kind'>): ModelPart | null {
  return PART_OF.get(kind) ?? null
}

/** Returns the objects for which `problems` contains an error. */
export function culpritsOf(problems: readonly Problem[], objects: readonly KubeObject[]): readonly KubeObject[] {
  const errors = problems.filter(({ severity }) => severity === 'error')
  if (errors.length === 0) return []
  const names = new Set(errors.map(({ object }) => keyOfRef(object)))
  return objects.filter((object) => names.has(keyOfObject(object)))
}

/**
 * Returns the names of the nodes that an object's nodeSelectors match, or all nodes if the selectors are missing or
 * invalid.
 */
export function nodesOf({ spec }: KubeObject, nodes: ReadonlyMap<string, Node>): ReadonlySet<string> {
  let isClear = true
  const doubt = () => {
    isClear = false
  }
  const reporter: Reporter = { error: doubt, transient: doubt, warning: doubt }
  const { nodeSelectors } = (spec ?? {}) as Partial<BGPPeerSpec>
  const selectors = parseSelectors(nodeSelectors, 'spec.nodeSelectors', reporter)
  return isClear ? selectNodes(selectors, nodes) : new Set(nodes.keys())
}
