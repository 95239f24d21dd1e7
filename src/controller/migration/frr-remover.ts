// SPDX-License-Identifier: Apache-2.0
/** Removes MetalLB's FRR from the nodes one at a time, as planned by frr-removal-plan.ts, and then deletes its DaemonSet. */

import type { V1DaemonSet, V1Pod } from '@kubernetes/client-node'
import { findPredecessor, isSpeakerPod } from '../../daemon/speaker-pods.ts'
import { hasKubeErrorCode, type KubeApi, KubeError } from '../../kube/api.ts'
import { type ApiResource, DAEMON_SETS, DEPLOYMENTS, PODS } from '../../kube/api-resources.ts'
import {
  buildNodeExclusionPatch,
  FRR_CONFIGURATIONS,
  parseDaemonSetExcludedNodes,
  RETIRED_BY_ANNOTATION,
} from '../../kube/frr-k8s.ts'
import { listAllObjects } from '../../kube/list.ts'
import { deleteObject, getObject, patchObject } from '../../kube/objects.ts'
import { type Clock, sleep } from '../../lib/clock.ts'
import type { Json } from '../../lib/kube-json.ts'
import type { Log } from '../../lib/log.ts'
import { TimeSlicer } from '../../lib/time-slicer.ts'
import { WEBHOOK_CONFIGURATION_RESOURCE } from '../webhooks/ca-injection.ts'
import {
  type FrrRemovalStep,
  parseSpeakerPodMigrationState,
  planFrrRemovalStep,
  type SpeakerPodMigrationState,
} from './frr-removal-plan.ts'

export type FrrRemovalOptions = Readonly<{
  api: KubeApi
  namespace: string
  /** Name of MetalLB's FRR DaemonSet. */
  name: string
  /** Returns whether any BGPPeer exists. Without peers, there are no sessions to wait for. */
  hasPeers(): boolean
  clock: Clock
  log: Log
}>

const POLL_INTERVAL_MS = 1000
const RETRY_DELAY_MS = 5000
/**
 * Delay before the DaemonSet is deleted. Helm 3 and Flux poll the objects of the release until all are ready at once,
 * and fail the upgrade if one is gone.
 */
const DELETION_DELAY_MS = 30_000
/**
 * Time allowed for a speaker to establish its BGP sessions. It connects within a second after FRR has exited, and
 * retries within this time if the router refuses at first.
 */
const SESSION_SETUP_MS = 10_000
/**
 * The frr-k8s webhook configuration. It must be deleted with its backing Deployment, or it would block every change to
 * an FRRConfiguration.
 */
const FRR_WEBHOOK_CONFIGURATION = 'frr-k8s-validating-webhook-configuration'

/**
 * Removes MetalLB's FRR node by node. Resolves when the DaemonSet is deleted, or when `signal` aborts because
 * leadership was lost.
 */
export async function removeLegacyFrr(options: FrrRemovalOptions, signal: AbortSignal): Promise<void> {
  const { api, namespace, name, clock, log } = options
  let excludedAtMs = clock.monotonicMs()
  /** When the DaemonSet is to be deleted, or null while some node still needs it. */
  let deleteAtMs: number | null = null
  let lastLogged = ''

  while (!signal.aborted) {
    try {
      const daemonSet = await getObject(api, DAEMON_SETS, { namespace, name, signal })
      if (daemonSet === null) return

      // A rollback removes the annotation. Keep polling, because an upgrade that abandons the rollback restores it.
      if (!daemonSet.metadata?.annotations?.[RETIRED_BY_ANNOTATION]) {
        await sleep(clock, RETRY_DELAY_MS, signal)
        continue
      }

      const sinceLastExclusionMs = clock.monotonicMs() - excludedAtMs
      const sessionSetupMs = options.hasPeers() ? SESSION_SETUP_MS : 0
      const nodePods = await listNodePods(options, daemonSet, signal)
      const step = planFrrRemovalStep({ ...nodePods, sinceLastExclusionMs, sessionSetupMs })

      const description = describeStep(step)
      if (description !== lastLogged) {
        log.info(`removing MetalLB's FRR from the nodes: ${description}`, {
          event: 'oldFrr',
          object: `DaemonSet/${namespace}/${name}`,
        })
      }
      lastLogged = description

      // The DaemonSet is deleted only after the plan has said so for DELETION_DELAY_MS without interruption.
      if (step.type === 'delete') {
        deleteAtMs ??= clock.monotonicMs() + DELETION_DELAY_MS
        if (clock.monotonicMs() >= deleteAtMs) await deleteFrrResources(options, daemonSet, signal)
      } else {
        deleteAtMs = null
      }

      if (step.type === 'exclude') {
        await patchDaemonSet(options, buildNodeExclusionPatch(daemonSet, step.node), signal)
        excludedAtMs = clock.monotonicMs()
      }

      await sleep(clock, POLL_INTERVAL_MS, signal)
    } catch (error) {
      if (!(error instanceof KubeError)) throw error
      if (signal.aborted) return
      log.warn("failed to remove MetalLB's FRR from the nodes, will be retried", { error: error.message })
      await sleep(clock, RETRY_DELAY_MS, signal)
    }
  }
}

