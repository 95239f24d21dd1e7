// SPDX-License-Identifier: Apache-2.0
/** Takes MetalLB's FRR off the nodes, one after the other, as old-frr.ts decides, and then deletes its DaemonSet. */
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
  /** Name of the DaemonSet. */
  name: string
  /** Whether there are BGPPeers. Without them no session has to come up. */
  hasPeers(): boolean
  clock: Clock
  log: Log
}>

/** Our chart sets it. The way back to MetalLB's chart removes it, and then the DaemonSet is none of our business. */
const MARK = 'metallb.io/retired-by'
const LOOK_MS = 1000
const AFTER_FAULT_MS = 5000
/** A speaker dials within a second after FRR has ended. If the router refuses at first, it retries within this time. */
const SESSION_MS = 10_000
/** Its service is gone with the DaemonSet's companion, and then it refuses every change of an FRRConfiguration. */
const WEBHOOKS = 'frr-k8s-validating-webhook-configuration'
/**
 * MetalLB's speakers write one for each node, `metallb-NODE`. If it stayed, the FRR of a MetalLB that comes back would
 * begin before the speaker of its node is replaced. The router would refuse it, and FRR tries again after two minutes.
 */
const FRR_CONFIGURATIONS = resourceOf('frrk8s.metallb.io/v1beta1', 'frrconfigurations', 'FRRConfiguration')

/** Resolves when the DaemonSet is gone, is not ours to retire, or `ended` aborts, because another controller leads. */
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

/** A DaemonSet that somebody has changed meanwhile is looked at again. */
async function exclude({ api, namespace, name }: RetireFrrOptions, body: object, signal: AbortSignal): Promise<void> {
  const path = pathOf(DAEMON_SETS, { namespace, name })
  try {
    await api.request({ method: 'PATCH', path, body, contentType: MERGE_PATCH, signal })
  } catch (thrown) {
    if (!hasCode(thrown, 'conflict')) throw thrown
  }
}

/** The DaemonSet goes last: as long as it exists, this is tried again. One that has changed stays for another look. */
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
