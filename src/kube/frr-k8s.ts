// SPDX-License-Identifier: Apache-2.0
/** Describes the objects of MetalLB's frr-k8s, and what a take-over changes in them. */
import type { V1DaemonSet, V1NodeSelectorTerm } from '@kubernetes/client-node'
import type { Json } from '../lib/kube-json.ts'
import { defineResource } from './api-resources.ts'

/**
 * Annotation by which the metallb-ts chart marks the FRR DaemonSet for removal. A rollback to MetalLB's chart removes
 * it, and the DaemonSet is then left alone.
 */
export const RETIRED_BY_ANNOTATION = 'metallb.io/retired-by'

/**
 * MetalLB's speakers write one FRRConfiguration per node, named `metallb-NODE`. It must be deleted before FRR returns to
 * a node in a rollback. FRR would otherwise connect to the router while the node's metallb-ts speaker still has the
 * session. The router would refuse FRR, and FRR retries only after two minutes.
 */
export const FRR_CONFIGURATIONS = defineResource('frrk8s.metallb.io/v1beta1', 'frrconfigurations', 'FRRConfiguration')

const REQUIRED = 'requiredDuringSchedulingIgnoredDuringExecution'
const NAME = 'metadata.name'

/** Returns the nodes that a DaemonSet's node affinity excludes by name. */
export function parseDaemonSetExcludedNodes(daemonSet: Json<V1DaemonSet>): ReadonlySet<string> {
  const [term] = getNodeSelectorTerms(daemonSet)
  const exclusions = (term?.matchFields ?? []).filter(({ operator }) => operator === 'NotIn')
  return new Set(exclusions.flatMap(({ values }) => values ?? []))
}

/**
 * Builds a merge patch that excludes one more node from a DaemonSet, so that its Pod there is deleted. The patch sets
 * the `OnDelete` update strategy, because the template change would otherwise restart the other Pods. Each node needs a
 * separate `matchFields` entry, which accepts only one value.
 */
export function buildNodeExclusionPatch(daemonSet: Json<V1DaemonSet>, node: string): object {
  const requirement = { key: NAME, operator: 'NotIn', values: [node] }
  const existing = getNodeSelectorTerms(daemonSet)
  // The terms are alternatives, so each must exclude the node. A DaemonSet without terms gets an empty one for that.
  const terms: typeof existing = existing.length === 0 ? [{}] : existing
  const nodeSelectorTerms = terms.map((term) => ({
    ...term,
    matchFields: [...(term.matchFields ?? []), requirement],
  }))

  const affinity = { nodeAffinity: { [REQUIRED]: { nodeSelectorTerms } } }
  return {
    metadata: { resourceVersion: daemonSet.metadata?.resourceVersion ?? '' },
    spec: { updateStrategy: { type: 'OnDelete', rollingUpdate: null }, template: { spec: { affinity } } },
  }
}

function getNodeSelectorTerms(daemonSet: Json<V1DaemonSet>): readonly Json<V1NodeSelectorTerm>[] {
  return daemonSet.spec?.template?.spec?.affinity?.nodeAffinity?.[REQUIRED]?.nodeSelectorTerms ?? []
}
