// SPDX-License-Identifier: Apache-2.0
/**
 * Adds the suggested command to the `metallb status` rows of Services that are unannounced or left to another load
 * balancer. Their conditions have no field for a command.
 */

import { isDeepStrictEqual } from 'node:util'
import type { ClusterFacts } from '../../diagnostics/cluster-facts.ts'
import type { ServiceStatusRow } from '../../diagnostics/status-response.ts'
import { OTHER_LOAD_BALANCER_REASON } from '../../findings/catalogue.ts'
import { describeCompetingLoadBalancer } from '../../findings/competing-load-balancers.ts'
import { adoptFindingCode } from '../../findings/finding.ts'
import {
  ENTRY_PLACEHOLDERS,
  expandNotAnnouncedEntry,
  type NotAnnouncedEntry,
  parseNotAnnouncedStatus,
  toNotAnnouncedEntry,
} from '../../findings/not-announced-report.ts'
import { buildNotAnnouncedRemediation } from '../../findings/remediation-hints.ts'
import { describeSelectors } from '../../ipam/pool-selection.ts'
import { endSentence } from '../../lib/sentences.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import { checkServiceHasAdvertisement, listPoolAdvertisements } from '../../plan/not-announced-reason.ts'
import { type ClusterView, findLostNodes } from '../cluster-view.ts'

/**
 * Returns, by Service, the report from which the leader has built the Announced condition. The selection follows the
 * leader's `findNotAnnouncedReason`. A reason from the configuration takes precedence over the speakers' reports. Only
 * running speakers on reachable nodes count.
 *
 * If these speakers disagree, the Service has no entry, because it is unknown which speaker the leader has believed.
 */
export function selectNotAnnouncedEntries(
  view: ClusterView,
  cluster: ClusterFacts,
): ReadonlyMap<string, NotAnnouncedEntry> {
  const { model, staleParts } = view.configuration
  const selected = new Map<string, NotAnnouncedEntry>()
  if (!model) return selected

  const reports = Map.groupBy(listLiveReports(model, cluster), ([key]) => key)
  const hasConfigError = staleParts.some(({ part }) => part !== 'pools')

  for (const { service, current } of view.services.values()) {
    if (current.announced?.status !== 'False') continue
    const code = adoptFindingCode(current.announced.reason)

    // With a configuration error, the condition names that error instead.
    if (hasConfigError && (code === 'noMatchingAdvertisement' || code === 'noPeer')) continue

    const unadvertised = checkServiceHasAdvertisement({ ...service, placeholders: ENTRY_PLACEHOLDERS }, { model })
    const candidates = unadvertised
      ? [toNotAnnouncedEntry(unadvertised)]
      : (reports.get(service.key) ?? []).map(([, entry]) => entry)

    const [entry, ...others] = candidates.filter(({ reason }) => reason === code)
    if (entry && others.every((other) => isDeepStrictEqual(other, entry))) selected.set(service.key, entry)
  }

  return selected
}

function listLiveReports(model: ConfigModel, { states, speakers }: ClusterFacts) {
  const lost = findLostNodes(model, states ?? [])
  // Without any speaker Pod, the speakers may run outside Kubernetes.
  const mayRunSpeaker = (node: string) => !speakers?.size || speakers.has(node)

  return (states ?? [])
    .filter(({ node }) => model.nodes.has(node) && !lost.has(node) && mayRunSpeaker(node))
    .flatMap(({ status }) => [...parseNotAnnouncedStatus(status.notAnnounced)])
}

type RemediationSources = Readonly<{ view: ClusterView; cluster: ClusterFacts }>

/**
 * Adds the cause and the suggested fix to a Service's row. `entry` is the result of `selectNotAnnouncedEntries` for it.
 */
export function addRemediation(
  row: ServiceStatusRow,
  entry: NotAnnouncedEntry | undefined,
  { view, cluster }: RemediationSources,
): ServiceStatusRow {
  const service = view.services.get(row.service)?.service
  if (!service) return row

  if (row.code === OTHER_LOAD_BALANCER_REASON) {
    // ServiceLB leaves no field manager when it empties a status.
    const manager = cluster.competingManagers?.get(row.service) || (cluster.serviceLbServers?.[0]?.distribution ?? '')
    const remediation = describeCompetingLoadBalancer(manager, service.loadBalancerClass !== null)
    return remediation.fix === '' ? row : { ...row, remediation }
  }

  if (row.code === 'speakersForbidden') {
    const remediation = 'value' in cluster.speakerCreationError && cluster.speakerCreationError.value?.remediation
    return remediation ? { ...row, remediation } : row
  }

  if (row.state !== 'NotAnnounced') return row
  const notAnnounced = expandNotAnnouncedEntry(entry, service)
  if (!notAnnounced) return row

  const remediation = buildNotAnnouncedRemediation(notAnnounced)
  const { model } = view.configuration

  // The Service's condition omits the labels that the serviceSelectors require, because a tenant could copy them. This
  // row is for administrators, so it names them.
  const lacksAdvertisement = notAnnounced.reason === 'noMatchingAdvertisement'
  const ads = model && lacksAdvertisement ? listPoolAdvertisements(row.pool ?? '', model) : []
  const requiredLabels = describeSelectors(ads.flatMap(({ serviceSelectors }) => serviceSelectors))
  const message = requiredLabels
    ? `${endSentence(notAnnounced.message)} The serviceSelectors require ${requiredLabels} on the Service itself. Label the Service, or correct the selectors.`
    : row.message

  return { ...row, message, cause: notAnnounced.message, ...(remediation.fix !== '' && { remediation }) }
}
