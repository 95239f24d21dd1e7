// SPDX-License-Identifier: Apache-2.0
/** Why no node announces a Service: what its speaker says, or what no speaker can say. Nothing follows from silence. */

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
/** A Service may be without Pods for months. The Pods of all speakers are not listed more often for it. */
const LATELY_MS = 300_000

/** `told`: the reason that one of the speakers gives for which `runs` holds. */
export type SpeakerWords = Readonly<{
  told(runs: (node: string) => boolean): Unannounced | null
  sessions: SessionsDown
}>

type ClusterReader = SpeakerWords &
  Readonly<{
    api: Pick<KubeApi, 'request'>
    speakers: Pick<SpeakerSurvey, 'running'>
    barred: Pick<BarredSpeakers, 'obstacle'>
    /** Its speakers are all nodes that are not lost. */
    world: World
  }>

/** Returns null if no reason is known: a status object may be on its way. Throws KubeFault. */
export async function diagnose(service: Service, around: ClusterReader): Promise<Unannounced | null> {
  const { speakers, barred, sessions, world } = around
  // A speaker that is gone cannot take its words back. Speakers may also run outside of Pods.
  const toldBy = (running: RunningSpeakers) => around.told((node) => running.size === 0 || running.has(node))
  const told = toldBy(await speakers.running(LATELY_MS)) ?? toldBy(await speakers.running())
  const unadvertised = whyUnadvertised(service, world)
  // A strict Service that waits for its turn could only serve with a session.
  const isWaiting = needsPermit(service) && (told?.reason === 'clusterWithdrawn' || told?.reason === 'speakerSilent')
  if (told && !unadvertised && !(isWaiting && sessions.all.length > 0)) return told
  const obstacle = await barred.obstacle()
  if (obstacle) return { reason: obstacle.reason, message: obstacle.message }
  if (unadvertised) return withCure(unadvertised)
  const there = new Set([...(await speakers.running()).keys(), ...sessions.all.map(({ node }) => node)])
  // If all nodes seem lost, the fault is on the side of Kubernetes.
  const live = { ...world, speakers: world.speakers.size === 0 ? there : world.speakers.intersection(there) }
  if (live.speakers.size === 0) return noSpeaker(service, [...world.model.nodes.keys()])
  const unheard = await lackOfSessions(service, { ...around, world: live })
  return unheard ? withCure(unheard) : told
}

/** Reads endpoints only if they matter, because the API server searches all of them for those of one Service. */
async function lackOfSessions(service: Service, { api, sessions, world }: ClusterReader): Promise<Unannounced | null> {
  if (sessions.all.length === 0) return null
  const down = { ...world, sessionsDown: sessions.all }
  const everywhere = [...world.speakers].map((nodeName) => ({ nodeName, canServe: true, addresses: 1 }))
  const anyway = whyUnheard(service, everywhere, down)
  const isLocal = service.externalTrafficPolicy === 'Local' && (sessions.isUnheard || needsPermit(service))
  return anyway ?? (isLocal ? whyUnheard(service, await readEndpoints(api, service), down) : null)
}

/**
 * If no advertisement or BGPPeer seems to be for the Service, an error may keep the new one from being in use. Then the
 * error is the reason that the user can mend.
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

/** The endpoints of one Service, by its EndpointSlices. Throws KubeFault. */
export async function readEndpoints(
  api: Pick<KubeApi, 'request'>,
  service: Pick<Service, 'namespace' | 'name'>,
): Promise<readonly Endpoint[]> {
  const path = pathOf(ENDPOINT_SLICES, { namespace: service.namespace })
  const query = { labelSelector: `${SERVICE_LABEL}=${service.name}` }
  const answer = await api.request({ method: 'GET', path, query })
  return listAt(answer, 'items').flatMap((slice) => endpointsOf(slice, service))
}

/** The request selected the slices by label, so only their endpoints are used. */
function endpointsOf(slice: unknown, { name, namespace }: Pick<Service, 'namespace' | 'name'>): readonly Endpoint[] {
  const metadata = { name: '', namespace, labels: { [SERVICE_LABEL]: name }, annotations: {} }
  const endpoints = fieldAt(slice, 'endpoints')
  const object = { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', metadata, endpoints }
  return parseEndpointSlice(object)?.endpoints ?? []
}
