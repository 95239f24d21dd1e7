// SPDX-License-Identifier: Apache-2.0
/** Builds the `status` and `doctor` responses from the cached objects of a cluster and the collected facts. */

import type { FullSnapshot } from '../../diagnostics/checks/check.ts'
import { findLastFailure } from '../../diagnostics/checks/history.ts'
import { listDoctorChecks } from '../../diagnostics/doctor-checks.ts'
import { adoptRootCause } from '../../diagnostics/merge-findings.ts'
import {
  type DoctorResponse,
  listCaveats,
  listUnknownReasons,
  runDoctorChecks,
} from '../../diagnostics/run-doctor-checks.ts'
import { formatServiceNotes, isServiceUnhealthy, type StatusResponse } from '../../diagnostics/status-response.ts'
import { getAffectedObjectNames } from '../../findings/finding.ts'
import { VERSION } from '../../lib/version.ts'
import { loadConfig } from '../../model/config/load-config.ts'
import { collectNonServiceAddresses } from '../non-service-addresses.ts'
import type { StatusSources } from '../status-sources.ts'
import { findAddressConflicts } from './address-conflicts.ts'
import { buildOverview, mayBgpStatusesBeSampled } from './cluster-overview.ts'
import { DIAGNOSTICS_FEATURES } from './features.ts'
import { addBackendFindings, findIneffectiveSettings, listLocalServices } from './service-backend-checks.ts'
import { addRemediation, selectNotAnnouncedEntries } from './service-remediation.ts'

export type StatusWithSymptoms = Pick<FullSnapshot, 'backends'> & Readonly<{ status: StatusResponse }>

/**
 * Builds the cluster status that `metallb status`, `metallb get` and the UI show. A caller that already has the result
 * of `buildStatusWithSymptoms` for these sources passes it as `prebuiltStatus`.
 */
export async function buildStatusResponse(
  sources: StatusSources,
  prebuiltStatus?: StatusWithSymptoms,
): Promise<StatusResponse> {
  const { status } = prebuiltStatus ?? (await buildStatusWithSymptoms(sources))

  const mentions = status.findings.flatMap((finding) =>
    getAffectedObjectNames(finding, 'Service').map((key) => ({ key, finding })),
  )
  const byService = Map.groupBy(mentions, ({ key }) => key)

  const services = status.services.map((row) => {
    if (!isServiceUnhealthy(row)) return row
    const findings = byService.get(row.service)?.map(({ finding }) => finding) ?? []
    return adoptRootCause(row, findings)
  })
  return { ...status, services, ...findLastFailure(sources.cluster, sources.nowMs) }
}

/**
 * Builds the status on which `metallb explain` is based. Unlike in `buildStatusResponse`, each Service keeps the code
 * of its own condition, even if a finding names a root cause. `backends` holds the results of the Pod checks, after the
 * optional features have revised them.
 */
export async function buildStatusWithSymptoms(sources: StatusSources): Promise<StatusWithSymptoms> {
  const { overview, findings, checks, backends } = await collectFindings(sources)
  return { status: { ...overview, findings, unchecked: listUnknownReasons(checks), ...listCaveats(checks) }, backends }
}

/** Builds the `metallb doctor` response: the current findings together with the checks that produced them. */
export async function buildDoctorResponse(
  sources: StatusSources,
): Promise<DoctorResponse & Readonly<{ version: string }>> {
  const { overview, findings, checks } = await collectFindings(sources)
  const remarks = DIAGNOSTICS_FEATURES.flatMap((feature) => feature.listRemarks?.(overview) ?? [])
  return { version: VERSION, findings, checks, remarks: [...formatServiceNotes(overview.services), ...remarks] }
}

/** Builds the snapshot of the cluster, and runs all doctor checks on it. */
async function collectFindings(sources: StatusSources) {
  const snapshot = await buildSnapshot(sources)
  return { ...snapshot, ...runDoctorChecks(snapshot, listDoctorChecks(DIAGNOSTICS_FEATURES)) }
}

/**
 * Builds the input of the doctor checks, and lets the features extend it. Its overview has the final state of each
 * Service, but no root cause.
 */
export async function buildSnapshot(sources: StatusSources): Promise<FullSnapshot> {
  const { view, cluster, nowMs } = sources
  const addressConflicts = await findAddressConflicts(view)
  const baseOverview = buildOverview(sources)
  const notAnnounced = selectNotAnnouncedEntries(view, cluster)
  const rows = baseOverview.services.map((row) => addRemediation(row, notAnnounced.get(row.service), sources))
  const overview = { ...baseOverview, services: rows }

  const lintContext = buildLintContext(sources)
  let snapshot: FullSnapshot = {
    ...cluster,
    nowMs,
    namespace: view.configuration.namespace,
    overview,
    lintContext,
    addressConflicts,
    notAnnounced,
    serviceObjects: Array.from(view.services.values(), ({ object }) => object),
    localServices: listLocalServices(view),
    mayBgpBeSampled: sources.isBgpSampled ?? mayBgpStatusesBeSampled(overview),
    unconfirmedServices: view.listUnconfirmedServices(),
    controllerFindings: view.getFindings(),
    ineffectiveSettings: findIneffectiveSettings(view),
    certificate: sources.certificate(),
  }
  for (const feature of DIAGNOSTICS_FEATURES) {
    const extended = await feature.extendSnapshot?.(snapshot, sources)
    if (extended) snapshot = extended
  }

  // The problems of the Pods are added only now, because a feature may have corrected `backends`. For example, the data
  // path probe discounts a refused connection that a NetworkPolicy may have caused.
  const { backends } = snapshot
  const services = snapshot.overview.services.map((row) => addBackendFindings(row, backends, view))
  return { ...snapshot, overview: { ...snapshot.overview, services } }
}

function buildLintContext({ view, cluster }: StatusSources): FullSnapshot['lintContext'] {
  const { objects, problems, namespace } = view.configuration
  const kindsWithErrors = problems.filter(({ severity }) => severity === 'error').map(({ object }) => object.kind)
  const unreadableKinds = Object.keys(view.unreadable ?? {})

  return {
    draft: loadConfig(objects, { namespace }),
    objects,
    services: Array.from(view.services.values(), ({ service }) => service),
    ...collectNonServiceAddresses(view, cluster.serviceCidrs),
    invalidKinds: new Set([...kindsWithErrors, ...unreadableKinds]),
  }
}
