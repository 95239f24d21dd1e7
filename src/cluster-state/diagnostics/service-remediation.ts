// SPDX-License-Identifier: Apache-2.0
/**
 * Adds the suggested command to the `metallb status` rows of Services that are unannounced or left to another load
 * balancer. Their conditions have no field for a command.
 */

import { OTHER_LOAD_BALANCER_REASON } from '../../diagnostics/catalogue.ts'
import type { ClusterFacts } from '../../diagnostics/cluster-facts.ts'
import { COMPETING_LOAD_BALANCER_FIXES } from '../../diagnostics/competing-load-balancers.ts'
import { formatRemediation } from '../../diagnostics/finding.ts'
import {
  expandNotAnnouncedEntry,
  type NotAnnouncedEntry,
  parseNotAnnouncedStatus,
} from '../../diagnostics/not-announced-report.ts'
import { buildNotAnnouncedRemediation } from '../../diagnostics/remediation-hints.ts'
import type { ServiceStatusRow } from '../../diagnostics/status-response.ts'
import { describeSelectors } from '../../ipam/pool-selection.ts'
import { listPoolAdvertisements } from '../../plan/not-announced-reason.ts'
import type { ClusterView } from '../cluster-view.ts'

/**
 * Returns a function that adds the cause and suggested fix to a Service's row of `metallb status`. It takes them from
 * the structured data, such as a speaker's report, from which the Service's condition was built. That data is used only
 * if it reproduces the condition's message exactly, so a speaker report that the leader ignores has no effect.
 */
export function createRemediationResolver(
  { services, configuration: { model } }: ClusterView,
  { states, speakerCreationError }: ClusterFacts,
): (row: ServiceStatusRow) => ServiceStatusRow {
  const entries = new Map<string, NotAnnouncedEntry[]>()
  for (const state of states ?? []) {
    for (const [key, entry] of parseNotAnnouncedStatus(state.status.notAnnounced)) {
      const existing = entries.get(key)
      if (existing) existing.push(entry)
      else if (services.get(key)) entries.set(key, [entry])
    }
  }
  const installationFix = 'value' in speakerCreationError && speakerCreationError.value?.remediation
  return (row) => {
    if (row.code === OTHER_LOAD_BALANCER_REASON) {
      const remediation = COMPETING_LOAD_BALANCER_FIXES.find(({ message }) => message === row.message)
      return remediation ? { ...row, remediation } : row
    }
    const service = services.get(row.service)?.service
    if (row.state !== 'NotAnnounced' || !service) return row
    if (installationFix && formatRemediation(installationFix) === row.message)
      return { ...row, remediation: installationFix }
    for (const entry of entries.get(row.service) ?? []) {
      const reason = expandNotAnnouncedEntry(entry, service)
      const remediation = reason && buildNotAnnouncedRemediation(reason)
      if (!reason || !remediation || formatRemediation(remediation) !== row.message) continue
      // The condition omits the required labels, because a tenant could copy them.
      const ads =
        model && reason.reason === 'noMatchingAdvertisement' ? listPoolAdvertisements(row.pool ?? '', model) : []
      const labels = describeSelectors(ads.flatMap(({ serviceSelectors }) => serviceSelectors))
      const message = labels
        ? `${reason.message}; the selectors require ${labels} on the Service itself: label it, or correct them`
        : row.message
      return { ...row, message, cause: reason.message, ...(remediation.fix !== '' && { remediation }) }
    }
    return row
  }
}
