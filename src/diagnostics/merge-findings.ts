// SPDX-License-Identifier: Apache-2.0
/** Merges findings so that each cause is reported once. It compares typed fields, and never looks into a message. */

import { describeCode } from '../findings/catalogue.ts'
import {
  type CauseReference,
  compareFindings,
  type Finding,
  getAffectedObjectNames,
  needsAttention,
} from '../findings/finding.ts'
import { formatPluralizedCount } from '../lib/plural.ts'
import { endSentence } from '../lib/sentences.ts'
import { formatList } from '../model/message-format.ts'

/** One cause. `members` are the findings that report the cause, and `symptoms` are the findings that it explains. */
export type MergedFinding = Readonly<{ finding: Finding; members: readonly Finding[]; symptoms: readonly Finding[] }>

type Group = Readonly<{ members: [Finding, ...Finding[]]; symptoms: Finding[] }>

/**
 * Groups findings by cause, in the order of their first report. It works in three steps:
 * 1. A finding is a root if none of the findings in its `causedBy` exists. It is a symptom if one of them is a root.
 * 2. All findings but the symptoms are grouped by `formatGroupKey`.
 * 3. Each symptom is attached to the groups of its causes.
 */
export function mergeFindings(findings: readonly Finding[]): readonly MergedFinding[] {
  // A symptom is attributed only to findings that are not symptoms themselves, so a cycle cannot hide its findings.
  const findAny = createCauseFinder(findings)
  const roots = new Set(findings.filter(({ causedBy }) => findAny(causedBy).length === 0))
  const findRoots = createCauseFinder([...roots])

  // An acknowledged warning does not absorb the errors that it causes. The user has accepted the warning but not an
  // outage, so each such error keeps its own message.
  const findUnacknowledged = createCauseFinder([...roots].filter(({ acknowledgedBy }) => acknowledgedBy === undefined))
  const isExplained = ({ severity, causedBy }: Finding) => {
    const causes = severity === 'error' ? findUnacknowledged(causedBy) : findRoots(causedBy)
    return causes.length > 0
  }
  const symptoms = new Set(findings.filter((finding) => !roots.has(finding) && isExplained(finding)))

  const groups = new Map<string, Group>()
  const groupOf = new Map<Finding, Group>()
  for (const finding of findings) {
    if (symptoms.has(finding)) continue

    const key = formatGroupKey(finding)
    let group = groups.get(key)
    if (group) {
      group.members.push(finding)
    } else {
      group = { members: [finding], symptoms: [] }
      groups.set(key, group)
    }
    groupOf.set(finding, group)
  }

  // Thousands of symptoms may share one `causedBy` list, so the groups are looked up once for each list.
  for (const [causedBy, alike] of Map.groupBy(symptoms, (symptom) => symptom.causedBy)) {
    const causeGroups = new Set(findRoots(causedBy).map((cause) => groupOf.get(cause)))
    for (const group of causeGroups) {
      for (const symptom of alike) group?.symptoms.push(symptom)
    }
  }

  return Array.from(groups.values(), (group) => ({ ...group, finding: combine(group) }))
}

/** Findings with the same key report the same cause. */
function formatGroupKey({ code, fix, acknowledgedBy, mergeKey, sharedMessage, message }: Finding): string {
  return JSON.stringify([code, fix, acknowledgedBy !== undefined, mergeKey ?? sharedMessage ?? message])
}

/**
 * Returns a function that resolves a `causedBy` list to those of `findings` that it refers to. The function caches its
 * result for each list, because thousands of Services may share one list.
 */
