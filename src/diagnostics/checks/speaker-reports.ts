// SPDX-License-Identifier: Apache-2.0
/** Builds checks from the findings that speakers report in their ConfigurationStates. */

import { findCondition } from '../../lib/kube-object.ts'
import { formatPluralizedCount } from '../../lib/plural.ts'
import { getNestedString } from '../../lib/unstructured.ts'
import type { Finding } from '../finding.ts'
import { L2_PROBES_SKIPPED_CODE } from '../l2-probe-report.ts'
import { CONDITION_TYPE_PREFIX, type SpeakerFindingCode } from '../speaker-finding-codes.ts'
import { MAX_OBJECT_NAMES_PER_FINDING, parseSpeakerFinding } from '../speaker-findings.ts'
import { findNodesWithDeadSpeaker, getSpeakerNodeName } from '../speaker-liveness.ts'
import { type CheckOutcome, type ClusterSnapshot, type DoctorCheck, reportUnreadable } from './check.ts'

export type SpeakerCheckOptions = Pick<DoctorCheck, 'group' | 'subject'> &
  Readonly<{
    codes: readonly SpeakerFindingCode[]
    /** Returns why the check does not apply, or null if it does. A reported finding is shown in either case. */
    explainUnused?(snapshot: ClusterSnapshot): string | null
    /** Lists what the speakers cannot verify. */
    listNotChecked?(snapshot: ClusterSnapshot): readonly string[]
  }>

/** Creates a check that collects the findings with the given codes from the ConfigurationStates of all live speakers. */
export function createSpeakerCheck(options: SpeakerCheckOptions): DoctorCheck {
  const { group, subject, codes, explainUnused, listNotChecked } = options
  const run = (snapshot: ClusterSnapshot): CheckOutcome => {
    const states = listLiveSpeakerStates(snapshot)
    const dead = findNodesWithDeadSpeaker(snapshot.overview.nodes)
    const reports = states.map((state) => readFindings(state, codes, dead)).filter(({ length }) => length > 0)
    const notApplicable = reports.length === 0 && explainUnused?.(snapshot)
    if (notApplicable) return { notApplicable }
    if (states.length === 0) return reportNoSpeakerStates(snapshot)
    const speakers = formatPluralizedCount(states.length, 'speaker')
    return {
      findings: reports.flat(),
      summary:
        reports.length === 0
          ? `no problem reported by ${speakers}`
          : `problem reported by ${reports.length} of ${speakers}`,
      notChecked: listNotChecked?.(snapshot) ?? [],
    }
  }
  return { group, subject, run }
}

/** Returns the ConfigurationStates of the speakers that are not known to be down. */
export function listLiveSpeakerStates({ states, overview }: ClusterSnapshot): readonly unknown[] {
  const dead = findNodesWithDeadSpeaker(overview.nodes)
  return (states ?? []).filter(
    (state) =>
      getNestedString(state, 'metadata', 'name').startsWith('speaker-') && !dead.has(getSpeakerNodeName(state)),
  )
}

/** Returns the outcome of a check that depends on the reports of speakers, if there are none. */
export function reportNoSpeakerStates({ states, overview, lintContext: { draft } }: ClusterSnapshot): CheckOutcome {
  if (!states) return reportUnreadable(overview, 'ConfigurationState')
  return draft.l2.length + draft.bgp.length === 0
    ? { notApplicable: 'no advertisement is in use' }
    : { unknown: 'no running speaker has reported its state' }
}

/** Returns a "not checked" entry if some speakers send no ARP/NDP probes, and so cannot find anything. */
export function listSkippedProbes(snapshot: ClusterSnapshot): readonly string[] {
  const { length } = listLiveSpeakerStates(snapshot).filter(
    (state) => findCondition(state, `${CONDITION_TYPE_PREFIX}${L2_PROBES_SKIPPED_CODE}`)['status'] === 'True',
  )
  const speakers = formatPluralizedCount(length, 'speaker sends', 'speakers send')
  return length === 0 ? [] : [`ARP/NDP replies and proxy ARP: ${speakers} no probes`]
}

function readFindings(
  state: unknown,
  codes: readonly SpeakerFindingCode[],
  dead: ReadonlySet<string>,
): readonly Finding[] {
  return codes.flatMap((code) => {
    const finding = parseSpeakerFinding(state, code)
    const unreachableNodes =
      finding?.cause === 'NoResponse' || finding?.cause === 'KeyMismatch' ? (finding.peerNodes ?? []) : []
    const isComplete = unreachableNodes.length > 0 && unreachableNodes.length < MAX_OBJECT_NAMES_PER_FINDING
    // Unreachable speakers that are all known to be down are a symptom, not a separate cause.
    if (!finding || (isComplete && unreachableNodes.every((item) => dead.has(item)))) return []
    return { concerns: [`Node ${getSpeakerNodeName(state)}`], ...finding }
  })
}
