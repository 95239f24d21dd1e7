// SPDX-License-Identifier: Apache-2.0
/** Builds the messages that describe which parts of the configuration are stale because of an error. */
import { generalProblem, type Problem } from '../../lib/problem.ts'
import { type Held, type ModelPart, partOf } from '../../model/reach.ts'
import { list } from '../../model/wording.ts'
import { firstErrorOf, HELD_BACK } from './problem-log.ts'

/** Messages for a part whose last valid version stays in use. `nodeSuffix` is ` on node-1`, or '' for all nodes. */
const STAYS: Readonly<Record<ModelPart, (on: string) => string>> = {
  pools: () => 'the pools stay as they were',
  layer2: () => 'Layer 2 stays as it was',
  bgp: (on) => `BGP${on} stays as it was`,
}
/** Messages for a part that has never had a valid version. */
const LACKS: Readonly<Record<ModelPart, (on: string) => string>> = {
  pools: () => 'no pools are in use',
  layer2: () => 'nothing is announced on Layer 2',
  bgp: (on) => `nothing is announced by BGP${on}`,
}

/**
 * Returns one warning for each part of the configuration that is stale. The warnings are shown wherever the errors are.
 */
export function heldBack(held: readonly Held[]): readonly Problem[] {
  return held.map(({ part, nodes, hasStandIn }) => {
    const words = (hasStandIn ? STAYS : LACKS)[part](nodes === null ? '' : ` on ${list(nodes)}`)
    return generalProblem('warning', HELD_BACK, `${words}, because of an error`)
  })
}

/**
 * Returns the message of the first error in the given part of the configuration, or of the first error overall if that
 * part has none. Selector details are redacted, because tenants read the result in the Events and conditions of their
 * Services.
 */
export function obstacleTo(part: ModelPart, problems: readonly Problem[]): string {
  const redacted = problems.map(redactLabels)
  return firstErrorOf(redacted.filter(({ object }) => partOf(object) === part)) || firstErrorOf(redacted)
}

/**
 * Reduces an error in a Service or namespace selector to its location. Otherwise a tenant could copy the labels that
 * grant access to a pool or an advertisement.
 */
function redactLabels(problem: Problem): Problem {
  const [field] = /^.*?\b(?:service|namespace)Selectors\[\d+\](?=\.)/.exec(problem.field) ?? []
  if (field === undefined) return problem
  return {
    ...problem,
    field,
    message: 'this selector is invalid; an administrator sees why with: kubectl metallb status',
  }
}
