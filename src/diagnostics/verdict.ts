// SPDX-License-Identifier: Apache-2.0
/** Summarizes the status of a cluster in the one sentence with which `status` and the web UI begin. */

import {
  type Finding,
  getAffectedObjectNames,
  layOutFinding,
  namesFailingController,
  namesUnresponsiveNode,
  needsAttention,
} from '../findings/finding.ts'
import { formatPluralizedCount } from '../lib/plural.ts'
import { formatList } from '../model/message-format.ts'
import { computeExitStatus } from './exit-status.ts'
import { findNodesWithDeadSpeaker } from './speaker-liveness.ts'
import {
  type DiagnosticInput,
  findUnreadableReason,
  isServiceUnhealthy,
  type ServiceState,
  type ServiceStatusRow,
  type StatusResponse,
} from './status-response.ts'

export type VerdictInput = Pick<StatusResponse, 'findings' | 'unchecked' | 'nodes' | 'services' | 'unreadable'>

/**
 * If one of these inputs is unreadable, a Service may be missing, or a dead speaker's last report may pass for an
 * announcement.
 */
const ANNOUNCEMENT_INPUTS: readonly DiagnosticInput[] = [
  'LoadBalancerClasses',
  'Configuration',
  'ServiceL2Status',
  'ServiceBGPStatus',
  'Node',
  'Pod',
  'ConfigurationState',
  'SpeakerState',
]

const ANNOUNCED = 'announced'
const PARTLY_ANNOUNCED = 'partly announced'
const NOT_ANNOUNCED = 'not announced'
const UNCONFIRMED = 'not confirmed yet'

/** The states in which a Service is meant to have no announcer. */
const INTENDED_STATES = new Map<ServiceState, string>([
  ['ScaledToZero', 'scaled to zero'],
  ['Standby', 'served by other clusters'],
  ['AdvertisedExternally', 'advertised by another program'],
])

const PHRASE_ORDER = [ANNOUNCED, NOT_ANNOUNCED, PARTLY_ANNOUNCED, UNCONFIRMED, ...INTENDED_STATES.values()]

/**
 * Returns a sentence such as `node-3 does not answer; all 5 Services are announced.` It starts with `No problems found`
 * exactly if `computeExitStatus` returns 0. It contains names from the cluster, which are not escaped.
 */
export function formatVerdict(status: VerdictInput): string {
  return `${describeHealth(status)}; ${describeServices(status)}.`
}

function describeHealth(status: VerdictInput): string {
  const { findings, unchecked } = status
  const exitStatus = computeExitStatus(findings, unchecked)
  const isInconclusive = exitStatus === 2
  if (isInconclusive) return 'Some checks could not run'

  const isHealthy = exitStatus === 0
  if (isHealthy) {
    const isChanging = findings.some(({ code }) => code === 'transitionInProgress')
    return isChanging ? 'No problems found, but a change is in progress' : 'No problems found'
  }

  const problems = describeProblems(status)
  return unchecked.length > 0 ? `${problems}, and some checks could not run` : problems
}

/** Names the dead nodes, or a missing leader or its cause, which explain most symptoms. Other problems are counted. */
function describeProblems({ findings, nodes }: VerdictInput): string {
  const problems = findings.filter(needsAttention)

  // A finding also concerns the healthy nodes on which its symptoms were seen.
  const nodeProblems = problems.filter((finding) => namesUnresponsiveNode(finding) || finding.code === 'nodeLost')
  const concerned = new Set(nodeProblems.flatMap((finding) => getAffectedObjectNames(finding, 'Node')))
  const dead = nodes.filter(({ name, ready, unresponsive }) => concerned.has(name) && (unresponsive || !ready))
  if (dead.length > 0) {
    const names = formatList(dead.map(({ name }) => name))
    const verb = dead.length === 1 ? 'does' : 'do'
    // A speaker can still answer while the kubelet of its node is down.
    const symptom = dead.some(({ unresponsive }) => unresponsive) ? 'answer' : 'report to Kubernetes'
    return `${names} ${verb} not ${symptom}${describeOtherProblems(problems.length - nodeProblems.length)}`
  }

  if (problems.some(({ code }) => code === 'noLeader')) {
    const cause = problems.find(namesFailingController)
    const subject = cause ? layOutFinding(cause).heading.replace(/\.$/, '') : 'No controller is the leader'
    return `${subject}${describeOtherProblems(problems.length - 1)}`
  }

  return `Found ${countBySeverity(problems)}`
}

function describeOtherProblems(count: number): string {
  if (count === 0) return ''
  return `, and there ${count === 1 ? 'is' : 'are'} ${formatPluralizedCount(count, 'other problem')}`
}

function countBySeverity(problems: readonly Finding[]): string {
  const counts = ['error', 'warning'].flatMap((severity) => {
    const { length } = problems.filter((problem) => problem.severity === severity)
    return length === 0 ? [] : formatPluralizedCount(length, severity)
  })
  return counts.join(' and ')
}

/**
 * Groups the Services by a phrase such as `announced`, and writes one clause for each group. For example: `3 of 4
 * Services are announced, but 1 of them has a problem, and 1 is scaled to zero`.
 */
function describeServices(status: VerdictInput): string {
  const { services, nodes } = status
  const isServiceListComplete = status.unreadable?.LoadBalancerClasses === undefined
  if (services.length === 0 && isServiceListComplete) {
    return 'there are no Services to announce'
  }
  if (findUnreadableReason(status, ...ANNOUNCEMENT_INPUTS) !== undefined) {
    return 'it is unknown whether the Services are announced'
  }

  const deadNodes = findNodesWithDeadSpeaker(nodes)
  const groups = Map.groupBy(services, (row) => describeService(row, deadNodes))
  const phrases = PHRASE_ORDER.filter((phrase) => groups.has(phrase))
  const clauses = phrases.flatMap((phrase, index) => {
    const count = groups.get(phrase)?.length ?? 0
    const predicate = `${count === 1 ? 'is' : 'are'} ${phrase}`
    if (index === 0) return `${describeShare(count, services.length)} ${predicate}`
    // "4 of 5 Services are announced" already implies that the others are not.
    return phrase === NOT_ANNOUNCED ? [] : `${count} ${predicate}`
  })

  const impairedCount = groups.get(ANNOUNCED)?.filter(isServiceUnhealthy).length ?? 0
  if (impairedCount === 0) return formatList(clauses)

  // PHRASE_ORDER puts the clause about the announced Services first.
  const [announcedClause, ...otherClauses] = clauses
  const subject = services.length === 1 ? 'it' : `${impairedCount} of them`
  const verb = impairedCount === 1 ? 'has' : 'have'
  return [`${announcedClause}, but ${subject} ${verb} a problem`, ...otherClauses].join(', and ')
}

function describeService(row: ServiceStatusRow, deadNodes: ReadonlySet<string>): string {
  const { state, announcers, unannouncedAddress } = row
  const intended = INTENDED_STATES.get(state)
  if (intended !== undefined) return intended

  if (unannouncedAddress !== undefined) return PARTLY_ANNOUNCED
  if (state === 'Pending' || state === 'NotAnnounced') return NOT_ANNOUNCED
  if (announcers?.some(({ node }) => !deadNodes.has(node))) return ANNOUNCED
  return isServiceUnhealthy(row) ? NOT_ANNOUNCED : UNCONFIRMED
}

function describeShare(count: number, total: number): string {
  if (count < total) return `${count} of ${total} Services`
  if (total === 1) return 'the only Service'
  return total === 2 ? 'both Services' : `all ${total} Services`
}
