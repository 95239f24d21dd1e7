// SPDX-License-Identifier: Apache-2.0
/** Checks that traffic to a Service gets through the node that announces it. */

import { Acknowledgements } from '../../diagnostics/acknowledgements.ts'
import {
  type CheckOutcome,
  type ClusterSnapshot,
  type DoctorCheck,
  defineCheck,
} from '../../diagnostics/checks/check.ts'
import { listLiveSpeakerStates } from '../../diagnostics/checks/speaker-reports.ts'
import {
  type DataPathSummary,
  formatDataPathSummary,
  type ServiceStatusRow,
} from '../../diagnostics/status-response.ts'
import { createFinding, type Finding } from '../../findings/finding.ts'
import { hasOutdatedCrd } from '../../findings/speaker-findings.ts'
import { formatPluralizedCount } from '../../lib/plural.ts'
import { endSentence } from '../../lib/sentences.ts'
import { formatApproximateAge } from '../../lib/time-format.ts'
import { formatList } from '../../model/message-format.ts'
import { PROBE_LIMITS } from './messages.ts'
import { adviseOnPendingDataPaths } from './summary.ts'

declare module '../../diagnostics/checks/check.ts' {
  interface FeatureSnapshot {
    /** The evaluated results of the probes. `errors` says why results that should exist are missing. */
    readonly dataPath?: Readonly<{
      findings: readonly Finding[]
      notChecked: readonly string[]
      errors: readonly string[]
      inconclusive: readonly ServiceStatusRow[]
      /** Names paths that have no result even after `doctor --probe`. Absent without that option. */
      unprobed?: readonly string[]
    }>
  }
}

export const DATA_PATH_CHECKS: readonly DoctorCheck[] = [
  defineCheck({
    group: 'data path',
    subject: 'TCP probes of Services',
    inputs: ['Node', 'ConfigurationState', 'ServiceL2Status', 'ServiceBGPStatus'],
    run: (snapshot) => ({ ...checkDataPath(snapshot), ...reportInconclusive(snapshot) }),
  }),
]

/**
 * A Service that has not been probed yet is listed as not checked. It does not make the outcome unknown, because every
 * new Service, and every Service after the start of a speaker, passes through that state. A speaker whose probes have
 * stalled is in `errors`.
 */
function checkDataPath(snapshot: ClusterSnapshot<'ConfigurationState'>): CheckOutcome {
  const { overview, nowMs, dataPath } = snapshot
  const { findings = [], notChecked: skipped = [], errors = [], unprobed } = dataPath ?? {}
  const { services, dataPath: counts } = overview

  // The counts are absent until a speaker has reported a probe.
  const isAnyServiceAnnounced = services.some(({ state }) => state === 'Announced')
  const hasUnprobedPaths = counts ? counts.pending > 0 : isAnyServiceAnnounced
  const notChecked = hasUnprobedPaths ? [...skipped, describeUnprobedPaths(counts, unprobed)] : [...skipped]
  const limits = counts?.ok ? PROBE_LIMITS : []
  const summary = counts ? formatDataPathSummary(counts) : 'no speaker has reported a probe yet'

  if (findings.length > 0) return { findings, summary, notChecked: [...notChecked, ...errors], limits }
  if (errors.length > 0) return { unknown: errors.map(endSentence).join(' '), notChecked, limits }
  if (!counts && !isAnyServiceAnnounced) return { notApplicable: 'no Service is announced', notChecked }
  // An outdated CRD prunes the status field that holds the probe results.
  if (listLiveSpeakerStates(snapshot).some(hasOutdatedCrd)) return { unknown: 'the ConfigurationState CRD is outdated' }
  // Only successful probes have a time in the counts, so without one nothing has been verified.
  if (!counts?.oldestProbeAt) return { notApplicable: summary, notChecked, limits }

  const age = formatApproximateAge(counts.oldestProbeAt, nowMs)
  const verified = `${formatPluralizedCount(counts.ok, 'data path')} connected`
  return { findings, summary: `${summary} (the oldest result is ${age} old)`, notChecked, limits, verified }
}

/** Reports the Services whose probes are inconclusive, unless their pool acknowledges that. */
function reportInconclusive({
  dataPath,
  lintContext,
  namespace,
}: ClusterSnapshot<'ConfigurationState'>): Pick<CheckOutcome, 'inconclusive'> {
  const pools = new Map(dataPath?.inconclusive.map(({ service, pool }) => [service, pool]))
  const acknowledgements = new Acknowledgements(lintContext.objects, namespace, (key) => pools.get(key) ?? null)
  const message =
    'No probe gets a reply. An eBPF data plane may hide the replies of a Service that works. Connect from a client to find out.'
  const buildWarning = (services: readonly string[]) =>
    createFinding('noReplyWithEbpf', message, { concerns: services.map((key) => `Service ${key}` as const) })

  const services = [...pools.keys()].filter((key) => acknowledgements.find(buildWarning([key])) === undefined)
  if (services.length === 0) return {}

  const warning = buildWarning(services)
  return { inconclusive: { ...warning, acknowledgeCommand: acknowledgements.buildCommand([warning]) } }
}

/** `names` is present if `doctor --probe` has just run. The text then does not suggest that command. */
function describeUnprobedPaths(counts: DataPathSummary | undefined, names: readonly string[] | undefined): string {
  if (names?.length) return `The data path of ${formatList(names)} is not probed yet.`

  const fact = counts
    ? `${formatPluralizedCount(counts.pending, 'data path is', 'data paths are')} not probed yet.`
    : 'No data path is probed yet.'
  return names ? fact : `${fact} ${adviseOnPendingDataPaths(counts, 'doctor --probe')}`
}
