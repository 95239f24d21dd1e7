// SPDX-License-Identifier: Apache-2.0
/** Reads the objects that the preflight and the verification evaluate. Every function throws KubeError. */

import type { V1DaemonSet, V1Deployment, V1Pod } from '@kubernetes/client-node'
import * as v from 'valibot'
import { describeChartVip } from '../../../cli/cluster/chart-vip.ts'
import { ignoreNotFound, type KubeApi } from '../../../kube/api.ts'
import {
  ADDRESS_RESERVATIONS,
  type ApiResource,
  BGP_PEERS,
  CONFIG_MAPS,
  CONFIG_RESOURCES,
  CONFIGURATION_STATES,
  DAEMON_SETS,
  DEPLOYMENTS,
  formatApiVersion,
  GLOBAL_SERVICES,
  NAMESPACES,
  NODES,
  PODS,
  SECRETS,
  SERVICE_BGP_STATUSES,
  SERVICE_L2_STATUSES,
  SERVICES,
} from '../../../kube/api-resources.ts'
import { getObject, listObjects } from '../../../kube/objects.ts'
import { OperationalError } from '../../../lib/errors.ts'
import type { AnyObject, Json } from '../../../lib/kube-json.ts'
import type { KubeObject } from '../../../lib/kube-object.ts'
import { NOOP_PROBLEM_REPORTER } from '../../../lint/lint-context.ts'
import { parseKubeObject } from '../../../manifests/type-meta.ts'
import { parseLabelSelectors } from '../../../model/config/parse-selector.ts'
import { matchesAnySelector } from '../../../model/label-selector.ts'
import { PeerPasswordFields } from '../../../model/object-schemas.ts'
import { findContainer, type RevertTarget } from './target.ts'
import { isOwnedBy, type Observation, type PodSummary, summarizePod } from './verification.ts'

/** A cluster, and the namespace in which metallb-ts is installed. */
export type Installation = Readonly<{ api: KubeApi; namespace: string }>

/** Lists objects, or returns none if their CRD is not installed. Without a namespace, it lists all namespaces. */
export async function listIfServed<T>(api: KubeApi, resource: ApiResource<T>, namespace?: string): Promise<T[]> {
  const scope = namespace === undefined ? {} : { namespace }
  const objects = await ignoreNotFound(listObjects(api, resource, scope))
  return objects ?? []
}

/** Parses the items of a list, and skips those that are invalid. */
export function toKubeObjects(resource: ApiResource, items: readonly (AnyObject | null)[]): KubeObject[] {
  return items.flatMap((item) => {
    const parsed = parseKubeObject({ ...item, apiVersion: formatApiVersion(resource), kind: resource.kind }, '')
    return parsed.ok ? parsed.object : []
  })
}

/** Reads the input of the preflight. Of the Secrets, it reads only those that BGPPeers name. */
export async function readPreflightObjects({ api, namespace }: Installation): Promise<readonly KubeObject[]> {
  const list = async (resource: ApiResource<AnyObject>, scope?: string) =>
    toKubeObjects(resource, await listIfServed(api, resource, scope))
  const lists = await Promise.all([
    ...[SERVICES, NODES, NAMESPACES, GLOBAL_SERVICES].map((resource) => list(resource)),
    ...[...CONFIG_RESOURCES, ADDRESS_RESERVATIONS].map((resource) => list(resource, namespace)),
  ])
  const objects = lists.flat()

  const peers = objects.filter(({ kind }) => kind === 'BGPPeer')
  const secretNames = new Set(peers.flatMap(({ spec }) => v.parse(PeerPasswordFields, spec).passwordSecret.name || []))
  const read = async (resource: ApiResource<AnyObject>, name: string) =>
    toKubeObjects(resource, [await getObject(api, resource, { namespace, name })])
  const named = await Promise.all([
    read(CONFIG_MAPS, 'bgpextras'),
    ...[...secretNames].map((name) => read(SECRETS, name)),
  ])

  return [...objects, ...named.flat()]
}

/**
 * Reads the speaker DaemonSet. Throws an OperationalError with code `noSpeakers` unless there is exactly one, or with
 * code `providesVip` if the revert would remove the API server's VIP.
 */
export async function readSpeakerDaemonSet({ api, namespace }: Installation): Promise<Json<V1DaemonSet>> {
  const daemonSets = await listObjects(api, DAEMON_SETS, { namespace })
  const vip = describeChartVip(daemonSets)
  if (vip) {
    throw new OperationalError(
      { code: 'providesVip' },
      `${vip}. MetalLB has no such feature, so then set controlPlane.enabled=false`,
    )
  }

  const found = daemonSets.filter((daemonSet) => findContainer(daemonSet, 'speaker') !== undefined)
  if (found[0] && found.length === 1) return found[0]

  const message = `expected one speaker DaemonSet in namespace ${namespace}, but found ${found.length}; check --metallb-namespace`
  throw new OperationalError({ code: 'noSpeakers' }, message)
}

/**
 * Reads the DaemonSet whose Pods run FRR, or returns undefined if there is none. In frr mode, FRR is a sidecar of the
 * speaker. In frr-k8s mode, it runs in a DaemonSet without a speaker.
 */
