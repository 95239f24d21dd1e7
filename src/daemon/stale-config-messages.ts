// SPDX-License-Identifier: Apache-2.0
/** Builds the messages that describe which parts of the configuration are stale because of an error. */
import { createProblemWithoutObject, type Problem } from '../lib/config-problem.ts'
import { type ConfigPart, getConfigPart, type StaleConfigPart } from '../model/config/config-error-scope.ts'
import { formatList } from '../model/message-format.ts'
import { formatFirstConfigError, STALE_CONFIG_CODE } from './config-problem-logger.ts'

/** Messages for a part whose last valid version stays in use. `nodeSuffix` is ` on node-1`, or '' for all nodes. */
const LAST_GOOD_MESSAGES: Readonly<Record<ConfigPart, (nodeSuffix: string) => string>> = {
  pools: () => 'The last valid pools stay in use',
  layer2: () => 'The last valid Layer 2 configuration stays in use',
  bgp: (nodeSuffix) => `The last valid BGP configuration${nodeSuffix} stays in use`,
}
/** Messages for a part that has never had a valid version. */
const UNAVAILABLE_MESSAGES: Readonly<Record<ConfigPart, (nodeSuffix: string) => string>> = {
  pools: () => 'No pools are in use',
  layer2: () => 'Nothing is announced on Layer 2',
  bgp: (nodeSuffix) => `Nothing is announced by BGP${nodeSuffix}`,
}

/**
 * Returns one warning for each part of the configuration that is stale. The warnings are shown wherever the errors are.
 */
export function buildStaleConfigWarnings(staleParts: readonly StaleConfigPart[]): readonly Problem[] {
  return staleParts.map(({ part, nodes, hasFallback }) => {
    const messages = hasFallback ? LAST_GOOD_MESSAGES : UNAVAILABLE_MESSAGES
    const nodeSuffix = nodes === null ? '' : ` on ${formatList(nodes)}`
    const effect = messages[part](nodeSuffix)
    return createProblemWithoutObject('warning', STALE_CONFIG_CODE, `${effect}, because of an error.`)
  })
}

/**
 * Returns the message of the first error in the given part of the configuration, or of the first error overall if that
 * part has none. Selector details are redacted, because tenants read the result in the Events and conditions of their
 * Services.
 */
export function formatStaleConfigCause(part: ConfigPart, problems: readonly Problem[]): string {
  const redacted = problems.map(redactLabels)
  const problemsInPart = redacted.filter(({ object }) => getConfigPart(object) === part)
  return formatFirstConfigError(problemsInPart) || formatFirstConfigError(redacted)
}

/**
 * Reduces an error in a Service or namespace selector to its location. Otherwise a tenant could copy the labels that
 * grant access to a pool or an advertisement.
 */
function redactLabels(problem: Problem): Problem {
  // For example, `spec.serviceSelectors[0].matchLabels.team` is cut to `spec.serviceSelectors[0]`.
  const [field] = /^.*?\b(?:service|namespace)Selectors\[\d+\](?=\.)/.exec(problem.field) ?? []
  if (field === undefined) return problem

  return {
    ...problem,
    field,
    message: 'This selector is invalid. An administrator can see the details with: kubectl metallb status',
  }
}
