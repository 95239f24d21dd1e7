// SPDX-License-Identifier: Apache-2.0
/**
 * Determines why no node announces a Service, from the speakers' reports or from causes that no speaker can report. A
 * missing report is never treated as a reason.
 */

import type { DownBgpSessions } from '../../cluster-state/announcement-index.ts'
import type { PodSecurityCheck } from '../../cluster-state/pod-security-check.ts'
import { fetchServiceEndpoints } from '../../cluster-state/service-endpoints.ts'
import type { ConfigStore } from '../../daemon/config-store.ts'
import { formatStaleConfigCause } from '../../daemon/stale-config-messages.ts'
import { appendRemediation } from '../../diagnostics/remediation-hints.ts'
import type { KubeApi } from '../../kube/api.ts'
import type { Service } from '../../model/service/service.ts'
import {
  buildNoSpeakerStatus,
  checkServiceHasAdvertisement,
  checkSessionsEstablished,
  type NotAnnouncedStatus,
} from '../../plan/not-announced-reason.ts'
import type { ClusterState } from '../../plan/planner-input.ts'
import type { RunningSpeakerCache } from './running-speaker-cache.ts'

/**
 * Maximum age of the cached speaker Pod list when a speaker has reported a reason. A Service may lack Pods for months,
 * and must not cause frequent lists.
 */
const MAX_SPEAKER_LIST_AGE_MS = 300_000

/**
 * What the speakers report about a Service. `getReportedReason` returns the reason given by a speaker whose node
 * satisfies `isRunning`.
 */
export type NotAnnouncedReasonSources = Readonly<{
  getReportedReason(isRunning: (node: string) => boolean): NotAnnouncedStatus | null
  sessions: DownBgpSessions
}>

type DiagnosisDeps = NotAnnouncedReasonSources &
  Readonly<{
    api: Pick<KubeApi, 'request'>
    speakers: Pick<RunningSpeakerCache, 'listRunning'>
    podSecurityCheck: Pick<PodSecurityCheck, 'getCreationFailure'>
    /** Planner input in which every reachable node is assumed to run a speaker. */
    clusterState: ClusterState
  }>

/**
 * Returns the reason why no node announces the Service, or null if none is known, because a status object may still be
 * in flight. Throws KubeError.
 */
export async function findNotAnnouncedReason(
  service: Service,
  deps: DiagnosisDeps,
): Promise<NotAnnouncedStatus | null> {
  const { speakers, podSecurityCheck, sessions, clusterState } = deps
  const unadvertised = checkServiceHasAdvertisement(service, clusterState)
  if (unadvertised?.reason === 'advertisedExternally') return unadvertised
  // Ignore reports from speakers that no longer run and so cannot retract them. With no speaker Pods at all, speakers
  // may run outside Kubernetes.
  const findReported = (running: ReadonlySet<string>) =>
    deps.getReportedReason((node) => running.size === 0 || running.has(node))
  const reported =
    findReported(await speakers.listRunning(MAX_SPEAKER_LIST_AGE_MS)) ?? findReported(await speakers.listRunning())
  if (reported && !unadvertised) return reported
  const creationFailure = await podSecurityCheck.getCreationFailure()
  if (creationFailure) return { reason: creationFailure.reason, message: creationFailure.message }
  if (unadvertised) return appendRemediation(unadvertised)
  const speakerNodes = new Set([...(await speakers.listRunning()), ...sessions.all.map(({ node }) => node)])
  // If all nodes appear unreachable, the problem is in the control plane.
  const live = {
    ...clusterState,
    speakers: clusterState.speakers.size === 0 ? speakerNodes : clusterState.speakers.intersection(speakerNodes),
  }
  if (live.speakers.size === 0) return buildNoSpeakerStatus(service, [...clusterState.model.nodes.keys()])
  const noSession = await checkBgpSessions(service, { ...deps, clusterState: live })
  return noSession ? appendRemediation(noSession) : null
}

/**
 * Returns a reason if the Service is not announced because BGP sessions are down, or null. Fetches endpoints only when
 * they matter, because the API server scans all EndpointSlices to find those of one Service.
 */
async function checkBgpSessions(
  service: Service,
  { api, sessions, clusterState }: DiagnosisDeps,
): Promise<NotAnnouncedStatus | null> {
  if (sessions.all.length === 0) return null
  const down = { ...clusterState, sessionsDown: sessions.all }
  const everywhere = [...clusterState.speakers].map((nodeName) => ({ nodeName, canServe: true, addresses: 1 }))
  const regardlessOfEndpoints = checkSessionsEstablished(service, everywhere, down)
  const isLocal = service.externalTrafficPolicy === 'Local' && sessions.hasOnlyInactiveStatuses
  return (
    regardlessOfEndpoints ??
    (isLocal ? checkSessionsEstablished(service, await fetchServiceEndpoints(api, service), down) : null)
  )
}

/**
 * Replaces the message of a Service's "no advertisement" or "no BGPPeer" reason with the configuration error, if that
 * error may be keeping the missing object from taking effect. The error is what the user needs to fix.
 */
export function attributeToConfigError(
  diagnosis: NotAnnouncedStatus | null,
  { key }: Pick<Service, 'key'>,
  { staleParts, problems }: Pick<ConfigStore, 'staleParts' | 'problems'>,
): NotAnnouncedStatus | null {
  const found = staleParts.find(({ part }) => part !== 'pools')
  if (!found || (diagnosis?.reason !== 'noMatchingAdvertisement' && diagnosis?.reason !== 'noPeer')) return diagnosis
  const error = formatStaleConfigCause(found.part, problems)
  const message = `no advertisement or BGPPeer in use is for ${key}, and a configuration error blocks changes to them: ${error}`
  return { ...diagnosis, message }
}
