// SPDX-License-Identifier: Apache-2.0
/** Converts configuration problems to findings, with the kubectl commands that fix them. */
import type { KubeObject } from '../lib/object.ts'
import { type Problem, sentenceOf } from '../lib/problem.ts'
import { EXCLUDE_LABEL } from '../model/node.ts'
import type { L2AdvertisementSpec, LabelSelector } from '../model/resources.generated.ts'
import { quoted } from './edit.ts'
import type { Finding } from './finding.ts'
import { withoutTaken } from './warnings/overlaps.ts'
import { metallbObjects, type Subject } from './warnings/subject.ts'

/** Converts configuration problems to findings with fix commands, omitting problems that need no action. */
export function problemFindings(problems: Iterable<Problem>, subject: Subject): readonly Finding[] {
  return [...problems].flatMap((problem) => {
    const { code, severity, object } = problem
    if (code === 'excludeLabelIgnored') return []
    const concerns = object.kind === '' ? [] : [`${object.kind} ${object.name}`]
    return { code, severity, message: sentenceOf(problem), fix: commandFor(problem, subject), concerns }
  })
}

/** Returns a kubectl command that fixes a configuration problem, or '' if the message explains what to do. */
function commandFor(problem: Problem, subject: Subject): string {
  switch (problem.code) {
    case 'allNodesExcluded':
      return `kubectl label nodes --all ${EXCLUDE_LABEL}-`
    case 'poolOverlapsNode': {
      const pool = subject.draft.model.pools.find(({ name }) => name === problem.object.name)
      const addresses = pool ? withoutTaken(pool, subject.taken) : []
      return addresses.length === 0 ? '' : patch(problem, { addresses })
    }
    case 'exclusionUndone': {
      const { kind, name } = problem.object
      const object = metallbObjects(subject, kind).find(({ metadata }) => metadata.name === name)
      return object ? patch(problem, { nodeSelectors: joined(selectorsOf(object)) }) : ''
    }
    default:
      return ''
  }
}

function patch({ object: { kind, namespace, name } }: Problem, spec: object): string {
  const place = `-n ${namespace} patch ${kind.toLowerCase()} ${name}`
  return `kubectl ${place} --type merge -p ${quoted(JSON.stringify({ spec }))}`
}

function selectorsOf({ spec }: KubeObject): readonly LabelSelector[] {
  const { nodeSelectors = [] } = (spec ?? {}) as Pick<L2AdvertisementSpec, 'nodeSelectors'>
  return nodeSelectors
}

/**
 * Merges the expressions of exclusion-only selectors into every other selector. Selectors in a list are ORed, so an
 * exclusion works only if each of them contains it.
 */
function joined(selectors: readonly LabelSelector[]): readonly LabelSelector[] {
  const excluding = selectors.filter(excludes)
  const others = selectors.filter((selector) => !excludes(selector))
  const conditions = excluding.flatMap(({ matchExpressions = [] }) => matchExpressions)
  return (others.length === 0 ? [{}] : others).map((selector: LabelSelector) => {
    return { ...selector, matchExpressions: [...(selector.matchExpressions ?? []), ...conditions] }
  })
}

function excludes({ matchLabels = {}, matchExpressions = [] }: LabelSelector): boolean {
  const isOnly = Object.keys(matchLabels).length === 0 && matchExpressions.length > 0
  return isOnly && matchExpressions.every(({ operator }) => ['NotIn', 'DoesNotExist'].includes(operator))
}
