// SPDX-License-Identifier: Apache-2.0
/**
 * Determines the scope of a configuration error, which affects only the part of the configuration that its object
 * belongs to.
 */

import type { Problem } from '../../lib/config-problem.ts'
import { getObjectKey, getObjectRefKey, type KubeObject, toObjectRef } from '../../lib/kube-object.ts'
import type { LabelIndex } from '../label-index.ts'
import type { Node } from '../node/node.ts'
import type { BGPPeerSpec } from '../resources.generated.ts'
import { parseLabelSelectors } from './parse-selector.ts'
import { ProblemCollector } from './problem-collector.ts'

/** Parts of the configuration that can fall back to their last known good state independently. */
export const CONFIG_FALLBACK_PARTS = ['pools', 'layer2', 'bgp'] as const
export type ConfigPart = (typeof CONFIG_FALLBACK_PARTS)[number]

/** A part of the configuration that does not reflect the current objects because of an error. */
export type StaleConfigPart = Readonly<{
  part: ConfigPart
  /** Nodes on which the part is stale, or null for all nodes. */
  nodes: readonly string[] | null
  /** Whether a last known good state is in use instead. */
  hasFallback: boolean
}>

const PART_BY_KIND: ReadonlyMap<string, ConfigPart> = new Map([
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
export function getConfigPart({ kind }: Pick<KubeObject, 'kind'>): ConfigPart | null {
  return PART_BY_KIND.get(kind) ?? null
}

/** Returns the MetalLB configuration objects for which `problems` contains an error. */
export function findInvalidObjects(
  problems: readonly Problem[],
  objects: readonly KubeObject[],
): readonly KubeObject[] {
  const errors = problems.filter(({ severity }) => severity === 'error')
  if (errors.length === 0) return []

  const names = new Set(errors.map(({ object }) => getObjectRefKey(object)))
  return objects.filter((object) => names.has(getObjectKey(object)))
}

/**
 * Returns the names of the nodes that an object's nodeSelectors match, or all nodes if the selectors are missing or
 * invalid.
 */
export function getNodesMatchingObjectSelectors(object: KubeObject, nodes: LabelIndex<Node>): ReadonlySet<string> {
  const problems = new ProblemCollector(object.metadata.namespace)
  const { nodeSelectors }: Partial<BGPPeerSpec> = object.spec ?? {}
  const selectors = parseLabelSelectors(nodeSelectors, 'spec.nodeSelectors', problems.forObject(toObjectRef(object)))

  return nodes.select(problems.list().length === 0 ? selectors : [])
}
