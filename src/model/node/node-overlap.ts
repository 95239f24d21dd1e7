// SPDX-License-Identifier: Apache-2.0
/**
 * Decides whether two objects select a common node. Manifests often contain no Nodes, and then only the selectors
 * themselves can be compared.
 */

import type { ProblemReporter } from '../config/problem-collector.ts'
import type { LabelIndex } from '../label-index.ts'
import { type LabelRequirement, MATCH_ALL_SELECTOR, matchesSelector, type Selector } from '../label-selector.ts'
import type { Node } from './node.ts'

/** The nodes that an object selects. `unresolvedSelectors` is set only if it has selectors and no Node is known. */
export type NodeSelection = Readonly<{ nodes: ReadonlySet<string>; unresolvedSelectors?: readonly Selector[] }>

type Nodes = ReadonlyMap<string, Node>
type NodeOverlap = 'shared' | 'disjoint' | 'unknown'

/** Comparing selectors takes quadratic time, so longer lists count as unknown. */
const MAX_COMPARED_TERMS = 500
/** Stands for any label value that a selector does not name. It is not a valid label value. */
const OTHER_VALUE = '*'
const ALL_NODES = [MATCH_ALL_SELECTOR]

/** Resolves the nodeSelectors of an object. */
export function resolveNodeSelection(selectors: readonly Selector[], nodes: LabelIndex<Node>): NodeSelection {
  const isUnresolved = nodes.items.length === 0 && selectors.length > 0
  return { nodes: nodes.select(selectors), ...(isUnresolved && { unresolvedSelectors: selectors }) }
}

/** Returns an object that counts as sharing a node with every other while no Node is known. */
export function assumeAllNodes<T extends NodeSelection>(object: T): T {
  return object.unresolvedSelectors ? { ...object, unresolvedSelectors: ALL_NODES } : object
}

/** Returns whether two objects select a common node or, while no Node is known, whether they could. */
export function haveCommonNode(a: NodeSelection, b: NodeSelection, nodes: Nodes): boolean {
  return findNodeOverlap(a, b, nodes) !== 'disjoint'
}

/**
 * Returns the function with which to report that `object` conflicts with `others` on a common node. It reports an error
 * if there certainly is such a node, and otherwise a warning that asks for the Nodes.
 */
export function selectConflictReporter(
  reporter: ProblemReporter,
  { object, others, nodes }: Readonly<{ object: NodeSelection; others: readonly NodeSelection[]; nodes: Nodes }>,
): ProblemReporter['error'] {
  if (others.some((other) => findNodeOverlap(object, other, nodes) === 'shared')) return reporter.error
  return (code, field, message) =>
    reporter.warning(
      code,
      field,
      `${message} This is an error only if a Node matches the nodeSelectors of both objects. Add the Nodes to these files to find out.`,
    )
}

/**
 * Determines whether two objects select a common node. If no Node is known, their selectors are compared in pairs:
 *
 * - `disjoint`: no labels can match both selectors of any pair, as with `rack=a` and `rack=b`.
 * - `shared`: one selector of a pair implies the other, as `rack=a,role=edge` implies `rack=a`.
 * - `unknown`: it depends on the labels of the Nodes, as with `rack=a` and `role=edge`.
 */
function findNodeOverlap(a: NodeSelection, b: NodeSelection, nodes: Nodes): NodeOverlap {
  if (nodes.size > 0) return a.nodes.isDisjointFrom(b.nodes) ? 'disjoint' : 'shared'

  const selectorsOfA = listSelectors(a)
  const selectorsOfB = listSelectors(b)
  if (selectorsOfA === ALL_NODES && selectorsOfB === ALL_NODES) return 'shared'
  if (countTerms(selectorsOfA) + countTerms(selectorsOfB) > MAX_COMPARED_TERMS) return 'unknown'

  const pairs = selectorsOfA.flatMap((left) => selectorsOfB.map((right) => [left, right] as const))
  const compatible = pairs.filter(([left, right]) => isSatisfiable([...left.requirements, ...right.requirements]))
  if (compatible.length === 0) return 'disjoint'

  // Each selector is assumed to match some Node, because it would be a mistake otherwise.
  return compatible.some(([left, right]) => implies(left, right) || implies(right, left)) ? 'shared' : 'unknown'
}

function listSelectors({ unresolvedSelectors }: NodeSelection): readonly Selector[] {
  return unresolvedSelectors ?? ALL_NODES
}

function countTerms(selectors: readonly Selector[]): number {
  return selectors.flatMap(({ requirements }) => requirements).reduce((sum, { values }) => sum + values.length + 1, 0)
}

/** Returns whether some set of labels meets all requirements. Different keys do not constrain each other. */
function isSatisfiable(all: readonly LabelRequirement[]): boolean {
  const requirementsByKey = Map.groupBy(all, ({ key }) => key)
  return [...requirementsByKey].every(([key, requirements]) => {
    // The label can be absent, have a value that a requirement names, or have any other value.
    const values = [OTHER_VALUE, ...requirements.flatMap((requirement) => requirement.values)]
    const candidates = [{}, ...values.map((value) => ({ [key]: value }))]
    return candidates.some((labels) => matchesSelector({ requirements }, labels))
  })
}

const NEGATED_OPERATORS = { In: 'NotIn', NotIn: 'In', Exists: 'DoesNotExist', DoesNotExist: 'Exists' } as const

/** Returns whether every node that matches `narrow` also matches `wide`. */
function implies(narrow: Selector, wide: Selector): boolean {
  return wide.requirements.every((requirement) => {
    // `narrow` implies a requirement if no labels can match `narrow` and at the same time violate that requirement.
    const negated = { ...requirement, operator: NEGATED_OPERATORS[requirement.operator] }
    return !isSatisfiable([...narrow.requirements, negated])
  })
}
