// SPDX-License-Identifier: Apache-2.0
/** Runs the checks, and makes of their results the one list of findings, in which each cause stands once. */
import { Fault } from '../lib/fault.ts'
import { CHECKS, type Check, type Snapshot } from './checks.ts'
import { concerned, type Finding } from './finding.ts'

/** `findings`: places in the list of findings. `unknown`: why it could not be checked; '' if it was. */
export type CheckResult = Readonly<{ group: string; title: string; unknown: string; findings: readonly number[] }>

/** The document `doctor` (`/api/v1/doctor`). The document `status` has the same findings. */
export type Examination = Readonly<{
  findings: readonly Finding[]
  checks: readonly CheckResult[]
  /** What keeps clients out, but may be intended. */
  remarks?: readonly string[]
}>

/** By the code of a consequence, the code of its cause. Where the cause is found, it names the Services instead. */
const CAUSES: ReadonlyMap<string, string> = new Map([
  ['speakersForbidden', 'speakersForbidden'],
  ['speakerSilent', 'speakerMissing'],
  ['noSession', 'noSession'],
  ['noMatchingAdvertisement', 'unadvertisedPool'],
  ['announceFailed', 'interfaceMissing'],
])
/** A name or an address in a sentence, with the words that say what it is. */
const NAME = /(?:the address |Service )?([\w.:/-]*\w)/g

/** Returns all that is wrong in the snapshot. A check that throws a Fault is marked as unknown. */
export function examine(snapshot: Snapshot, checks: readonly Check[] = CHECKS): Examination {
  const results = checks.map((check) => resultOf(check, snapshot))
  const all = results.flatMap(({ found }) => found)
  const causes = Map.groupBy(
    all.filter((finding) => concerned(finding, 'Service').length === 0),
    ({ code }) => code,
  )
  const addresses = new Map(snapshot.overview.services.map((row) => [row.service, row.addresses]))
  const told = results.flatMap(({ found }, check) => {
    return found
      .flatMap((one) => blamed(one, causes))
      .map((finding) => ({ finding, check, general: generalised(finding, addresses) }))
  })
  const same = [...Map.groupBy(told, ({ finding, general }) => `${finding.code} ${general} ${finding.fix}`).values()]
  return {
    findings: same.flatMap((group) => {
      const [first] = group
      if (!first) return []
      const message = group.every(({ finding }) => finding.message === first.finding.message)
        ? first.finding.message
        : first.general
      const severity = group.some(({ finding }) => finding.severity === 'error') ? 'error' : 'warning'
      return {
        ...first.finding,
        message,
        severity,
        concerns: [...new Set(group.flatMap(({ finding }) => finding.concerns ?? []))],
      }
    }),
    checks: results.map(({ group, title, unknown }, index) => {
      const findings = same.flatMap((some, at) => (some.some(({ check }) => check === index) ? at : []))
      return { group, title, unknown, findings }
    }),
  }
}

function resultOf({ group, title: words, find }: Check, snapshot: Snapshot) {
  const title = typeof words === 'string' ? words : words(snapshot)
  try {
    return { group, title, unknown: '', found: find(snapshot).map((one): Finding => ({ ...one, group })) }
  } catch (thrown) {
    if (!(thrown instanceof Fault)) throw thrown
    return { group, title, unknown: thrown.message, found: [] }
  }
}

/** Causes that are compared with one Service: thousands of both can come at once. */
const MOST_CAUSES = 50

/** The causes that a finding about a Service names, each with this Service; else the finding itself. */
function blamed(finding: Finding, causes: ReadonlyMap<string, readonly Finding[]>): readonly Finding[] {
  const possible = causes.get(CAUSES.get(finding.code) ?? '')
  if (!possible || concerned(finding, 'Service').length === 0) return [finding]
  const words = new Set(Array.from(finding.message.matchAll(NAME), ([, word]) => word))
  const named = possible
    .slice(0, MOST_CAUSES)
    .filter(({ concerns = [] }) => concerns.every((one) => words.has(one.split(' ')[1])))
  if (named.length === 0) return [finding]
  return named.map((cause) => ({ ...cause, severity: finding.severity, concerns: finding.concerns ?? [] }))
}

/** The message without the name and the addresses of its Service, so that Services with one cause have the same. */
function generalised(finding: Finding, addresses: ReadonlyMap<string, readonly string[]>): string {
  const [service] = concerned(finding, 'Service')
  if (service === undefined) return finding.message
  const general = finding.message.replaceAll(NAME, (text, word: string) => {
    return word === service ? 'the Service' : addresses.get(service)?.includes(word) ? 'its address' : text
  })
  return general.replace(/^its address: /, '')
}
