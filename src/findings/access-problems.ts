// SPDX-License-Identifier: Apache-2.0
/**
 * Describes why a daemon cannot use the Kubernetes API as it needs to: a missing CRD, a missing RBAC permission or an
 * informer that is not in sync (docs/dev/design/api-client.md#access-checks). The daemons and the CLI use the same
 * wording.
 */

import * as v from 'valibot'
import { type AnyObject, readServerTimeMs } from '../lib/kube-json.ts'
import { endSentence } from '../lib/sentences.ts'
import { tryParseJson } from '../lib/unstructured.ts'
import type { StatusField } from '../model/configuration-state.ts'
import { boundedList, boundedText, type EntriesOf, Flag, orElse, parseWithFallbacks, RawText } from '../model/schema.ts'
import { ACCESS_PROBLEM_CODES } from './catalogue.ts'
import { createFinding, type Finding } from './finding.ts'

export type AccessProblemCode = (typeof ACCESS_PROBLEM_CODES)[number]

/** One entry of `ConfigurationState.status.accessProblems`. */
export type AccessProblem = Readonly<{
  code: AccessProblemCode
  /** What is missing, for display: the name of a CRD, a kind, a permission, a ServiceAccount or a watched resource. */
  subject: string
  /** The API server's error, if the code does not explain it. */
  detail?: string
  /** Present if the daemon cannot finish its initial sync because of this problem. */
  blocksStartup?: true
}>

/** What messages call each daemon. */
export const DAEMON_TITLES = { controller: 'controller', speaker: 'speaker', fleet: 'fleet controller' } as const

/** The problems of one process. `node` is '' for a controller, and if the problems apply to all speakers. */
export type AccessReport = Readonly<{
  component: keyof typeof DAEMON_TITLES
  node: string
  problems: readonly AccessProblem[]
}>

/** Size limits of `status.accessProblems` in the ConfigurationState CRD. */
const MAX_ACCESS_PROBLEMS = 128
const MAX_ACCESS_TEXT_LENGTH = 300
/**
 * Reason and annotation of the Event in which a daemon reports its problems if it cannot write its ConfigurationState.
 */
export const ACCESS_EVENT_REASON = 'APIAccessFailed'
export const ACCESS_EVENT_ANNOTATION = 'metallb.io/access-problems'
/** Reason that replaces ACCESS_EVENT_REASON in that Event once the problems have ended. */
export const ACCESS_RESTORED_REASON = 'APIAccessRestored'
/** Interval at which a daemon renews that Event. */
export const ACCESS_EVENT_RENEWAL_MS = 60_000
const MAX_EVENT_AGE_MS = 3 * ACCESS_EVENT_RENEWAL_MS
const MAX_LISTED_SUBJECTS = 12

/** The CRDs whose objects users write. A daemon does not start without them. */
const CONFIG_CRD_PATTERN = /^(?:ipaddresspools|(?:l2|bgp)advertisements|bgppeers|bfdprofiles|communities)\./
const REINSTALL = 'repeat your "helm upgrade" or "kubectl apply"'
const KEEP_PODS = 'Do not restart any Pod, because only the running Pods still have the last configuration.'

const Text = boundedText(MAX_ACCESS_TEXT_LENGTH)

const Problem = v.pipe(
  v.object({
    code: v.picklist(ACCESS_PROBLEM_CODES),
    subject: v.pipe(Text, v.nonEmpty()),
    detail: Text,
    blocksStartup: Flag,
  } satisfies EntriesOf<StatusField<'accessProblems'>>),
  v.transform(
    ({ detail, blocksStartup, ...problem }): AccessProblem => ({
      ...problem,
      ...(detail !== '' && { detail }),
      ...(blocksStartup && { blocksStartup }),
    }),
  ),
)
const Problems = boundedList(Problem, MAX_ACCESS_PROBLEMS)

const AccessEvent = v.object({
  lastTimestamp: RawText,
  metadata: orElse(v.object({ annotations: v.object({ [ACCESS_EVENT_ANNOTATION]: v.string() }) }), null),
  source: orElse(v.object({ component: RawText, host: Text }), { component: '', host: '' }),
})

/** Parses an untrusted list of access problems, and bounds it. */
export function parseAccessProblems(entries: unknown): readonly AccessProblem[] {
  return v.parse(Problems, entries)
}

/** Parses the Events with the reason ACCESS_EVENT_REASON. Skips Events that their daemon has stopped renewing. */
export function parseAccessEvents(events: readonly AnyObject[], nowMs: number): readonly AccessReport[] {
  return events.flatMap((event) => {
    const { lastTimestamp, metadata, source } = parseWithFallbacks(AccessEvent, event)
    const ageMs = nowMs - readServerTimeMs(event, 'lastTimestamp', lastTimestamp)
    const isRenewed = ageMs < MAX_EVENT_AGE_MS
    if (!isRenewed) return []

    const daemon = (['speaker', 'fleet'] as const).find((name) => source.component === `metallb-${name}`)
    return {
      component: daemon ?? 'controller',
      node: source.host,
      problems: parseAccessProblems(tryParseJson(metadata?.annotations[ACCESS_EVENT_ANNOTATION] ?? '')),
    } as const
  })
}

