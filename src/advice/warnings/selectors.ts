// SPDX-License-Identifier: Apache-2.0
/**
 * Lint rules for node selectors that match no Node or more Nodes than intended. Nothing is reported if the input
 * contains no Node.
 */

import type { KubeObject } from '../../lib/object.ts'
import { compareTexts } from '../../lib/order.ts'
import type { Problem } from '../../lib/problem.ts'
import { fieldText } from '../../lib/problem.ts'
import type { Node } from '../../model/node.ts'
import { parseSelectors } from '../../model/parse-selector.ts'
import type { L2AdvertisementSpec, LabelSelector } from '../../model/resources.generated.ts'
import { selectNodes } from '../../model/select.ts'
import { matches, type Selector } from '../../model/selector.ts'
import { alternatives, list } from '../../model/wording.ts'
import { MUTE, metallbObjects, type Subject, type WarningWords, warning } from './subject.ts'

type Spec = Pick<L2AdvertisementSpec, 'nodeSelectors' | 'preferredNodeSelectors'>
type Path = readonly (string | number)[]
/** The values of each label key across all Nodes. Keys and values are sorted alphabetically for use in messages. */
type Labels = ReadonlyMap<string, ReadonlySet<string>>

/** Yields the lint warnings for node selectors, ordered by kind and then by input order. */
export function* selectorWarnings(subject: Subject): Generator<Problem> {
  const { nodes } = subject.draft.model
  if (nodes.size === 0 || subject.unusable.has('Node')) return
  const labels = labelsOf(nodes)
  for (const kind of ['L2Advertisement', 'BGPAdvertisement', 'BGPPeer']) {
    for (const object of metallbObjects(subject, kind)) {
      const found = [...unknownLabels(object, labels)]
      yield* found.map((words) => warning(object, words))
      if (found.length > 0) continue
      yield* emptySelection(object, nodes)
      yield* undoneExclusions(object, nodes)
    }
  }
}

function labelsOf(nodes: ReadonlyMap<string, Node>): Labels {
  const all = [...nodes.values()].flatMap(({ labels }) => Object.entries(labels))
  const sorted = all.toSorted(([a, one], [b, other]) => compareTexts(a, b) || compareTexts(one, other))
  const byKey = Map.groupBy(sorted, ([key]) => key)
  return new Map(Array.from(byKey, ([key, pairs]) => [key, new Set(pairs.map(([, value]) => value))]))
}

function* unknownLabels({ spec }: KubeObject, labels: Labels): Generator<WarningWords> {
  const { nodeSelectors = [], preferredNodeSelectors = [] } = (spec ?? {}) as Spec
  for (const [index, selector] of nodeSelectors.entries()) {
    yield* unknownIn(selector, ['spec', 'nodeSelectors', index], labels)
  }
  for (const [index, { preference }] of preferredNodeSelectors.entries()) {
    yield* unknownIn(preference, ['spec', 'preferredNodeSelectors', index, 'preference'], labels)
  }
}

function* unknownIn(selector: LabelSelector, path: Path, labels: Labels): Generator<WarningWords> {
  for (const [key, value] of Object.entries(selector.matchLabels ?? {})) {
    const message = lacking(key, [value], labels)
    if (message) yield { field: fieldText([...path, 'matchLabels', key]), code: 'unknownLabel', message }
  }
  for (const [index, { key, operator, values = [] }] of (selector.matchExpressions ?? []).entries()) {
    const wanted = operator === 'Exists' ? null : operator === 'In' && values.length > 0 ? values : undefined
    const message = wanted === undefined ? null : lacking(key, wanted, labels)
    if (message) yield { field: fieldText([...path, 'matchExpressions', index]), code: 'unknownLabel', message }
  }
}

/**
 * Returns a message if no Node has the label with one of the wanted values, and null otherwise. If `wanted` is null,
 * any value matches.
 */
function lacking(key: string, wanted: readonly string[] | null, labels: Labels): string | null {
  const there = labels.get(key)
  if (!there) return `no Node has a label ${key}; ${alternatives(key, [...labels.keys()], 'labels')}`
  if (wanted === null || wanted.some((value) => there.has(value))) return null
  const [only = ''] = wanted
  if (wanted.length === 1) return `no Node has label ${key}=${only}; ${alternatives(only, [...there], 'values')}`
  return `no Node has label ${key} in (${list(wanted)}); the values there are: ${list([...there])}`
}

function* emptySelection(object: KubeObject, nodes: ReadonlyMap<string, Node>): Generator<Problem> {
  const { nodeSelectors = [] } = (object.spec ?? {}) as Spec
  const field = 'spec.nodeSelectors'
  if (nodeSelectors.length === 0 || selectNodes(parseSelectors(nodeSelectors, field, MUTE), nodes).size > 0) return
  const message = `no Node meets all of any one selector here, so this ${object.kind} has no effect; the Nodes there are: ${list([...nodes.keys()])}`
  yield warning(object, { field, code: 'selectsNoNode', message })
}

const EXCLUDING: ReadonlySet<string> = new Set(['NotIn', 'DoesNotExist'])

/**
 * Yields a warning for each exclusion-only selector whose excluded Nodes another selector in the list still selects.
 */
function* undoneExclusions(object: KubeObject, nodes: ReadonlyMap<string, Node>): Generator<Problem> {
  const selectors = parseSelectors(((object.spec ?? {}) as Spec).nodeSelectors, 'spec.nodeSelectors', MUTE)
  if (selectors.length < 2) return
  for (const [index, selector] of selectors.entries()) {
    const others = selectors.filter((other) => other !== selector)
    const back = excludes(selector) ? [...nodes.values()].filter(isBack(selector, others)).map(({ name }) => name) : []
    if (back.length === 0) continue
    const still = `${list(back)} ${back.length === 1 ? 'is' : 'are'} still selected`
    const message = `this excludes ${list(back)}, but a node needs to match only one selector, so ${still}; write all conditions into one selector`
    const field = `spec.nodeSelectors[${index}]`
    yield warning(object, { field, code: 'exclusionUndone', message })
  }
}

function excludes({ requirements }: Selector): boolean {
  return requirements.length > 0 && requirements.every(({ operator }) => EXCLUDING.has(operator))
}

function isBack(selector: Selector, others: readonly Selector[]): (node: Node) => boolean {
  return ({ labels }) => !matches(selector, labels) && others.some((other) => matches(other, labels))
}
