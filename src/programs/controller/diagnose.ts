// SPDX-License-Identifier: Apache-2.0
/**
 * Determines why no node announces a Service, from the speakers' reports or from causes that no speaker can report. A
 * missing report is never treated as a reason.
 */

import { withCure } from '../../advice/cures.ts'
import type { KubeApi } from '../../kube/api.ts'
import { ENDPOINT_SLICES, pathOf } from '../../kube/resource.ts'
import { fieldAt, listAt } from '../../lib/unchecked.ts'
import { type Endpoint, parseEndpointSlice } from '../../model/endpoint.ts'
import { needsPermit } from '../../model/fleet.ts'
import type { Service } from '../../model/service.ts'
import { noSpeaker, type Unannounced, whyUnadvertised, whyUnheard } from '../../plan/unannounced.ts'
import type { World } from '../../plan/world.ts'
import type { Configuration } from '../daemon/configuration.ts'
import { obstacleTo } from '../daemon/held-back.ts'
import type { SessionsDown } from './announcers.ts'
import type { BarredSpeakers } from './barred-speakers.ts'
import type { RunningSpeakers, SpeakerSurvey } from './speaker-survey.ts'

const SERVICE_LABEL = 'kubernetes.io/service-name'
/**
 * Maximum age of the cached speaker Pod list when a speaker has reported a reason. A Service may lack Pods for months,
 * and must not cause frequent lists.
 */
const LATELY_MS = 300_000

/**
 * What the speakers report about a Service. `getReportedReason` returns the reason given by a speaker whose node
 * satisfies `isRunning`.
 */
export type SpeakerWords = Readonly<{
  told(runs: (node: string) => boolean): Unannounced | null
  sessions: SessionsDown
}>

type ClusterReader = SpeakerWords &
  Readonly<{
    api: Pick<KubeApi, 'request'>
    speakers: Pick<SpeakerSurvey, 'running'>
    barred: Pick<BarredSpeakers, 'obstacle'>
    /** Planner input in which every reachable node is assumed to run a speaker. */
    world: World
  }>

/**
 * Returns the reason why no node announces the Service, or null if none is known, because a status object may still be
 * in flight. Throws KubeError.
 */
export async function diagnose(service: Service, around: ClusterReader): Promise<Unannounced | null> {
  const { speakers, barred, sessions, world } = around
  // Ignore reports from speakers that no longer run and so cannot retract them. With no speaker Pods at all, speakers
  // may run outside Kubernetes.
  const toldBy = (running: RunningSpeakers) => around.told((node) => running.size === 0 || running.has(node))
  const told = toldBy(await speakers.running(LATELY_MS)) ?? toldBy(await speakers.running())
  const unadvertised = whyUnadvertised(service, world)
  // A single-active Service on standby can only take over with a BGP session, so check the sessions first.
  const isWaiting = needsPermit(service) && (told?.reason === 'clusterWithdrawn' || told?.reason === 'speakerSilent')
  if (told && !unadvertised && !(isWaiting && sessions.all.length > 0)) return told
  const obstacle = await barred.obstacle()
  if (obstacle) return { reason: obstacle.reason, message: obstacle.message }
  if (unadvertised) return withCure(unadvertised)
  const there = new Set([...(await speakers.running()).keys(), ...sessions.all.map(({ node }) => node)])
  // If all nodes appear unreachable, the problem is in the control plane.
  const live = { ...world, speakers: world.speakers.size === 0 ? there : world.speakers.intersection(there) }
  if (live.speakers.size === 0) return noSpeaker(service, [...world.model.nodes.keys()])
  const unheard = await lackOfSessions(service, { ...around, world: live })
  return unheard ? withCure(unheard) : told
}

/**
 * Returns a reason if the Service is not announced because BGP sessions are down, or null. Fetches endpoints only when
 * they matter, because the API server scans all EndpointSlices to find those of one Service.
 */
async function lackOfSessions(service: Service, { api, sessions, world }: ClusterReader): Promise<Unannounced | null> {
  if (sessions.all.length === 0) return null
  const down = { ...world, sessionsDown: sessions.all }
  const everywhere = [...world.speakers].map((nodeName) => ({ nodeName, canServe: true, addresses: 1 }))
  const anyway = whyUnheard(service, everywhere, down)
  const isLocal = service.externalTrafficPolicy === 'Local' && (sessions.isUnheard || needsPermit(service))
  return anyway ?? (isLocal ? whyUnheard(service, await readEndpoints(api, service), down) : null)
}

/**
 * Replaces the message of a "no advertisement" or "no BGPPeer" reason with the configuration error, if an error may be
 * keeping the missing object from taking effect. That error is what the user needs to fix.
 */
export function unlessHeldBack(
  why: Unannounced | null,
  { key }: Pick<Service, 'key'>,
  { held, problems }: Pick<Configuration, 'held' | 'problems'>,
): Unannounced | null {
  const found = held.find(({ part }) => part !== 'pools')
  if (!found || (why?.reason !== 'noMatchingAdvertisement' && why?.reason !== 'noPeer')) return why
  const error = obstacleTo(found.part, problems)
  const message = `no advertisement or BGPPeer in use is for ${key}, and an error holds back changes of them: ${error}`
  return { ...why, message }
}

/** Fetches the endpoints of a Service by listing its EndpointSlices. Throws KubeError. */
export async function readEndpoints(
  api: Pick<KubeApi, 'request'>,
  service: Pick<Service, 'namespace' | 'name'>,
): Promise<readonly Endpoint[]> {
  const path = pathOf(ENDPOINT_SLICES, { namespace: service.namespace })
  const query = { labelSelector: `${SERVICE_LABEL}=${service.name}` }
  const answer = await api.request({ method: 'GET', path, query })
  return listAt(answer, 'items').flatMap((slice) => endpointsOf(slice, service))
}

/**
 * Parses the endpoints of an EndpointSlice. Its metadata is ignored, because the request already selected it by label.
 */
function endpointsOf(slice: unknown, { name, namespace }: Pick<Service, 'namespace' | 'name'>): readonly Endpoint[] {
  const metadata = { name: '', namespace, labels: { [SERVICE_LABEL]: name }, annotations: {} }
  const endpoints = fieldAt(slice, 'endpoints')
  const object = { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', metadata, endpoints }
  return parseEndpointSlice(object)?.endpoints ?? []
}
