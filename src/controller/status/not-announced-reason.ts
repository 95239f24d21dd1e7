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
import { appendRemediation } from '../../findings/remediation-hints.ts'
import type { KubeApi } from '../../kube/api.ts'
import { endSentence } from '../../lib/sentences.ts'
import { assumeEndpointsOn } from '../../model/service/endpoint-slice.ts'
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
  // A Service that is advertised externally needs no speaker. Any other Service needs one, so a failure to create
  // speaker Pods takes precedence over a missing advertisement.
  const noAdvertisement = checkServiceHasAdvertisement(service, deps.clusterState)
  if (noAdvertisement?.reason === 'advertisedExternally') return noAdvertisement
  if (noAdvertisement) return (await checkSpeakerPodCreation(deps)) ?? appendRemediation(noAdvertisement)

  // The Service has an advertisement. The first of these checks that finds a reason decides.
  return (
    (await findReportedReason(deps)) ??
    (await checkSpeakerPodCreation(deps)) ??
    (await checkLiveSpeakers(service, deps))
  )
}

/**
 * Returns the reason that a running speaker reports. A stopped speaker is ignored, because it cannot retract a report.
 */
async function findReportedReason({ speakers, getReportedReason }: DiagnosisDeps): Promise<NotAnnouncedStatus | null> {
  // With no speaker Pods at all, the speakers may run outside Kubernetes.
  const findAmong = (running: ReadonlySet<string>) =>
    getReportedReason((node) => running.size === 0 || running.has(node))

  const reason = findAmong(await speakers.listRunning(MAX_SPEAKER_LIST_AGE_MS))
  if (reason) return reason

  // The cached list may lack a new speaker.
  return findAmong(await speakers.listRunning())
}

/** Returns a reason if Kubernetes refuses to create the speaker Pods. */
async function checkSpeakerPodCreation({ podSecurityCheck }: DiagnosisDeps): Promise<NotAnnouncedStatus | null> {
  const failure = await podSecurityCheck.getCreationFailure()
  return failure ? { reason: failure.reason, message: failure.message } : null
}

/** Returns a reason if no speaker is live, or if the BGP sessions of the live ones are down. */
async function checkLiveSpeakers(service: Service, deps: DiagnosisDeps): Promise<NotAnnouncedStatus | null> {
  const { speakers, sessions, clusterState } = deps

  // A speaker counts as running if it has a running Pod or reports a BGP session.
  const nodesWithPod = await speakers.listRunning()
  const nodesWithSession = sessions.all.map(({ node }) => node)
  const running = new Set([...nodesWithPod, ...nodesWithSession])

  // A running speaker counts as live if its node is reachable. If no node appears reachable, the problem is in the
  // control plane, so reachability is ignored.
  const reachable = clusterState.speakers
  const live = reachable.size === 0 ? running : reachable.intersection(running)
  if (live.size === 0) return buildNoSpeakerStatus(service, [...clusterState.model.nodes.keys()])

  const noSession = await checkBgpSessions(service, { ...deps, clusterState: { ...clusterState, speakers: live } })
  return noSession ? appendRemediation(noSession) : null
}

/** Returns a reason if the Service is not announced because BGP sessions are down. */
async function checkBgpSessions(
  service: Service,
  { api, sessions: downSessions, clusterState }: DiagnosisDeps,
): Promise<NotAnnouncedStatus | null> {
  if (downSessions.all.length === 0) return null

  // First assume the best case, an endpoint on every node. A reason found then holds for any endpoints.
  const state = { ...clusterState, sessionsDown: downSessions.all }
  const reasonInBestCase = checkSessionsEstablished(service, assumeEndpointsOn(clusterState.speakers), state)
  if (reasonInBestCase) return reasonInBestCase

  // With policy Local, the sessions may be down on exactly the nodes that have endpoints. Only the real endpoints can
  // show this. Fetching them makes the API server scan all EndpointSlices, so they are fetched only if all status
  // objects of the Service are inactive.
  if (service.externalTrafficPolicy !== 'Local' || !downSessions.hasOnlyInactiveStatuses) return null
  return checkSessionsEstablished(service, await fetchServiceEndpoints(api, service), state)
}

/**
 * Adds the configuration error to a Service's "no advertisement" or "no BGPPeer" reason, if that error may be keeping
 * the missing object from taking effect.
 */
export function attributeToConfigError(
  diagnosis: NotAnnouncedStatus | null,
  { staleParts, problems }: Pick<ConfigStore, 'staleParts' | 'problems'>,
): NotAnnouncedStatus | null {
  if (diagnosis?.reason !== 'noMatchingAdvertisement' && diagnosis?.reason !== 'noPeer') return diagnosis

  // A missing BGPPeer can only be due to the BGP configuration. A missing advertisement may be of either protocol.
  const suspectParts = diagnosis.reason === 'noPeer' ? ['bgp'] : ['bgp', 'layer2']
  const stale = staleParts.find(({ part }) => suspectParts.includes(part))
  if (!stale) return diagnosis

  const error = formatStaleConfigCause(stale.part, problems)
  const part = stale.part === 'bgp' ? 'BGP' : 'Layer 2'
  const message = `${endSentence(diagnosis.message)} An error also blocks changes to the ${part} configuration: ${error}`
  return { ...diagnosis, message }
}
