// SPDX-License-Identifier: Apache-2.0
/** Builds checks from the findings that speakers report in their ConfigurationStates. */

import { CONDITION_TYPE_PREFIX, describeCode, type FixedSeverityCode } from '../../findings/catalogue.ts'
import type { Finding } from '../../findings/finding.ts'
import {
  L2_PROBES_SKIPPED_CODE,
  MAX_OBJECT_NAMES_PER_FINDING,
  parseSpeakerFinding,
} from '../../findings/speaker-findings.ts'
import { formatPluralizedCount } from '../../lib/plural.ts'
import { type ConfigurationState, isConditionTrue } from '../../model/configuration-state.ts'
import { isSpeakerAbsent } from '../node-speaker-state.ts'
import { findNodesWithDeadSpeaker, findUnresponsiveSpeakers } from '../speaker-liveness.ts'
import { type CheckOutcome, type ClusterSnapshot, type DoctorCheck, reportUnreadable } from './check.ts'

export type SpeakerCheckOptions = Pick<DoctorCheck, 'group' | 'subject'> &
  Readonly<{
    codes: readonly FixedSeverityCode[]
    /** Returns why the check does not apply, or null if it does. A reported finding is shown in either case. */
    explainUnused?(snapshot: ClusterSnapshot): string | null
    /** Lists what the speakers cannot verify. */
    listNotChecked?(snapshot: ClusterSnapshot): readonly string[]
  }>

/**
 * Creates a check that collects the findings with the given codes from the ConfigurationStates of all live speakers.
 */
export function createSpeakerCheck(options: SpeakerCheckOptions): DoctorCheck {
  const { group, subject, codes, explainUnused, listNotChecked } = options
  const run = (snapshot: ClusterSnapshot): CheckOutcome => {
    const states = listLiveSpeakerStates(snapshot)
    const nodes = classifyNodes(snapshot)
    const reports = states.map((state) => readFindings(state, codes, nodes)).filter(({ length }) => length > 0)

    const notApplicable = reports.length === 0 && explainUnused?.(snapshot)
    if (notApplicable) return { notApplicable }
    if (states.length === 0) return reportNoSpeakerStates(snapshot)

    const speakers = formatPluralizedCount(states.length, 'speaker')
    const summary =
      reports.length === 0
        ? `no problem reported by ${speakers}`
        : `problem reported by ${reports.length} of ${speakers}`
    return { findings: reports.flat(), summary, notChecked: listNotChecked?.(snapshot) ?? [] }
  }

  return { group, subject, run }
}

/** Returns the ConfigurationStates of the speakers that are not known to be down. */
export function listLiveSpeakerStates({ states, overview }: ClusterSnapshot): readonly ConfigurationState[] {
  const dead = findNodesWithDeadSpeaker(overview.nodes)
  return (states ?? []).filter((state) => state.node !== '' && !dead.has(state.node))
}

/** Returns the outcome of a check that depends on the reports of speakers, if there are none. */
export function reportNoSpeakerStates(snapshot: ClusterSnapshot): CheckOutcome {
  const { states, overview, lintContext } = snapshot
  if (!states) return reportUnreadable(overview, 'ConfigurationState')

  const { l2, bgp } = lintContext.draft
  if (l2.length + bgp.length === 0) return { notApplicable: 'no advertisement is in use' }
  if (!areAllSpeakersRestarting(snapshot)) return { unknown: 'no running speaker has reported its state' }

  const reason = 'all speakers have just been replaced, and none has reported its state yet'
  return {
    notApplicable: reason,
    notChecked: ['The speakers have just restarted, and have not checked their nodes yet.'],
  }
}

/**
 * Returns whether each running speaker has just been replaced. Kubernetes deletes the status objects of the old Pods,
 * possibly on all nodes at once. All status objects can therefore be missing for a moment.
 */
export function areAllSpeakersRestarting({ overview: { nodes } }: ClusterSnapshot): boolean {
  const dead = findNodesWithDeadSpeaker(nodes)
  const settled = nodes.filter(({ maintenance }) => maintenance !== 'restarting')
  const isAnyRestarting = settled.length < nodes.length
  return isAnyRestarting && settled.every((node) => dead.has(node.name) || isSpeakerAbsent(node))
}

/** Returns a "not checked" entry if some speakers send no ARP/NDP probes, and so cannot find anything. */
export function listSkippedProbes(snapshot: ClusterSnapshot): readonly string[] {
  const skipping = listLiveSpeakerStates(snapshot).filter((state) =>
    isConditionTrue(state, `${CONDITION_TYPE_PREFIX}${L2_PROBES_SKIPPED_CODE}`),
  )
  if (skipping.length === 0) return []

  const speakers = formatPluralizedCount(skipping.length, 'speaker sends', 'speakers send')
  return [`ARP/NDP replies and proxy ARP are not fully checked: ${speakers} no probes.`]
}

type NodeClasses = Readonly<Record<'dead' | 'unresponsive' | 'restarting' | 'drained', ReadonlySet<string>>>

function classifyNodes({ overview: { nodes }, states }: ClusterSnapshot): NodeClasses {
  return {
    dead: findNodesWithDeadSpeaker(nodes),
    unresponsive: findUnresponsiveSpeakers(nodes, states ?? []),
    restarting: new Set(nodes.flatMap(({ name, maintenance }) => (maintenance === 'restarting' ? name : []))),
    drained: new Set(nodes.flatMap(({ name, drained }) => (drained === null ? [] : name))),
  }
}

/** Reads one speaker's findings. A finding that is expected during the current planned work becomes a note. */
function readFindings(
  state: ConfigurationState,
  codes: readonly FixedSeverityCode[],
  nodes: NodeClasses,
): readonly Finding[] {
  const { node } = state
  const concerns = [`Node ${node}`] as const
  const isWorkInProgress = {
    anyRestart: nodes.restarting.size > 0,
    anyDrain: nodes.drained.size > 0,
    ownRestartOrDrain: nodes.restarting.has(node) || nodes.drained.has(node),
  }

  return codes.flatMap((code) => {
    const finding = parseSpeakerFinding(state, code)
    if (!finding || isAboutAbsentSpeakers(finding, nodes)) return []

    const isExpected = describeCode(code).expectedDuring?.some((work) => isWorkInProgress[work])
    return { concerns, ...finding, ...(isExpected && { severity: 'note' }) }
  })
}

/**
 * Reports whether all speakers that a finding names are down or restarting. No firewall is then to blame.
 *
 * Except in a BFD finding, a restarting speaker counts only if it is also unresponsive. If a restarting speaker itself
 * reports unreachable speakers, it is running and its network is partitioned.
 */
function isAboutAbsentSpeakers({ code, cause, peerNodes = [] }: Finding, nodes: NodeClasses): boolean {
  const mayBeTruncated = peerNodes.length >= MAX_OBJECT_NAMES_PER_FINDING
  if (cause === 'UDPBlocked' || peerNodes.length === 0 || mayBeTruncated) return false

  const isRestarting = (peer: string) =>
    nodes.restarting.has(peer) && (code === 'speakerBfdDown' || nodes.unresponsive.has(peer))
  return peerNodes.every((peer) => nodes.dead.has(peer) || isRestarting(peer))
}
