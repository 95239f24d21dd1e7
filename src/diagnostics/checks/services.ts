// SPDX-License-Identifier: Apache-2.0
/** Checks that Services have their addresses, are announced, and are the only users of those addresses. */

import { OTHER_LOAD_BALANCER_REASON } from '../../findings/catalogue.ts'
import { describeServiceLb } from '../../findings/competing-load-balancers.ts'
import { createFinding, type Finding, getAffectedObjectNames } from '../../findings/finding.ts'
import { hasOutdatedCrd } from '../../findings/speaker-findings.ts'
import { formatPluralizedCount, pluralize } from '../../lib/plural.ts'
import { formatList, formatNamedList } from '../../model/message-format.ts'
import { findClosedTargetPorts } from '../backend-checks.ts'
import { buildTransitionNote } from '../rollout.ts'
import { buildServiceFinding } from '../status-findings.ts'
import { findUnreadableReason, formatL2ProbeSummary, type ServiceStatusRow } from '../status-response.ts'
import {
  type CheckOutcome,
  type ClusterSnapshot,
  type DoctorCheck,
  defineCheck,
  reportUnreadable,
  summarizeFindings,
} from './check.ts'
import { findLeftovers } from './leftovers.ts'
import {
  areAllSpeakersRestarting,
  createSpeakerCheck,
  listLiveSpeakerStates,
  listSkippedProbes,
} from './speaker-reports.ts'

/**
 * Time that the controller gets to allocate an address to a new Service: the default lease duration, and slow writes.
 */
const ALLOCATION_GRACE_MS = 30_000

const NO_LEADER_MESSAGE =
  'No address can be assigned while no controller is the leader. Read the events and the logs of the controller Pods.'

const NO_SERVICES = { notApplicable: 'this load balancer handles no Service' }

export const SERVICE_CHECKS: readonly DoctorCheck[] = [
  {
    group: 'services',
    subject: 'Other load balancers',
    inputs: ['Node', 'ConfigurationState'],
    run: checkOtherLoadBalancers,
  },
  { group: 'services', subject: 'Address allocation', run: checkAllocation },
  {
    group: 'services',
    subject: 'Service annotations and source ranges',
    run: ({ ineffectiveSettings }) => summarizeServices(ineffectiveSettings),
  },
  {
    group: 'services',
    subject: 'Overlaps with node and gateway addresses',
    inputs: ['Node', 'ConfigurationState'],
    run: (snapshot) => summarizeServices(findServices(snapshot, ({ state }) => state === 'AddressInUse')),
  },
  {
    group: 'services',
    subject: 'Pool addresses used without allocation',
    inputs: ['AddressReservation'],
    run: ({ addressConflicts }) => summarizeServices(addressConflicts.filter(({ code }) => code !== 'otherClass')),
  },
  {
    group: 'services',
    subject: 'Load balancer classes',
    run: ({ addressConflicts, overview }) => {
      const unknown = overview.unreadable?.LoadBalancerClasses
      return unknown ? { unknown } : summarizeServices(addressConflicts.filter(({ code }) => code === 'otherClass'))
    },
  },
  {
    group: 'services',
    subject: 'Announcements',
    inputs: ['ServiceL2Status', 'ServiceBGPStatus'],
    run: (snapshot) => addExternalPools(checkAnnouncements(snapshot), snapshot),
  },
  defineCheck({ group: 'services', subject: 'Target ports', inputs: ['ControllerReport'], run: checkTargetPorts }),
  { group: 'services', subject: 'ARP/NDP replies', inputs: ['Node', 'ConfigurationState'], run: checkProbeReplies },
  { group: 'services', subject: 'Address conflicts with other hosts', run: checkConflicts },
  createSpeakerCheck({ group: 'services', subject: 'Service health checks', codes: ['healthCheckNeverPassed'] }),
]

function findServices(
  { overview }: ClusterSnapshot,
  predicate: (row: ServiceStatusRow) => boolean,
): readonly Finding[] {
  return overview.services.filter(predicate).map(buildServiceFinding)
}

function summarizeServices(findings: readonly Finding[]): CheckOutcome {
  const { size } = new Set(findings.flatMap((finding) => getAffectedObjectNames(finding, 'Service')))
  return summarizeFindings(findings, {
    passed: 'no problem found',
    failed: `${formatPluralizedCount(size, 'Service')} affected`,
  })
}