export async function readFrrDaemonSet(
  { api, namespace }: Installation,
  target: RevertTarget,
): Promise<Json<V1DaemonSet> | undefined> {
  const daemonSets = await listObjects(api, DAEMON_SETS, { namespace: target.frrK8sNamespace ?? namespace })
  const shouldRunSpeaker = target.bgpMode === 'frr'
  return daemonSets.find((daemonSet) => {
    if (findContainer(daemonSet, 'frr') === undefined) return false
    const runsSpeaker = findContainer(daemonSet, 'speaker') !== undefined
    return runsSpeaker === shouldRunSpeaker
  })
}

/** Lists the Pods that the selector of a DaemonSet or Deployment matches. */
async function listSelectedPods(api: KubeApi, workload: Json<V1DaemonSet | V1Deployment>): Promise<Json<V1Pod>[]> {
  const labels = workload.spec?.selector?.matchLabels ?? {}
  const labelSelector = Object.entries(labels)
    .map(([key, value]) => `${key}=${value}`)
    .join(',')
  return await listObjects(api, PODS, { namespace: workload.metadata?.namespace ?? '', labelSelector })
}

/** Lists the Pods of a DaemonSet. */
export async function listDaemonPods(api: KubeApi, daemonSet: Json<V1DaemonSet>): Promise<readonly PodSummary[]> {
  // This annotation counts the changes of the Pod template. metadata.generation also counts changes of the strategy.
  const generation = daemonSet.metadata?.annotations?.['deprecated.daemonset.template.generation'] ?? ''

  const pods = await listSelectedPods(api, daemonSet)
  return pods
    .filter((pod) => isOwnedBy(pod, daemonSet.metadata?.uid ?? ''))
    .map((pod) => summarizePod(pod, { isUpdated: pod.metadata?.labels?.['pod-template-generation'] === generation }))
    .filter(({ node }) => node !== '')
}

/** Returns whether a Deployment has Pods, and all of them are up to date and ready. */
function isRolledOut({ metadata, status }: Json<V1Deployment>): boolean {
  const { replicas = 0, updatedReplicas, readyReplicas, observedGeneration = 0 } = status ?? {}
  const isObserved = observedGeneration >= (metadata?.generation ?? 0)
  const areAllUpToDateAndReady = updatedReplicas === replicas && readyReplicas === replicas
  return isObserved && replicas > 0 && areAllUpToDateAndReady
}

/** Reads the Pods and status objects that show whether MetalLB has taken over. */
export async function observe(
  { api, namespace }: Installation,
  speakerDaemonSet: Json<V1DaemonSet>,
): Promise<Observation> {
  const [speakers, controllers, configurationStates, layer2Statuses, bgpStatuses] = await Promise.all([
    listDaemonPods(api, speakerDaemonSet),
    listControllerPods({ api, namespace }, speakerDaemonSet),
    listIfServed(api, CONFIGURATION_STATES, namespace),
    listIfServed(api, SERVICE_L2_STATUSES, namespace),
    listIfServed(api, SERVICE_BGP_STATUSES, namespace),
  ])
  return { speakers, controllers, configurationStates, layer2Statuses, bgpStatuses }
}

/** Lists the controller Pods once their rollout is complete. Before that, some of them may be ours. */
async function listControllerPods(
  { api, namespace }: Installation,
  speakerDaemonSet: Json<V1DaemonSet>,
): Promise<PodSummary[]> {
  // The two workloads have the same prefix, as in metallb-speaker and metallb-controller.
  const name = (speakerDaemonSet.metadata?.name ?? '').replace(/speaker$/, 'controller')
  const deployment = await getObject(api, DEPLOYMENTS, { namespace, name })
  if (!deployment || !isRolledOut(deployment)) return []

  const pods = (await listSelectedPods(api, deployment)).map((pod) => summarizePod(pod, { isUpdated: true }))
  return pods.filter(({ isReady, isTerminating }) => isReady && !isTerminating)
}

/** Returns the names of the BGPPeers that select a node. */
export async function listNodePeers({ api, namespace }: Installation, name: string): Promise<readonly string[]> {
  const node = await getObject(api, NODES, { name })
  const labels = node?.metadata?.labels ?? {}

  const peers = await listIfServed(api, BGP_PEERS, namespace)
  const selectingPeers = peers.filter(({ spec }) => {
    // Problems are not reported here, so the selectors need no field path.
    const selectors = parseLabelSelectors(spec?.nodeSelectors, '', NOOP_PROBLEM_REPORTER)
    return matchesAnySelector(selectors, labels)
  })
  return selectingPeers.map(({ metadata }) => metadata?.name ?? '')
}

/** Returns the keys of the Services that have an address and that the target handles. */
export async function listHandledServices(api: KubeApi, target: RevertTarget): Promise<ReadonlySet<string>> {
  const services = await listObjects(api, SERVICES)
  const handled = services.filter(
    (service) =>
      (service.spec?.loadBalancerClass || null) === target.loadBalancerClass &&
      (service.status?.loadBalancer?.ingress ?? []).length > 0,
  )
  return new Set(handled.map(({ metadata }) => `${metadata?.namespace}/${metadata?.name}`))
}
