// SPDX-License-Identifier: Apache-2.0

import { withCure } from '../../advice/cures.ts'
import type { KubeApi } from '../../kube/api.ts'
import { ENDPOINT_SLICES, pathOf } from '../../kube/resource.ts'
import { fieldAt, listAt } from '../../lib/unchecked.ts'
import { type Endpoint, parseEndpointSlice } from '../../model/endpoint.ts'
import type { Model } from '../../model/model.ts'
import type { Service } from '../../model/service.ts'
import { join, list } from '../../model/wording.ts'
import { holdingOf } from '../../plan/eligibility.ts'
import { noSession, type Unannounced, whyUnadvertised, whyUnannounced, whyUnheard } from '../../plan/unannounced.ts'
import type { World } from '../../plan/world.ts'
import type { Configuration } from '../daemon/configuration.ts'
import { obstacleTo } from '../daemon/held-back.ts'
import { type MissingInterface, namesIn } from '../daemon/missing-interface.ts'
import type { SessionsDown } from './announcers.ts'
import type { BarredSpeakers } from './barred-speakers.ts'
import type { RunningSpeakers, SpeakerSurvey } from './speaker-survey.ts'

const SERVICE_LABEL = 'kubernetes.io/service-name'

type ClusterReader = Readonly<{
  api: Pick<KubeApi, 'request'>
  speakers: Pick<SpeakerSurvey, 'mute' | 'interfaces' | 'running'>
  barred: Pick<BarredSpeakers, 'obstacle'>
  sessions: SessionsDown
  world: World
}>

/**
 * Returns why no node announces a Service, or null if a speaker that writes no status may announce it. The controller
 * does not watch Pods and EndpointSlices of the whole cluster for the few silent Services, so it reads them here. It
 * reads endpoints only if they can be the reason, because the API server searches all of them for those of one Service.
 * Throws KubeFault.
 */
export async function diagnose(service: Service, around: ClusterReader): Promise<Unannounced | null> {
  const why = await findReason(service, around)
  return why && withCure(why)
}

async function findReason(
  service: Service,
  { api, speakers, barred, sessions, world }: ClusterReader,
): Promise<Unannounced | null> {
  if ((await speakers.mute()).length > 0) return null
  if (sessions.ofService.length > 0) return noSession(service, sessions.ofService)
  const obstacle = await barred.obstacle()
  if (obstacle) return { reason: obstacle.reason, message: obstacle.message }
  const unadvertised = whyUnadvertised(service, world)
  if (unadvertised) return unadvertised
  const unheard = whyUnheard(service, world, sessions.all)
  if (unheard) return unheard
  const endpoints = await readEndpoints(api, service)
  const lacking = await speakers.interfaces()
  const interfaces = interfacesFor(service, world.model, lacking)
  const why = whyUnannounced(service, endpoints, { ...world, interfaces, sessionsDown: sessions.all })
  if (why.reason === 'speakerSilent') return unlessMissing(why, service, await speakers.running())
  if (why.reason !== 'announceFailed') return why
  const instead = [...interfaces.keys()].map((node) => `${node} has ${lacking.get(node)?.there}`)
  return { reason: why.reason, message: `${why.message}; ${join(instead, '; ')}` }
}

/** Names a better place to look at than the speaker: the cable of its node, or its DaemonSet if no speaker runs. */
function unlessMissing(why: Unannounced, { key }: Service, running: RunningSpeakers): Unannounced {
  const { nodes = [] } = why
  const [first = ''] = nodes
  const unplugged = nodes.length === 1 ? running.get(first)?.links?.noCarrier : undefined
  if (unplugged) return { ...why, message: `no node answers for ${key}; ${first} should, and reports: ${unplugged}` }
  if (nodes.some((node) => running.has(node))) return why
  const message =
    `no speaker runs on ${list(nodes.toSorted())}, where ${key} should be announced; ` +
    'check the nodeSelector and the tolerations of the DaemonSet, and its Pods'
  return { ...why, message }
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

/**
 * By node, whether it has an interface that an L2Advertisement for the Service names. Only nodes that lack one are there.
 * What a speaker says may be older than the advertisement, so an interface that it names as present counts as present.
 */
function interfacesFor(
  service: Service,
  model: Model,
  lacking: ReadonlyMap<string, MissingInterface>,
): World['interfaces'] {
  const holding = holdingOf(service, model)
  const own = (holding.ok && model.l2ByPool.get(holding.pool.name)) || []
  const found = new Map<string, Pick<ReadonlySet<string>, 'has'>>()
  for (const [node, { ads, there }] of lacking) {
    const named = own.filter(({ name }) => ads.includes(name)).flatMap(({ interfaces }) => interfaces)
    const missing = new Set(named).difference(new Set(namesIn(there)))
    if (missing.size > 0) found.set(node, { has: (name) => !missing.has(name) })
  }
  return found
}

/** The request selected the slices by label, so only their endpoints are used. */
function endpointsOf(slice: unknown, { name, namespace }: Pick<Service, 'namespace' | 'name'>): readonly Endpoint[] {
  const metadata = { name: '', namespace, labels: { [SERVICE_LABEL]: name }, annotations: {} }
  const endpoints = fieldAt(slice, 'endpoints')
  const object = { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', metadata, endpoints }
  return parseEndpointSlice(object)?.endpoints ?? []
}
