// SPDX-License-Identifier: Apache-2.0
/** Converts configuration problems to findings, with the kubectl commands that fix them. */

import { formatProblem, type Problem } from '../lib/config-problem.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { EXCLUDE_FROM_LB_LABEL } from '../model/node.ts'
import type { L2AdvertisementSpec, LabelSelector } from '../model/resources.generated.ts'
import type { Finding } from './finding.ts'
import { type LintContext, listMetallbObjects } from './lint/lint-context.ts'
import { excludeInfrastructureAddresses } from './lint/pool-overlaps.ts'
import { quoteShellArgument } from './suggested-object-edit.ts'

/** Converts configuration problems to findings with fix commands, omitting problems that need no action. */
export function configProblemsToFindings(problems: Iterable<Problem>, context: LintContext): readonly Finding[] {
  return [...problems].flatMap((problem) => {
    const { code, severity, object } = problem
    if (code === 'excludeLabelIgnored') return []
    const concerns = object.kind === '' ? [] : [`${object.kind} ${object.name}`]
    return { code, severity, message: formatProblem(problem), fix: buildFixCommand(problem, context), concerns }
  })
}

/** Returns a kubectl command that fixes a configuration problem, or '' if the message explains what to do. */
function buildFixCommand(problem: Problem, context: LintContext): string {
  switch (problem.code) {
    case 'allNodesExcluded':
      return `kubectl label nodes --all ${EXCLUDE_FROM_LB_LABEL}-`
    case 'poolOverlapsNode': {
      const pool = context.draft.model.pools.find(({ name }) => name === problem.object.name)
      const addresses = pool ? excludeInfrastructureAddresses(pool, context.taken) : []
      return addresses.length === 0 ? '' : formatPatchCommand(problem, { addresses })
    }
    case 'ineffectiveExclusion': {
      const { kind, name } = problem.object
      const object = listMetallbObjects(context, kind).find(({ metadata }) => metadata.name === name)
      return object ? formatPatchCommand(problem, { nodeSelectors: mergeExclusions(getNodeSelectors(object)) }) : ''
    }
    default:
      return ''
  }
}

function formatPatchCommand({ object: { kind, namespace, name } }: Problem, spec: object): string {
  const args = `-n ${namespace} patch ${kind.toLowerCase()} ${name}`
  return `kubectl ${args} --type merge -p ${quoteShellArgument(JSON.stringify({ spec }))}`
}

function getNodeSelectors({ spec }: KubeObject): readonly LabelSelector[] {
  const { nodeSelectors = [] } = (spec ?? {}) as Pick<L2AdvertisementSpec, 'nodeSelectors'>
  return nodeSelectors
}

/**
 * Merges the expressions of node selectors that only exclude nodes into every other selector of the list. Selectors in
 * a list are ORed, so an exclusion works only if each of them contains it.
 */
function mergeExclusions(selectors: readonly LabelSelector[]): readonly LabelSelector[] {
  const excluding = selectors.filter(isExclusionOnly)
  const others = selectors.filter((selector) => !isExclusionOnly(selector))
  const conditions = excluding.flatMap(({ matchExpressions = [] }) => matchExpressions)
  return (others.length === 0 ? [{}] : others).map((selector: LabelSelector) => {
    return { ...selector, matchExpressions: [...(selector.matchExpressions ?? []), ...conditions] }
  })
}

function isExclusionOnly({ matchLabels = {}, matchExpressions = [] }: LabelSelector): boolean {
  const hasOnlyExpressions = Object.keys(matchLabels).length === 0 && matchExpressions.length > 0
  return hasOnlyExpressions && matchExpressions.every(({ operator }) => ['NotIn', 'DoesNotExist'].includes(operator))
}
