// SPDX-License-Identifier: Apache-2.0
/**
 * Decides from status objects whether MetalLB has taken over. A ready Pod proves nothing: MetalLB's speaker is ready
 * without a valid configuration and without a BGP session. A status object counts only if the new Pod wrote it.
 */

import type { V1Pod } from '@kubernetes/client-node'
import * as v from 'valibot'
import type { AnyObject, CustomResource, Json } from '../../../lib/kube-json.ts'
import { isPodReady } from '../../../lib/kube-json.ts'
import { asRecord, tryParseJson } from '../../../lib/unstructured.ts'
import { formatList } from '../../../model/message-format.ts'
import type * as crd from '../../../model/resources.generated.ts'
import { lenientObject, Numeric, parseOrNull, RawObject } from '../../../model/schema.ts'
import { isServiceKey, MAX_RECORDED_SERVICES, type NodeBaseline } from './checkpoint.ts'
import { isAtLeast, type RevertTarget } from './target.ts'

const MAX_ERROR_SUMMARY_LENGTH = 1000

type StatusObject<Status> = CustomResource<object, Status>
type ServiceStatus = StatusObject<crd.ServiceL2StatusStatus | crd.ServiceBGPStatusStatus>

export type PodSummary = Readonly<{
  name: string
  uid: string
  node: string
  createdMs: number
  /** Whether the Pod has the current template of its workload, and so runs MetalLB. */
  isUpdated: boolean
  isReady: boolean
  isTerminating: boolean
}>

/** The Pods and the status objects in MetalLB's namespace at one time. */
export type Observation = Readonly<{
  speakers: readonly PodSummary[]
  controllers: readonly PodSummary[]
  configurationStates: readonly StatusObject<crd.ConfigurationStateStatus>[]
  layer2Statuses: readonly StatusObject<crd.ServiceL2StatusStatus>[]
  bgpStatuses: readonly StatusObject<crd.ServiceBGPStatusStatus>[]
}>

/** What FRR reports on a node: the number of peers to which it has sent routes, or why that is unknown. */
export type FrrReport = Readonly<{ peersWithRoutes: number } | { error: string }>

export type NodeVerdict = Readonly<
  { type: 'waiting'; reason: string } | { type: 'done'; verified: readonly string[]; unverified: readonly string[] }
>

type Check = Readonly<{ type: 'waiting' | 'verified' | 'unverified'; text: string }>

/** Summarizes a Pod. `isUpdated` depends on the kind of its workload. */
export function summarizePod(pod: Json<V1Pod>, isUpdated: boolean): PodSummary {
  return {
    name: pod.metadata?.name ?? '',
    uid: pod.metadata?.uid ?? '',
    node: pod.spec?.nodeName ?? '',
    createdMs: Date.parse(pod.metadata?.creationTimestamp ?? ''),
    isUpdated,
    isReady: isPodReady(pod),
    isTerminating: Boolean(pod.metadata?.deletionTimestamp),
  }
}

/** Returns whether one of the ownerReferences of an object has this UID. */
export function isOwnedBy(object: AnyObject, uid: string): boolean {
  return (object.metadata?.ownerReferences ?? []).some((owner) => owner.uid === uid)
}

const isOnNode = (object: StatusObject<{ node?: string }>, node: string): boolean => object.status?.node === node
const getServiceKey = (object: ServiceStatus): string =>
  `${object.status?.serviceNamespace ?? ''}/${object.status?.serviceName ?? ''}`

/** Returns what a node announces according to the status objects of its speaker and our BGPSessionStates. */
export function buildBaseline(
  node: string,
  observation: Observation,
  sessions: readonly StatusObject<crd.BGPSessionStateStatus>[],
): NodeBaseline {
  const { layer2Statuses, bgpStatuses } = observation
  const advertisedTo = new Set(
    bgpStatuses.filter((item) => isOnNode(item, node)).flatMap((item) => item.status?.peers ?? []),
  )
  const withRoutes = sessions.filter(
    (item) =>
      isOnNode(item, node) && item.status?.bgpStatus === 'Established' && advertisedTo.has(item.status?.bgpPeer ?? ''),
  )
  // A node that stood in for the previous one may not have deleted its statuses for that node's Services yet.
  const elsewhere = new Set(layer2Statuses.filter((item) => !isOnNode(item, node)).map(getServiceKey))
  const own = new Set(layer2Statuses.filter((item) => isOnNode(item, node)).map(getServiceKey)).difference(elsewhere)
  const layer2Services = [...own].filter(isServiceKey).toSorted()
  // MetalLB's own speaker, which a rerun with other values replaces again, does not report which sessions are up.
  const hasSessions = sessions.some((item) => isOnNode(item, node))
  return { node, bgpPeers: hasSessions ? withRoutes.length : Math.min(1, advertisedTo.size), layer2Services }
}

