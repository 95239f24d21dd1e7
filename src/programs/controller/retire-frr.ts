// SPDX-License-Identifier: Apache-2.0
/** Removes MetalLB's FRR from the nodes one at a time, as planned by frr-plan.ts, and then deletes its DaemonSet. */
import { hasCode, type KubeApi, KubeFault, MERGE_PATCH, orNull } from '../../kube/api.ts'
import { listAll } from '../../kube/list.ts'
import { DAEMON_SETS, DEPLOYMENTS, PODS, pathOf, resourceOf } from '../../kube/resource.ts'
import { Slices } from '../../kube/slices.ts'
import { type Clock, sleep } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import { fieldAt, listAt, textAt } from '../../lib/unchecked.ts'
import { isSpeakerPod } from '../daemon/speaker-pods.ts'
import { excludedFrom, nextOldFrrStep, type OldFrrStep, type SpeakerPod, speakerPodOf, withoutNode } from './old-frr.ts'
import { WEBHOOK_CONFIGURATIONS } from './webhooks/injection.ts'

export type RetireFrrOptions = Readonly<{
  api: KubeApi
  namespace: string
  /** Name of MetalLB's FRR DaemonSet. */
  name: string
  /** Returns whether any BGPPeer exists. Without peers, there are no sessions to wait for. */
  hasPeers(): boolean
  clock: Clock
  log: Log
}>

/**
 * Annotation by which the metallb-ts chart marks the FRR DaemonSet for removal. A rollback to MetalLB's chart removes
 * it, and the DaemonSet is then left alone.
 */
const MARK = 'metallb.io/retired-by'
const LOOK_MS = 1000
const AFTER_FAULT_MS = 5000
/**
 * Time allowed for a speaker to establish its BGP sessions. It connects within a second after FRR has exited, and
 * retries within this time if the router refuses at first.
 */
const SESSION_MS = 10_000
/**
 * The frr-k8s webhook configuration. It must be deleted with its backing Deployment, or it would block every change to
 * an FRRConfiguration.
 */
const WEBHOOKS = 'frr-k8s-validating-webhook-configuration'
/**
 * MetalLB's speakers write one FRRConfiguration per node, named `metallb-NODE`. If it remained, FRR would start before
 * the node's speaker is replaced after a rollback to MetalLB. The router would refuse the session, and FRR only retries
 * after two minutes.
 */
const FRR_CONFIGURATIONS = resourceOf('frrk8s.metallb.io/v1beta1', 'frrconfigurations', 'FRRConfiguration')

/**
 * Removes MetalLB's FRR node by node. Resolves when the DaemonSet is deleted or not marked for removal, or when
 * `signal` aborts because leadership was lost.
 */
export async function retireFrr(options: RetireFrrOptions, ended: AbortSignal): Promise<void> {
  const { clock, log, name } = options
  let excludedAtMs = clock.monotonicMs()
  let said = ''
  while (!ended.aborted) {
    try {
      const daemonSet = await find(options, ended)
      if (daemonSet === null) return
      const restedMs = clock.monotonicMs() - excludedAtMs
      const pauseMs = options.hasPeers() ? SESSION_MS : 0
      const step = nextOldFrrStep({ ...(await look(options, daemonSet, ended)), restedMs, pauseMs })
      const words = wordsOf(step)
      if (words !== said)
        log.info(`MetalLB's FRR leaves the nodes: ${words}`, {
          event: 'oldFrr',
          object: `DaemonSet/${options.namespace}/${name}`,
        })
      said = words
      if (step.type === 'delete') await remove(options, daemonSet, ended)
      if (step.type === 'exclude') {
        await exclude(options, withoutNode(daemonSet, step.node), ended)
        excludedAtMs = clock.monotonicMs()
      }
      await sleep(clock, LOOK_MS, ended)
    } catch (thrown) {
      if (!(thrown instanceof KubeFault)) throw thrown
      if (ended.aborted) return
      log.warn("MetalLB's FRR cannot be taken off the nodes, will be retried", { error: thrown.message })
      await sleep(clock, AFTER_FAULT_MS, ended)
    }
  }
}

function wordsOf(step: OldFrrStep): string {
  if (step.type === 'wait') return `waiting: ${step.why}`
  return step.type === 'exclude' ? `now that of ${step.node}` : 'all have left, and its DaemonSet is deleted'
}

async function find({ api, namespace, name }: RetireFrrOptions, signal: AbortSignal): Promise<unknown> {
  const found = await orNull(api.request({ method: 'GET', path: pathOf(DAEMON_SETS, { namespace, name }), signal }))
  return textAt(found, 'metadata', 'annotations', MARK) === '' ? null : found
}

type Looked = Readonly<{
  running: ReadonlySet<string>
  excluded: ReadonlySet<string>
  speakers: ReadonlyMap<string, SpeakerPod>
}>

async function look({ api, namespace }: RetireFrrOptions, daemonSet: unknown, signal: AbortSignal): Promise<Looked> {
  const uid = textAt(daemonSet, 'metadata', 'uid')
  const running = new Set<string>()
  const speakers = new Map<string, SpeakerPod>()
  const take = (pod: unknown) => {
    const node = textAt(pod, 'spec', 'nodeName')
    if (node === '') return null
    if (listAt(pod, 'metadata', 'ownerReferences').some((one) => textAt(one, 'uid') === uid)) running.add(node)
    else if (isSpeakerPod(pod) && !isLeaving(pod)) speakers.set(node, speakerPodOf(pod))
    return null
  }
  await listAll({ api, slices: new Slices(), signal, path: pathOf(PODS, { namespace }), query: {}, take })
  return { running, excluded: excludedFrom(daemonSet), speakers }
}

function isLeaving(pod: unknown): boolean {
  return fieldAt(pod, 'metadata', 'deletionTimestamp') !== undefined
}

/** Patches the FRR DaemonSet. A conflict is ignored, because the next poll reads the new version. */
async function exclude({ api, namespace, name }: RetireFrrOptions, body: object, signal: AbortSignal): Promise<void> {
  const path = pathOf(DAEMON_SETS, { namespace, name })
  try {
    await api.request({ method: 'PATCH', path, body, contentType: MERGE_PATCH, signal })
  } catch (thrown) {
    if (!hasCode(thrown, 'conflict')) throw thrown
  }
}

/**
 * Deletes the frr-k8s resources. The DaemonSet is deleted last, so that a failure is retried while it exists, and only
 * if it is unchanged.
 */
async function remove(
  { api, namespace, name }: RetireFrrOptions,
  daemonSet: unknown,
  signal: AbortSignal,
): Promise<void> {
  const [uid, resourceVersion] = ['uid', 'resourceVersion'].map((field) => textAt(daemonSet, 'metadata', field))
  const written = [...excludedFrom(daemonSet)].map((node) => `metallb-${node}`)
  for (const [path, body] of [
    [pathOf(WEBHOOK_CONFIGURATIONS, { name: WEBHOOKS }), {}],
    ...written.map((each) => [pathOf(FRR_CONFIGURATIONS, { namespace, name: each }), {}] as const),
    [pathOf(DEPLOYMENTS, { namespace, name: `${name}-statuscleaner` }), {}],
    [pathOf(DAEMON_SETS, { namespace, name }), { preconditions: { uid, resourceVersion } }],
  ] as const) {
    try {
      const options = { apiVersion: 'v1', kind: 'DeleteOptions', propagationPolicy: 'Background', ...body }
      await api.request({ method: 'DELETE', path, body: options, signal })
    } catch (thrown) {
      if (!hasCode(thrown, 'notFound', 'conflict')) throw thrown
    }
  }
}
