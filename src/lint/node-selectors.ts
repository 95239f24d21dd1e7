// SPDX-License-Identifier: Apache-2.0
/**
 * Lint rules for node selectors that match no Node or more Nodes than intended. Nothing is reported if the input
 * contains no Node.
 */

import { compareStrings } from '../lib/compare.ts'
import { formatFieldPath, type Problem } from '../lib/config-problem.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { parseLabelSelectors } from '../model/config/parse-selector.ts'
import { LabelIndex } from '../model/label-index.ts'
import { matchesSelector, type Selector } from '../model/label-selector.ts'
import { formatDidYouMeanHint, formatList, getNames } from '../model/message-format.ts'
import type { Node } from '../model/node/node.ts'
import type { L2AdvertisementSpec, LabelSelector } from '../model/resources.generated.ts'
import {
  buildLintWarning,
  type LintContext,
  type LintWarningDetails,
  listMetallbObjects,
  NOOP_PROBLEM_REPORTER,
} from './lint-context.ts'

type Spec = Pick<L2AdvertisementSpec, 'nodeSelectors' | 'preferredNodeSelectors'>
type Path = readonly (string | number)[]
/** The values of each label key across all Nodes. Keys and values are sorted alphabetically for use in messages. */
type LabelValues = ReadonlyMap<string, ReadonlySet<string>>

/** Yields the lint warnings for the node selectors in MetalLB resources, ordered by kind and then by input order. */
export function* lintNodeSelectors(
  context: Pick<LintContext, 'draft' | 'objects' | 'invalidKinds'>,
): Generator<Problem> {
  const { nodes } = context.draft.model
  if (nodes.size === 0 || context.invalidKinds.has('Node')) return

  const labels = collectLabelValues(nodes)
  const index = new LabelIndex(nodes.values())
  for (const kind of ['L2Advertisement', 'BGPAdvertisement', 'BGPPeer']) {
    for (const object of listMetallbObjects(context, kind)) {
      const found = [...findUnknownLabels(object, labels)]
      yield* found.map((details) => buildLintWarning(object, details))
      // An unknown label already explains why the selectors do not work.
      if (found.length > 0) continue

      yield* warnEmptySelection(object, index)
      yield* warnIneffectiveExclusions(object, nodes)
    }
  }
}

function collectLabelValues(nodes: ReadonlyMap<string, Node>): LabelValues {
  const all = [...nodes.values()].flatMap(({ labels }) => Object.entries(labels))
  const sorted = all.toSorted(
    ([keyA, valueA], [keyB, valueB]) => compareStrings(keyA, keyB) || compareStrings(valueA, valueB),
  )
  const byKey = Map.groupBy(sorted, ([key]) => key)
  return new Map(Array.from(byKey, ([key, pairs]) => [key, new Set(pairs.map(([, value]) => value))]))
}

/** Returns the spec without validating it, because the object has passed the validation against its CRD. */
function getSpec({ spec }: KubeObject): Spec {
  return spec ?? {}
}

function parseNodeSelectors(object: KubeObject): readonly Selector[] {
  return parseLabelSelectors(getSpec(object).nodeSelectors, 'spec.nodeSelectors', NOOP_PROBLEM_REPORTER)
}

function* findUnknownLabels(object: KubeObject, labels: LabelValues): Generator<LintWarningDetails> {
  const { nodeSelectors = [], preferredNodeSelectors = [] } = getSpec(object)
  for (const [index, selector] of nodeSelectors.entries()) {
    yield* findUnknownLabelsInSelector(selector, ['spec', 'nodeSelectors', index], labels)
  }
  for (const [index, { preference }] of preferredNodeSelectors.entries()) {
    yield* findUnknownLabelsInSelector(preference, ['spec', 'preferredNodeSelectors', index, 'preference'], labels)
  }
}

function* findUnknownLabelsInSelector(
  selector: LabelSelector,
  path: Path,
  labels: LabelValues,
): Generator<LintWarningDetails> {
  for (const [key, value] of Object.entries(selector.matchLabels ?? {})) {
    const message = checkLabelExists(key, [value], labels)
    if (message) yield { field: formatFieldPath([...path, 'matchLabels', key]), code: 'unknownLabel', message }
  }

  for (const [index, { key, operator, values = [] }] of (selector.matchExpressions ?? []).entries()) {
    const requiresLabel = operator === 'Exists' || (operator === 'In' && values.length > 0)
    if (!requiresLabel) continue

    const message = checkLabelExists(key, operator === 'Exists' ? 'any' : values, labels)
    if (message) yield { field: formatFieldPath([...path, 'matchExpressions', index]), code: 'unknownLabel', message }
  }
}

/** Returns a message if no Node has the label with one of the wanted values, and null otherwise. */
function checkLabelExists(key: string, wanted: readonly string[] | 'any', labels: LabelValues): string | null {
  const existing = labels.get(key)
  if (!existing) {
    return `No Node has the label ${key}, so this selector matches nothing. ${formatDidYouMeanHint(key, [...labels.keys()], 'labels')}`
  }

  if (wanted === 'any' || wanted.some((value) => existing.has(value))) return null
  const [only = ''] = wanted
  if (wanted.length === 1) {
    return `No Node has the label ${key}=${only}, so this selector matches nothing. ${formatDidYouMeanHint(only, [...existing], 'values')}`
  }
  return `No Node has the label ${key} with any of the values ${formatList(wanted)}, so this selector matches nothing. Use one of the available values: ${formatList([...existing])}.`
}

function* warnEmptySelection(object: KubeObject, nodes: LabelIndex<Node>): Generator<Problem> {
  if (!getSpec(object).nodeSelectors?.length || nodes.select(parseNodeSelectors(object)).size > 0) return

  const message = `No Node matches any of these selectors, so this ${object.kind} has no effect. Change the selectors to match one of the available Nodes: ${formatList(nodes.names)}.`
  yield buildLintWarning(object, { field: 'spec.nodeSelectors', code: 'selectsNoNode', message })
}

/** Yields a warning for each exclusion-only selector that excludes a Node which another selector still selects. */
function* warnIneffectiveExclusions(object: KubeObject, nodes: ReadonlyMap<string, Node>): Generator<Problem> {
  const selectors = parseNodeSelectors(object)
  if (selectors.length < 2) return

  for (const [index, selector] of selectors.entries()) {
    if (!isExclusionOnly(selector)) continue
    const excluded = [...nodes.values()].filter(({ labels }) => !matchesSelector(selector, labels))
    const reselected = getNames(
      excluded.filter(({ labels }) => selectors.some((other) => matchesSelector(other, labels))),
    )
    if (reselected.length === 0) continue

    const message = `This selector does not exclude ${formatList(reselected)}. A node is selected if it matches any one selector in the list. Write all conditions into one selector.`
    const field = `spec.nodeSelectors[${index}]`
    yield buildLintWarning(object, { field, code: 'ineffectiveExclusion', message })
  }
}

function isExclusionOnly({ requirements }: Selector): boolean {
  return (
    requirements.length > 0 && requirements.every(({ operator }) => operator === 'NotIn' || operator === 'DoesNotExist')
  )
}