function checkOtherLoadBalancers(snapshot: ClusterSnapshot): CheckOutcome {
  const overwritten = findServices(snapshot, ({ code }) => code === OTHER_LOAD_BALANCER_REASON)
  const leftovers = findLeftovers(snapshot)
  const { serviceLbServers: servers = [], overview } = snapshot
  const [server] = servers
  if (!server) return summarizeServices([...overwritten, ...leftovers])

  // Before a migration, ServiceLB has no address of ours to take away.
  const servesAny = overwritten.length > 0 || overview.services.some(({ pool }) => pool !== null)
  const nodes = servers.map(({ node }) => node)
  const remediation = describeServiceLb(server.distribution, nodes)
  const serviceLb: Finding = {
    ...remediation,
    code: OTHER_LOAD_BALANCER_REASON,
    severity: servesAny ? 'error' : 'warning',
    sharedMessage: remediation.message,
    concerns: nodes.map((node) => `Node ${node}` as const),
  }

  // The finalizer is no leftover while ServiceLB runs, and removing it would look like the cure.
  const otherLeftovers = leftovers.filter(({ code }) => code !== 'leftoverFinalizer')
  return { findings: [serviceLb, ...overwritten, ...otherLeftovers], summary: 'ServiceLB is enabled' }
}

function isUnsatisfied({ state }: ServiceStatusRow): boolean {
  return state === 'Pending' || state === 'RequestRejected'
}

function checkAllocation(snapshot: ClusterSnapshot): CheckOutcome {
  const { services } = snapshot.overview
  if (services.length === 0) return NO_SERVICES

  const satisfied = services.length - services.filter(isUnsatisfied).length
  // A Service without an error code has not been rejected. The controller has just not reached it yet.
  const isNew = ({ code, since }: ServiceStatusRow) =>
    code === null && snapshot.nowMs - Date.parse(since ?? '') < ALLOCATION_GRACE_MS
  const waiting = services.filter((row) => isUnsatisfied(row) && row.code !== OTHER_LOAD_BALANCER_REASON)
  const lacksLeader = snapshot.overview.unreadable?.Leader !== undefined

  const findings = waiting.map((row) => {
    if (row.code === null && lacksLeader) return buildServiceFinding({ ...row, message: NO_LEADER_MESSAGE })
    if (isNew(row)) return buildTransitionNote('A new Service has no address yet.', [`Service ${row.service}`])
    return buildServiceFinding(row)
  })

  const summary = `${satisfied} of ${formatPluralizedCount(services.length, 'Service')} allocated as requested`
  return { findings, summary }
}

function checkAnnouncements(snapshot: ClusterSnapshot): CheckOutcome {
  const { services: all } = snapshot.overview
  const rows = all.filter(({ addresses, state }) => addresses.length > 0 && state !== 'AdvertisedExternally')
  if (rows.length === 0) return { notApplicable: 'no Service has an address that a speaker should announce' }

  const findings = [...findServices(snapshot, ({ state }) => state === 'NotAnnounced'), ...findUnconfirmed(snapshot)]
  const unconfirmed = rows.filter(({ state }) => state === 'Assigned').length
  if (findings.length === 0 && unconfirmed === rows.length) return explainMissingAnnouncements(rows, snapshot)

  const idle = rows.filter(({ state }) => state === 'ScaledToZero')
  const notes = idle.map((row): Finding => ({ ...buildServiceFinding(row), severity: 'note' }))

  const announced = rows.filter(({ state, announcers }) => state !== 'NotAnnounced' && (announcers?.length ?? 0) > 0)
  const verified = `${announced.length} of ${formatPluralizedCount(rows.length, 'Service')} announced`
  const suffix = unconfirmed === 0 ? '' : `, ${unconfirmed} not confirmed yet`
  return { findings: [...findings, ...notes], summary: verified + suffix, verified }
}

/** Returns the outcome of the check of announcements if no speaker has confirmed any Service in `rows`. */
function explainMissingAnnouncements(rows: readonly ServiceStatusRow[], snapshot: ClusterSnapshot): CheckOutcome {
  if (rows.some(({ announcers }) => announcers === null)) {
    const unreadable = findUnreadableReason(snapshot.overview, 'ServiceL2Status', 'ServiceBGPStatus')
    return { unknown: unreadable ?? 'the announcing nodes could not be read' }
  }

  const reason = 'no running speaker reports an announcement'
  const hasSpeakers = listLiveSpeakerStates(snapshot).length > 0 || areAllSpeakersRestarting(snapshot)
  if (!hasSpeakers) return { unknown: reason }

  // The status objects are missing for a moment in each failover. If that lasts, a speaker reports the reason.
  return { notApplicable: reason, notChecked: ['No running speaker reports an announcement.'] }
}