/** Restricts a baseline to the Layer 2 Services that MetalLB is expected to announce, and to the recordable number. */
export function restrictBaseline(baseline: NodeBaseline, handledServices: ReadonlySet<string>): NodeBaseline {
  const layer2Services = baseline.layer2Services.filter((key) => handledServices.has(key))
  return { ...baseline, layer2Services: layer2Services.slice(0, MAX_RECORDED_SERVICES) }
}

/** Returns the status of the named ConfigurationState if one of the Pods has written it, and otherwise undefined. */
function findConfigurationStatus(
  { configurationStates }: Observation,
  name: string,
  pods: readonly PodSummary[],
): crd.ConfigurationStateStatus | undefined {
  const state = configurationStates.find((item) => item.metadata?.name === name)
  if (!state) return undefined
  // MetalLB 0.15.3 sets no owner, and a new Pod may update the object of its predecessor before that is collected.
  const changesMs = (state.status?.conditions ?? []).map((condition) => Date.parse(condition.lastTransitionTime))
  const isFresh = pods.some(({ uid, createdMs }) => isOwnedBy(state, uid) || changesMs.some((ms) => ms > createdMs))
  return isFresh ? state.status : undefined
}

/** Returns MetalLB's reason if its controller or one of its speakers reports the configuration as invalid. */
export function findInvalidConfiguration(observation: Observation): string | null {
  const reporters = [
    { name: 'controller', pods: observation.controllers },
    ...observation.speakers.map((pod) => ({ name: `speaker-${pod.node}`, pods: [pod] })),
  ]
  for (const { name, pods } of reporters) {
    const updated = pods.filter(({ isUpdated }) => isUpdated)
    const status = findConfigurationStatus(observation, name, updated)
    if (status?.result === 'Invalid')
      return `ConfigurationState ${name}: ${(status?.errorSummary ?? '').slice(0, MAX_ERROR_SUMMARY_LENGTH)}`
  }
  return null
}

/** Returns what MetalLB's controller still lacks, or null if it has taken over. */
export function checkController(observation: Observation, target: RevertTarget): string | null {
  const pods = observation.controllers.filter(({ isUpdated }) => isUpdated)
  if (pods.length === 0) return 'its Deployment has not finished the rollout'
  const check = checkConfiguration(findConfigurationStatus(observation, 'controller', pods), target)
  return check?.type === 'waiting' ? check.text : null
}

/** Returns the ready MetalLB speaker of a node, if it has one. */
export function findReadySpeaker({ speakers }: Observation, node: string): PodSummary | undefined {
  return speakers.find((pod) => pod.node === node && pod.isUpdated && pod.isReady && !pod.isTerminating)
}

/** Decides whether a node announces again what it did before. `frr` is null if FRR was not asked. */
export function evaluateNode(
  baseline: NodeBaseline,
  observation: Observation,
  { target, frr }: Readonly<{ target: RevertTarget; frr: FrrReport | null }>,
): NodeVerdict {
  const pod = findReadySpeaker(observation, baseline.node)
  if (!pod) return { type: 'waiting', reason: "MetalLB's speaker is not ready" }
  const checks = [
    checkConfiguration(findConfigurationStatus(observation, `speaker-${pod.node}`, [pod]), target),
    checkLayer2(baseline, observation, { pod, target }),
    baseline.bgpPeers === 0 ? null : checkBgpStatus(observation, pod, target),
    baseline.bgpPeers === 0 ? null : checkBgpSessions(baseline, frr),
  ]
  const select = (type: Check['type']) => checks.flatMap((check) => (check?.type === type ? check.text : []))
  const [reason] = select('waiting')
  if (reason !== undefined) return { type: 'waiting', reason }
  return { type: 'done', verified: select('verified'), unverified: select('unverified') }
}

