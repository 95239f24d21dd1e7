// SPDX-License-Identifier: Apache-2.0
import type { KubeObject } from '../../lib/kube-object.ts'
import { parseLabelSelector, parseLabelSelectors } from '../config/parse-selector.ts'
import type { ProblemReporter } from '../config/problem-collector.ts'
import { selectPools } from '../config/resolve-selectors.ts'
import type { LabelIndex } from '../label-index.ts'
import type { Selector } from '../label-selector.ts'
import type { Node } from '../node/node.ts'
import { resolveNodeSelection } from '../node/node-overlap.ts'
import type { Pool } from '../pool/pool.ts'
import type { L2AdvertisementSpec } from '../resources.generated.ts'
import type { AdvertisementWithPools, L2Advertisement } from './advertisement.ts'

/** The pools and Nodes against which an advertisement's selectors are resolved. */
export type AdvertisementContext = Readonly<{ pools: LabelIndex<Pool>; nodes: LabelIndex<Node> }>

type Preference = Readonly<{ weight: number; selector: Selector }>

/** Parses an L2Advertisement and resolves its pools, nodes and node preference scores. Problems go to `reporter`. */
export function parseL2Advertisement(
  object: KubeObject,
  { pools, nodes }: AdvertisementContext,
  reporter: ProblemReporter,
): AdvertisementWithPools<L2Advertisement> {
  const spec = (object.spec ?? {}) as L2AdvertisementSpec
  const selection = resolveNodeSelection(parseLabelSelectors(spec.nodeSelectors, 'spec.nodeSelectors', reporter), nodes)

  const preferences = (spec.preferredNodeSelectors ?? []).map(({ weight, preference }, index) => {
    const field = `spec.preferredNodeSelectors[${index}].preference`
    return { weight, selector: parseLabelSelector(preference, field, reporter) }
  })

  const advertisement = {
    name: object.metadata.name,
    ...selection,
    interfaces: spec.interfaces ?? [],
    serviceSelectors: parseLabelSelectors(spec.serviceSelectors, 'spec.serviceSelectors', reporter),
    scores: scoreNodes(preferences, selection.nodes, nodes),
  }
  return { advertisement, pools: selectPools(spec, pools, reporter) }
}

/** Returns the sum of the matching preference weights for each eligible node. Nodes without a match are omitted. */
function scoreNodes(
  preferences: readonly Preference[],
  eligible: ReadonlySet<string>,
  nodes: LabelIndex<Node>,
): ReadonlyMap<string, number> {
  const scores = new Map<string, number>()
  for (const { weight, selector } of preferences) {
    for (const name of nodes.select([selector]).intersection(eligible)) {
      scores.set(name, (scores.get(name) ?? 0) + weight)
    }
  }

  return scores
}