function addExternalPools(outcome: CheckOutcome, { overview: { services } }: ClusterSnapshot): CheckOutcome {
  const external = services.filter(({ state }) => state === 'AdvertisedExternally')
  const pools = new Set(external.flatMap(({ pool }) => pool ?? []))
  if (pools.size === 0) return outcome

  const line = `${formatNamedList('Pool', [...pools])} ${pluralize(pools.size, 'is', 'are')} expected to be advertised by another program. Check that this program advertises the addresses of the ${pluralize(pools.size, 'pool')}.`
  return { ...outcome, notChecked: [...(outcome.notChecked ?? []), line] }
}

/** Reports the Services that have lacked a status object for longer than a failover or a write backlog explains. */
function findUnconfirmed({ overview: { services, nodes }, unconfirmedServices }: ClusterSnapshot): readonly Finding[] {
  // Status objects may be missing during a rollout, because each new speaker Pod has to write them again. In a
  // migration from MetalLB, the old speakers may write none at all.
  if (nodes.some(({ maintenance }) => maintenance === 'restarting')) return []

  const overdue = new Set(unconfirmedServices)
  const unconfirmed = services.filter(({ service, state, announcers }) => {
    const awaitsSpeaker = state === 'Assigned' || state === 'ScaledToZero'
    return awaitsSpeaker && announcers?.length === 0 && overdue.has(service)
  })

  return unconfirmed.map(({ service }) =>
    createFinding('announcementUnconfirmed', describeUnconfirmed(`Service ${service}`), {
      concerns: [`Service ${service}`],
      sharedMessage: describeUnconfirmed('these Services'),
    }),
  )
}

function describeUnconfirmed(subject: string): string {
  return `No speaker has reported whether it announces ${subject}. Check in the speakers' logs that each speaker can reach the API server.`
}

function checkTargetPorts({ backends }: ClusterSnapshot<'ControllerReport'>): CheckOutcome {
  const probes = [...backends.values()].flatMap(({ ports }) => ports)
  const findings = [...backends].flatMap(([service, pods]) => findClosedTargetPorts(service, pods))
  if (findings.length > 0) return summarizeServices(findings)
  if (probes.length === 0) return { notApplicable: 'no Pod was probed' }

  // Only an open port is conclusive, because a NetworkPolicy may drop or reject the controller's probe.
  const open = probes.filter(({ result }) => result === 'open').length
  if (open > 0) return { findings, summary: `${open} of ${probes.length} probed accept connections` }

  const reason = "no Pod accepted the controller's test connection (a NetworkPolicy may block the controller)"
  return { notApplicable: reason, notChecked: ['Target ports are not verified: the controller cannot reach the Pods.'] }
}

function checkProbeReplies(snapshot: ClusterSnapshot): CheckOutcome {
  const findings = findServices(snapshot, ({ state }) => state === 'Conflict')
  const notChecked = [...listSkippedProbes(snapshot)]
  if (findings.length > 0) return { ...summarizeServices(findings), notChecked }

  // An outdated CRD prunes the status fields that hold the probe results.
  if (listLiveSpeakerStates(snapshot).some(hasOutdatedCrd)) return { unknown: 'the ConfigurationState CRD is outdated' }

  const { l2Probe } = snapshot.overview
  if (!l2Probe) return { notApplicable: 'no address is announced on Layer 2', notChecked }

  const summary = formatL2ProbeSummary(l2Probe)
  for (const [check, rows] of Map.groupBy(snapshot.overview.services, (row) => row.check)) {
    const names = formatList(rows.map(({ service }) => service))
    if (check === 'pending') notChecked.push(`The ARP/NDP check of ${names} is still pending.`)
    if (check === 'unverified') notChecked.push(`No other speaker has checked the ARP/NDP replies for ${names}.`)
  }

  if (l2Probe.ok === 0) return { notApplicable: 'no other node has reported a reply', notChecked }
  return {
    findings,
    summary,
    notChecked,
    verified: `ARP/NDP replies for ${formatPluralizedCount(l2Probe.ok, 'address')}`,
  }
}

/**
 * Reports address conflicts, from the speakers' ARP/NDP probes and from Events. If a Service already has a finding from
 * a probe, its Events are skipped, because they would repeat the finding.
 */
function checkConflicts({ overview }: ClusterSnapshot): CheckOutcome {
  const { conflicts, services } = overview
  if (!conflicts) return reportUnreadable(overview, 'Event')

  const code = 'addressConflict'
  const probedRows = services.filter((row) => row.code === code)
  const fromProbes = new Map(probedRows.map((row) => [row.service, buildServiceFinding(row)]))
  const fromEvents = conflicts.filter(({ service }) => !fromProbes.has(service))
  return summarizeServices([
    ...fromProbes.values(),
    ...fromEvents.map(({ service, message }) => createFinding(code, message, { concerns: [`Service ${service}`] })),
  ])
}