function checkConfiguration(status: crd.ConfigurationStateStatus | undefined, target: RevertTarget): Check | null {
  if (status?.result === 'Valid') return { type: 'verified', text: 'the configuration is valid' }
  // MetalLB 0.15.3 does not create the object again after that of our Pod has been collected. Older versions have none.
  if (!isAtLeast(target, '0.16.0')) return null
  return { type: 'waiting', text: 'MetalLB has not reported a valid configuration in its ConfigurationState' }
}

/** Returns whether the target writes ServiceL2Statuses, without which Layer 2 announcements cannot be verified. */
export function reportsLayer2(target: RevertTarget): boolean {
  return isAtLeast(target, '0.14.6')
}

function checkLayer2(
  { layer2Services }: NodeBaseline,
  { layer2Statuses, speakers }: Observation,
  { pod, target }: Readonly<{ pod: PodSummary; target: RevertTarget }>,
): Check | null {
  if (layer2Services.length === 0) return null
  if (!reportsLayer2(target))
    return { type: 'unverified', text: `Layer 2 announcements, which MetalLB ${target.version} does not report` }
  const live = new Set(speakers.flatMap(({ uid, isTerminating }) => (isTerminating ? [] : uid)))
  const isLive = (item: AnyObject) => (item.metadata?.ownerReferences ?? []).some((owner) => live.has(owner.uid))
  const announced = new Set(layer2Statuses.filter(isLive).map(getServiceKey))
  const missing = layer2Services.filter((key) => !announced.has(key))
  if (missing.length > 0)
    return { type: 'waiting', text: `no node announces Service ${formatList(missing)} on Layer 2` }
  // Other nodes stand in while the speaker is away, so their statuses say nothing about the new speaker.
  const own = layer2Statuses.filter((item) => isOwnedBy(item, pod.uid) && isOnNode(item, pod.node)).length
  if (own === 0) return { type: 'waiting', text: 'other nodes still announce all of its Layer 2 Services' }
  return { type: 'verified', text: `it announces ${own} ${own === 1 ? 'Service' : 'Services'} on Layer 2` }
}

function checkBgpStatus({ bgpStatuses }: Observation, pod: PodSummary, target: RevertTarget): Check | null {
  if (!isAtLeast(target, '0.15.0')) return null
  return bgpStatuses.some((item) => isOwnedBy(item, pod.uid) && isOnNode(item, pod.node))
    ? { type: 'verified', text: 'it has Services to advertise by BGP' }
    : { type: 'waiting', text: "MetalLB's speaker has written no ServiceBGPStatus" }
}

function checkBgpSessions({ bgpPeers }: NodeBaseline, frr: FrrReport | null): Check {
  if (frr === null) return { type: 'unverified', text: 'BGP sessions, which native BGP mode does not report' }
  if ('error' in frr) return { type: 'waiting', text: frr.error }
  const text = `FRR has sent routes to ${frr.peersWithRoutes} of ${bgpPeers} BGP peers`
  return { type: frr.peersWithRoutes >= bgpPeers ? 'verified' : 'waiting', text }
}

const FrrFamily = lenientObject({ peers: RawObject })
const FrrPeer = v.object({ state: v.literal('Established'), pfxSnt: Numeric })

/** Parses FRR's `show bgp vrf all summary json`, which has the form `{VRF: {FAMILY: {peers: {NEIGHBOR: {…}}}}}`. */
export function parseFrrSummary(text: string): FrrReport {
  const summary = tryParseJson(text)
  if (summary === undefined) return { error: 'vtysh did not print JSON' }
  const peers = Object.entries(asRecord(summary)).flatMap(([vrf, families]) =>
    Object.values(asRecord(families))
      .flatMap((family) => Object.entries(v.parse(FrrFamily, family).peers))
      .filter(([, peer]) => (parseOrNull(FrrPeer, peer)?.pfxSnt ?? 0) > 0)
      .map(([neighbor]) => `${vrf} ${neighbor}`),
  )
  return { peersWithRoutes: new Set(peers).size }
}