function createCauseFinder(findings: readonly Finding[]): (causes?: readonly CauseReference[]) => readonly Finding[] {
  // Each finding is indexed once for each of its objects, and once for the references that name no object.
  const anyObject = ''
  const entries = findings.flatMap((finding) =>
    [anyObject, ...(finding.concerns ?? [])].map((object) => ({ key: `${finding.code} ${object}`, finding })),
  )
  const index = Map.groupBy(entries, ({ key }) => key)
  const cache = new Map<readonly CauseReference[], readonly Finding[]>()

  const lookUp = ({ code, objects = [] }: CauseReference) => {
    const [firstObject = anyObject, ...otherObjects] = objects
    const candidates = (index.get(`${code} ${firstObject}`) ?? []).map(({ finding }) => finding)
    return candidates.filter(({ concerns = [] }) => otherObjects.every((object) => concerns.includes(object)))
  }

  return (causes) => {
    if (!causes) return []
    return cache.getOrInsertComputed(causes, () => causes.flatMap(lookUp))
  }
}

/**
 * Combines a group into one finding. That finding lists all affected objects, and has the worst severity among the
 * group's members and symptoms.
 */
function combine({ members, symptoms }: Group): Finding {
  const all = [...members, ...symptoms]
  const worst = all.reduce((a, b) => (compareFindings(b, a) < 0 ? b : a))
  const isAcknowledged = worst.severity === 'warning' && !needsAttention(worst)
  const acknowledgers = removeDuplicates(all.flatMap(({ acknowledgedBy }) => acknowledgedBy ?? []))

  // The first member supplies the remaining fields, except those that only serve the merging or are computed here.
  const {
    causedBy: _causes,
    sharedMessage: _shared,
    mergeKey: _key,
    sinceMs: _since,
    acknowledgedBy: _by,
    ...first
  } = members[0]

  return {
    ...first,
    message: describeMembers(members),
    severity: worst.severity,
    concerns: removeDuplicates(all.flatMap(({ concerns }) => concerns ?? [])),
    ...(first.pools && { pools: removeDuplicates(members.flatMap(({ pools }) => pools ?? [])) }),
    ...(first.peerNodes && { peerNodes: removeDuplicates(members.flatMap(({ peerNodes }) => peerNodes ?? [])) }),
    ...(isAcknowledged && { acknowledgedBy: formatList(acknowledgers) }),
  }
}

function removeDuplicates<T>(items: readonly T[]): readonly T[] {
  return [...new Set(items)]
}

/**
 * Returns the message for a group of findings. If their messages differ, the first finding's `sharedMessage` is used.
 * If it has none, the most frequent messages are listed with their nodes, and the remaining findings are counted.
 */
function describeMembers(members: Group['members']): string {
  const [{ code, message, sharedMessage }] = members
  const variants = [...Map.groupBy(members, (member) => member.message)]
  if (variants.length === 1) return message
  if (sharedMessage !== undefined) return sharedMessage

  const mostFrequentFirst = variants.toSorted(([, a], [, b]) => b.length - a.length)
  const shown = mostFrequentFirst.slice(0, describeCode(code).maxMessages ?? 1)
  const texts = shown.map(([text, reporters]) => {
    const nodes = [...new Set(reporters.flatMap((finding) => getAffectedObjectNames(finding, 'Node')))]
    return nodes.length === 0 ? endSentence(text) : `${endSentence(text)} This applies to ${formatList(nodes)}.`
  })

  const others = members.length - shown.flatMap(([, reporters]) => reporters).length
  if (others > 0) texts.push(`${formatPluralizedCount(others, 'more report is', 'more reports are')} similar.`)
  return texts.join(' ')
}

/**
 * Returns the object with the code of its root cause, so that one fault is shown with one code. `findings` are the
 * merged findings that concern the object. If none of them has the object's code, the first error among them supplies
 * the new code, and the old code moves to `symptom`.
 */
export function adoptRootCause<T extends Readonly<{ code: string | null }>>(
  object: T,
  findings: readonly Finding[],
): T {
  const { code } = object
  const cause = findings.find(({ severity }) => severity === 'error')
  const isReplaced = cause && code !== null && findings.every((finding) => finding.code !== code)
  return isReplaced ? { ...object, code: cause.code, symptom: code } : object
}