function describeStep(step: FrrRemovalStep): string {
  if (step.type === 'wait') return `waiting: ${step.reason}`
  if (step.type === 'exclude') return `removing it from ${step.node}`
  return `removed from all nodes, deleting its DaemonSet in ${DELETION_DELAY_MS / 1000} s`
}

type NodePods = Readonly<{
  running: ReadonlySet<string>
  excluded: ReadonlySet<string>
  speakers: ReadonlyMap<string, SpeakerPodMigrationState>
}>

/** Finds the nodes that run an FRR Pod, the nodes that the DaemonSet excludes, and the speaker of each node. */
async function listNodePods(
  { api, namespace }: FrrRemovalOptions,
  daemonSet: Json<V1DaemonSet>,
  signal: AbortSignal,
): Promise<NodePods> {
  const uid = daemonSet.metadata?.uid ?? ''
  const running = new Set<string>()
  const speakerPods: Json<V1Pod>[] = []

  // The callback collects what it needs and returns null, so that the list keeps no other Pod in memory.
  const onPod = (pod: Json<V1Pod>) => {
    const node = pod.spec?.nodeName ?? ''
    if (node === '') return null
    const isFrrPod = pod.metadata?.ownerReferences?.some((owner) => owner.uid === uid)
    if (isFrrPod) running.add(node)
    else if (isSpeakerPod(pod)) speakerPods.push(pod)
    return null
  }

  await listAllObjects({
    api,
    slicer: new TimeSlicer(),
    signal,
    resource: PODS,
    namespace,
    query: {},
    transform: onPod,
  })

  // A standby does not count while its predecessor runs, which may be MetalLB's speaker and need FRR.
  const working = speakerPods.filter((pod) => !isTerminating(pod) && !findPredecessor(pod, speakerPods))
  const speakers = new Map(working.map((pod) => [pod.spec?.nodeName ?? '', parseSpeakerPodMigrationState(pod)]))
  return { running, excluded: parseDaemonSetExcludedNodes(daemonSet), speakers }
}

function isTerminating(pod: Json<V1Pod>): boolean {
  return pod.metadata?.deletionTimestamp !== undefined
}

/** Patches the FRR DaemonSet. A conflict is ignored, because the next poll reads the new version. */
async function patchDaemonSet(
  { api, namespace, name }: FrrRemovalOptions,
  body: object,
  signal: AbortSignal,
): Promise<void> {
  try {
    await patchObject(api, DAEMON_SETS, { namespace, name, patch: body, signal })
  } catch (error) {
    if (!hasKubeErrorCode(error, 'conflict')) throw error
  }
}

/**
 * Deletes the frr-k8s resources. The DaemonSet is deleted last, because a failed deletion is retried only while the
 * DaemonSet exists. A DaemonSet that has changed since it was read is not deleted.
 */
async function deleteFrrResources(
  { api, namespace, name }: FrrRemovalOptions,
  daemonSet: Json<V1DaemonSet>,
  signal: AbortSignal,
): Promise<void> {
  const uid = daemonSet.metadata?.uid ?? ''
  const resourceVersion = daemonSet.metadata?.resourceVersion ?? ''

  const remove = async (resource: ApiResource, objectName: string, conditions: object = {}) => {
    const body = { apiVersion: 'v1', kind: 'DeleteOptions', propagationPolicy: 'Background', ...conditions }
    try {
      await deleteObject(api, resource, { namespace, name: objectName, body, signal })
    } catch (error) {
      if (!hasKubeErrorCode(error, 'notFound', 'conflict')) throw error
    }
  }

  await remove(WEBHOOK_CONFIGURATION_RESOURCE, FRR_WEBHOOK_CONFIGURATION)
  for (const node of parseDaemonSetExcludedNodes(daemonSet)) await remove(FRR_CONFIGURATIONS, `metallb-${node}`)
  await remove(DEPLOYMENTS, `${name}-statuscleaner`)
  await remove(DAEMON_SETS, name, { preconditions: { uid, resourceVersion } })
}
