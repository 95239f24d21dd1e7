// SPDX-License-Identifier: Apache-2.0
/** Converts configuration problems to findings, with the kubectl commands that fix them. */

import { adoptFindingCode, type CauseReference, type Finding, formatObjectLabel } from '../findings/finding.ts'
import { formatProblem, type Problem } from '../lib/config-problem.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { quoteShellArgument } from '../lib/shell-argument.ts'
import { asRecord } from '../lib/unstructured.ts'
import { type LintContext, listMetallbObjects, NOOP_PROBLEM_REPORTER } from '../lint/lint-context.ts'
import { excludeInfrastructureAddresses } from '../lint/pool-overlaps.ts'
import { isManagedByController } from '../model/config/managed-by.ts'
import { selectPools } from '../model/config/resolve-selectors.ts'
import { LabelIndex } from '../model/label-index.ts'
import { getNames } from '../model/message-format.ts'
import { CONTROL_PLANE_LABELS, EXCLUDE_FROM_LB_LABEL } from '../model/node/node.ts'
import type { L2AdvertisementSpec, LabelSelector } from '../model/resources.generated.ts'
import { applyObjectEdit } from './suggested-object-edit.ts'
import { buildTypoPatch } from './typo-corrections.ts'

/** Converts configuration problems to findings with fix commands. */
export function configProblemsToFindings(problems: Iterable<Problem>, context: LintContext): readonly Finding[] {
  return [...problems].flatMap((problem) => {
    const { severity, object } = problem
    const code = adoptFindingCode(problem.code)
    const concernsNoObject = object.kind === ''
    const concerns = concernsNoObject ? [] : [formatObjectLabel(object)]
    const finding = {
      code,
      severity,
      message: formatProblem(problem),
      fix: buildFixCommand(problem, context),
      concerns,
    }

    if (code === 'unadvertisedPool') {
      // The message names the pool, and no field of the pool is at fault.
      return { ...finding, message: problem.message, causedBy: listAdvertisementCauses(object.name, context) }
    }
    if (code === 'ineffectiveRestriction') return { ...finding, pools: listAdvertisedPools(object, context) }
    return finding
  })
}

function listAdvertisedPools({ kind, name }: Problem['object'], { draft }: LintContext): readonly string[] {
  const parsed = kind === 'L2Advertisement' ? draft.l2 : draft.bgp
  const found = parsed.find(({ advertisement }) => advertisement.name === name)
  return getNames(found?.pools ?? [])
}

/** Caches the causes by pool, because thousands of Services can have the same pool. */
const CAUSES_BY_CONTEXT = new WeakMap<LintContext, ReadonlyMap<string, readonly CauseReference[]>>()

/** Returns the findings that would explain why a pool is not advertised: a typo, or selectors that match no Node. */
export function listAdvertisementCauses(pool: string, context: LintContext): readonly CauseReference[] {
  const causes = CAUSES_BY_CONTEXT.getOrInsertComputed(context, () => indexAdvertisementCauses(context))
  return causes.get(pool) ?? []
}

/**
 * Maps each pool to the findings that would explain why it is not advertised.
 *
 * The typos of each advertisement are corrected in memory, to learn which pools the advertisement was meant for. The
 * uncorrected advertisement can miss such a pool in two ways: it does not select the pool, or it selects no Node.
 */
function indexAdvertisementCauses(context: LintContext): ReadonlyMap<string, readonly CauseReference[]> {
  const { l2, bgp, model } = context.draft
  const pools = new LabelIndex(model.pools)
  const causes = new Map<string, readonly CauseReference[]>()

  for (const [kind, parsed] of [['L2Advertisement', l2] as const, ['BGPAdvertisement', bgp] as const]) {
    for (const object of listMetallbObjects(context, kind)) {
      const asWritten = parsed.find(({ advertisement }) => advertisement.name === object.metadata.name)
      const typoPatch = buildTypoPatch(object, context.objects) ?? {}
      const { spec: correctedSpec } = applyObjectEdit({ object, patch: typoPatch })
      const intendedPools = selectPools(asRecord(correctedSpec), pools, NOOP_PROBLEM_REPORTER)

      for (const { name } of intendedPools) {
        const codes: CauseReference['code'][] = []
        const isSelectedAsWritten = asWritten?.pools.some((pool) => pool.name === name)
        if (!isSelectedAsWritten) codes.push('unknownPool', 'advertisesNoPool')
        if (asWritten?.advertisement.nodes.size === 0) codes.push('unknownLabel', 'selectsNoNode')

        const objects = [`${kind} ${object.metadata.name}`] as const
        causes.set(name, [...(causes.get(name) ?? []), ...codes.map((code) => ({ code, objects }))])
      }
    }
  }
  return causes
}

/** Returns a kubectl command that fixes a configuration problem, or '' if the message explains what to do. */
function buildFixCommand(problem: Problem, context: LintContext): string {
  switch (adoptFindingCode(problem.code)) {
    case 'allNodesExcluded':
      // kubeadm excludes the control plane on purpose, so those nodes keep the label.
      return `kubectl label nodes -l '!${CONTROL_PLANE_LABELS.join(',!')}' ${EXCLUDE_FROM_LB_LABEL}-`
    case 'poolOverlapsNode': {
      const object = findObject(problem, context)
      if (object && isManagedByController(object)) return ''

      const pool = context.draft.model.pools.find(({ name }) => name === problem.object.name)
      if (!pool) return ''

      const usedByOtherHosts = [...context.taken, ...(context.answered ?? [])]
      const remainingRanges = excludeInfrastructureAddresses(pool, usedByOtherHosts)
      return remainingRanges.length === 0 ? '' : formatPatchCommand(problem, { addresses: remainingRanges })
    }
    case 'unknownPool':
    case 'unknownPeer':
    case 'unknownLabel':
    case 'advertisesNoPool': {
      const object = findObject(problem, context)
      const patch = object && buildTypoPatch(object, context.objects)
      return patch ? formatPatchCommand(problem, patch.spec) : ''
    }
    case 'ineffectiveExclusion': {
      const object = findObject(problem, context)
      return object ? formatPatchCommand(problem, { nodeSelectors: mergeExclusions(getNodeSelectors(object)) }) : ''
    }
    default:
      return ''
  }
}

function findObject({ object: { kind, name } }: Problem, context: LintContext): KubeObject | undefined {
  return listMetallbObjects(context, kind).find(({ metadata }) => metadata.name === name)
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
 * Merges the expressions of exclusion-only selectors into every other selector. Selectors in a list are ORed, so an
 * exclusion works only if each of them contains it.
 */
function mergeExclusions(selectors: readonly LabelSelector[]): readonly LabelSelector[] {
  const excluding = selectors.filter(isExclusionOnly)
  const others = selectors.filter((selector) => !isExclusionOnly(selector))
  const conditions = excluding.flatMap(({ matchExpressions = [] }) => matchExpressions)

  const selectAllNodes: LabelSelector = {}
  const targets = others.length === 0 ? [selectAllNodes] : others
  return targets.map((selector) => {
    return { ...selector, matchExpressions: [...(selector.matchExpressions ?? []), ...conditions] }
  })
}

function isExclusionOnly({ matchLabels = {}, matchExpressions = [] }: LabelSelector): boolean {
  const hasOnlyExpressions = Object.keys(matchLabels).length === 0 && matchExpressions.length > 0
  return hasOnlyExpressions && matchExpressions.every(({ operator }) => ['NotIn', 'DoesNotExist'].includes(operator))
}