/**
 * Builds one error for each cause: one for all missing CRDs, one for the deleted configuration, and for the other codes
 * one per component. `missingCrds` are CRDs that the caller has found to be missing itself.
 */
export function buildAccessFindings(
  reports: readonly AccessReport[],
  missingCrds: readonly string[] = [],
): readonly Finding[] {
  // The caller's own observations take the form of one more report. Its component never appears in the message.
  const callerProblems = missingCrds.map((subject): AccessProblem => ({ code: 'crdMissing', subject }))
  const callerReport: AccessReport = { component: 'controller', node: '', problems: callerProblems }

  const entries = [...reports, callerReport].flatMap(({ problems, ...reporter }) =>
    problems.map((problem): Entry => ({ ...reporter, ...problem })),
  )
  const isConfigCrdMissing = entries.some(
    ({ code, subject }) => code === 'crdMissing' && CONFIG_CRD_PATTERN.test(subject),
  )

  return ACCESS_PROBLEM_CODES.flatMap((code) => {
    // The advice for a missing CRD includes applying its objects again.
    if (isConfigCrdMissing && code === 'configurationDeleted') return []

    const matching = entries.filter((entry) => entry.code === code)
    const isClusterWide = code === 'crdMissing' || code === 'configurationDeleted'
    const groups = Map.groupBy(matching, ({ component }) => (isClusterWide ? 'all' : component))

    return Array.from(groups.values(), (group): Finding => {
      const reportingNodes = group.map(({ node }) => node).filter((node) => node !== '')
      const nodes = new Set(isClusterWide ? [] : reportingNodes)
      const concerns = [...nodes].toSorted().map((node) => `Node ${node}` as const)
      return createFinding(code, describeProblems(code, group), { concerns })
    })
  })
}

/** One problem, together with the process that has reported it. */
type Entry = AccessProblem & Omit<AccessReport, 'problems'>

function describeProblems(code: AccessProblemCode, entries: readonly Entry[]): string {
  const subjects = [...new Set(entries.map(({ subject }) => subject))].toSorted()
  const omitted = subjects.length - MAX_LISTED_SUBJECTS
  const andMore = omitted > 0 ? ` and ${omitted} more` : ''
  const list = `${subjects.slice(0, MAX_LISTED_SUBJECTS).join(', ')}${andMore}`

  const daemon = DAEMON_TITLES[entries[0]?.component ?? 'controller']
  const waiting = describeWaiting(entries)

  switch (code) {
    case 'crdMissing': {
      const missing = subjects.length === 1 ? `The CRD ${list} is missing.` : `The CRDs ${list} are missing.`
      return subjects.some((name) => CONFIG_CRD_PATTERN.test(name))
        ? `${missing}${waiting} ${KEEP_PODS} To restore the CRDs, ${REINSTALL}. Then apply all your configuration objects with one command.`
        : `${missing}${waiting} Do not restart any Pod. To restore the CRDs, ${REINSTALL}.`
    }
    case 'configurationDeleted':
      return `The objects of kind ${list} were deleted together with their CRD or namespace. ${KEEP_PODS} Apply all your configuration objects again with one command.`
    case 'permissionMissing':
      return `The ${daemon} lacks the RBAC permission to ${list}.${waiting} Do not restart any Pod. To restore the roles and their bindings, ${REINSTALL}. If you have set rbac.create=false, add the permission to your own roles instead.`
    case 'serviceAccountMissing':
      return `The ServiceAccount ${list} of the ${daemon} is missing, so the API server rejects the ${daemon}'s token. To restore the ServiceAccount, ${REINSTALL}. Restart the Pods only after that.`
    case 'informerNotSynced':
      return `The ${daemon} cannot list or watch ${list}, so it misses changes. The error is: ${endSentence(entries[0]?.detail ?? 'unknown')}${waiting} The ${daemon} keeps trying, so do not restart it. Check why the API server does not serve the resource.`
  }
}

function describeWaiting(entries: readonly Entry[]): string {
  const blocked = new Set(entries.flatMap(({ blocksStartup, component }) => (blocksStartup ? component : [])))
  if (blocked.size === 0) return ''

  const daemons = [...blocked].toSorted().map((component) => `a ${DAEMON_TITLES[component]}`)
  return ` Until this is fixed, ${daemons.join(' and ')} cannot finish starting.`
}
