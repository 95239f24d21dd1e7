// SPDX-License-Identifier: Apache-2.0
/** Texts that say what an error holds back. */
import { generalProblem, type Problem } from '../../lib/problem.ts'
import { type Held, type ModelPart, partOf } from '../../model/reach.ts'
import { list } from '../../model/wording.ts'
import { firstErrorOf, HELD_BACK } from './problem-log.ts'

/** `on` is ` on node-1`, or '' for all nodes. */
const STAYS: Readonly<Record<ModelPart, (on: string) => string>> = {
  pools: () => 'the pools stay as they were',
  layer2: () => 'Layer 2 stays as it was',
  bgp: (on) => `BGP${on} stays as it was`,
}
/** For a part that had no valid version before. */
const LACKS: Readonly<Record<ModelPart, (on: string) => string>> = {
  pools: () => 'no pools are in use',
  layer2: () => 'nothing is announced on Layer 2',
  bgp: (on) => `nothing is announced by BGP${on}`,
}

/** A warning for each part that does not follow its objects, for every place that shows their errors. */
export function heldBack(held: readonly Held[]): readonly Problem[] {
  return held.map(({ part, nodes, hasStandIn }) => {
    const words = (hasStandIn ? STAYS : LACKS)[part](nodes === null ? '' : ` on ${list(nodes)}`)
    return generalProblem('warning', HELD_BACK, `${words}, because of an error`)
  })
}

/**
 * The first error that holds this part back; the first of all errors if this part has none of its own. Tenants read the result
 * in the events and conditions of their Services.
 */
export function obstacleTo(part: ModelPart, problems: readonly Problem[]): string {
  const redacted = problems.map(redactLabels)
  return firstErrorOf(redacted.filter(({ object }) => partOf(object) === part)) || firstErrorOf(redacted)
}

/** A tenant could copy the labels that open a pool or an advertisement, so an error in such a selector only says where it is. */
function redactLabels(problem: Problem): Problem {
  const [field] = /^.*?\b(?:service|namespace)Selectors\[\d+\](?=\.)/.exec(problem.field) ?? []
  if (field === undefined) return problem
  return {
    ...problem,
    field,
    message: 'this selector is invalid; an administrator sees why with: kubectl metallb status',
  }
}
