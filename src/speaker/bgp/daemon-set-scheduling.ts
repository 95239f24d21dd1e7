// SPDX-License-Identifier: Apache-2.0
/**
 * Predicts whether a DaemonSet creates a Pod on a node. What cannot be evaluated counts as a match, because a wrong
 * "no" would withdraw routes during a rollout.
 */

import type {
  V1Node,
  V1NodeSelectorRequirement,
  V1NodeSelectorTerm,
  V1PodSpec,
  V1Taint,
  V1Toleration,
} from '@kubernetes/client-node'
import type { Json } from '../../lib/kube-json.ts'
import { type Labels, matchesSelector } from '../../model/label-selector.ts'

const KNOWN_OPERATORS = ['In', 'NotIn', 'Exists', 'DoesNotExist'] as const

/**
 * The prefix of the taints that mirror a node's conditions. Kubernetes lets a DaemonSet's Pods tolerate most of them,
 * and the others, such as `not-ready` with NoSchedule, may last for only a moment.
 */
const CONDITION_TAINT_PREFIX = 'node.kubernetes.io/'

/** Returns whether the node selector, the required node affinity and the tolerations of a Pod template admit the Node. */
export function isNodeAdmitted(template: Json<V1PodSpec>, node: Json<V1Node>): boolean {
  const { nodeSelector = {}, affinity, tolerations = [] } = template
  if (!Object.entries(nodeSelector).every(([key, value]) => node.metadata?.labels?.[key] === value)) return false

  const terms = affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms
  if (terms && !terms.some((term) => matchesTerm(term, node))) return false

  const taints = (node.spec?.taints ?? []).filter(keepsPodsAway)
  return taints.every((taint) => tolerations.some((toleration) => tolerates(toleration, taint)))
}

function matchesTerm(term: Json<V1NodeSelectorTerm>, { metadata }: Json<V1Node>): boolean {
  const { matchExpressions = [], matchFields = [] } = term
  // Unlike an empty label selector, an empty term matches nothing.
  if (matchExpressions.length + matchFields.length === 0) return false

  const fields = { 'metadata.name': metadata?.name ?? '' }
  return meetsAll(matchExpressions, metadata?.labels ?? {}) && meetsAll(matchFields, fields)
}

function meetsAll(all: readonly Json<V1NodeSelectorRequirement>[], labels: Labels): boolean {
  const requirements = all.flatMap(({ key, operator: name, values = [] }) => {
    const operator = KNOWN_OPERATORS.find((known) => known === name)
    return operator ? { key, operator, values } : []
  })
  return matchesSelector({ requirements }, labels)
}

function keepsPodsAway({ key, effect }: Json<V1Taint>): boolean {
  return (effect === 'NoSchedule' || effect === 'NoExecute') && !key.startsWith(CONDITION_TAINT_PREFIX)
}

function tolerates({ key, effect, operator = 'Equal', value = '' }: Json<V1Toleration>, taint: Json<V1Taint>): boolean {
  if ((key && key !== taint.key) || (effect && effect !== taint.effect)) return false
  return operator !== 'Equal' || value === (taint.value ?? '')
}
