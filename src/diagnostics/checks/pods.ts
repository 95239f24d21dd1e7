// SPDX-License-Identifier: Apache-2.0
/** Checks that all containers of the speakers and controllers run, and that their Pods become ready. */

import { DAEMON_TITLES } from '../../findings/access-problems.ts'
import { ACCESS_PROBLEM_CODES } from '../../findings/catalogue.ts'
import { createFinding, type Finding, needsAttention } from '../../findings/finding.ts'
import { formatPluralizedCount } from '../../lib/plural.ts'
import { endSentence } from '../../lib/sentences.ts'
import {
  buildTransitionNote,
  type ComponentPod,
  type ComponentWorkload,
  describeContainerFailure,
  isPodInTransition,
  isWithinRolloutGrace,
} from '../rollout.ts'
import { findUnresponsiveSpeakers } from '../speaker-liveness.ts'
import { type CheckOutcome, type ClusterSnapshot, type DoctorCheck, defineCheck } from './check.ts'

/** Time that a speaker Pod gets to start or terminate in a take-over. It allows for the first pull of our image. */
const TAKE_OVER_GRACE_MS = 120_000

export const CONTROLLER_PODS_CHECK = defineCheck({
  group: 'cluster',
  subject: 'Controller Pods',
  inputs: ['Pod', 'Deployment'],
  run: (snapshot) => checkControllerPods(snapshot, 'controller', snapshot.rollout?.controllers),
})

export const SPEAKER_PODS_CHECK: DoctorCheck = {
  group: 'speakers',
  subject: 'Speaker Pods',
  inputs: ['Pod', 'DaemonSet'],
  run: checkSpeakerPods,
}

/** A daemon that cannot use the API does not become ready. */
export const ACCESS_CAUSES = ACCESS_PROBLEM_CODES.map((code) => ({ code }))

/**
 * Reports whether a controller is being replaced at `atMs`, or has gone down with a drained node. The API server may
 * then send a webhook call to a Pod that does not respond.
 */
export function isControllerInTransition(snapshot: ClusterSnapshot, atMs: number): boolean {
  const down = new Set(snapshot.overview.nodes.flatMap(({ name, maintenance }) => (maintenance === 'down' ? name : [])))

  return listPods(snapshot, 'controller').some((pod) => {
    if (!isReadinessKnown(pod)) return false
    return isPodInTransition(pod, atMs) || (pod.isReady && down.has(pod.node))
  })
}

/** Returns the Pods of one component, or none if they are unreadable. */
export function listPods({ rollout }: ClusterSnapshot, wanted: ComponentPod['component']): readonly ComponentPod[] {
  return rollout?.pods.filter(({ component }) => component === wanted) ?? []
}

function isReadinessKnown({ isReady }: ComponentPod): boolean {
  return isReady !== null
}

function checkSpeakerPods(snapshot: ClusterSnapshot): CheckOutcome {
  const { overview, states, nowMs } = snapshot
  const pods = listPods(snapshot, 'speaker').filter(isReadinessKnown)
  if (pods.length === 0) return { notApplicable: 'no kubelet has reported on a speaker Pod' }

  // Other checks already report the nodes that are unresponsive, are drained, or have rejected the configuration.
  const unresponsive = findUnresponsiveSpeakers(overview.nodes, states ?? [])
  const invalid = (states ?? []).filter((state) => state.isInvalid)
  const drained = overview.nodes.filter((node) => node.drained !== null).map(({ name }) => name)
  const excused = new Set([...invalid.map(({ node }) => node), ...drained])

  const findings = pods.flatMap((pod): readonly Finding[] => {
    const { node, failures, isReady, isTerminating } = pod
    const isUnscheduled = node === ''
    if (isUnscheduled || unresponsive.has(node)) return []

    const concerns = [`Node ${node}`] as const
    if (failures.length > 0) {
      return failures.map((failure) =>
        createFinding('containerFailing', describeContainerFailure(failure), { concerns }),
      )
    }

    const isServing = isReady && !isTerminating
    if (isServing || isPodInTransition(pod, nowMs) || excused.has(node)) return []

    const state = isTerminating ? 'stuck terminating' : 'not ready'
    const message = `The speaker Pod on ${node} is ${state}. This blocks a rolling update. Read its events and its log.`
    const sharedMessage = `Several speaker Pods are ${state}. This blocks a rolling update. Read their events and their logs.`
    return [createFinding('speakerNotReady', message, { concerns, sharedMessage })]
  })

  return {
    findings: [...checkTakeOver(snapshot, pods), ...findings],
    summary: `${pods.filter(({ isReady }) => isReady).length} of ${pods.length} ready`,
  }
}

/** Reports the nodes that hold up a take-over from MetalLB, because they are down or their speaker Pod is stuck. */
function checkTakeOver(
  { takeOverNodes, overview, nowMs }: ClusterSnapshot,
  speakers: readonly ComponentPod[],
): readonly Finding[] {
  const stuckSpeakers = speakers.filter(
    (pod) => (!pod.isReady || pod.isTerminating) && nowMs - pod.changedMs > TAKE_OVER_GRACE_MS,
  )

  return overview.nodes.flatMap(({ name, ready }) => {
    const isBlocked = !ready || stuckSpeakers.some(({ node }) => node === name)
    if (!isBlocked || !takeOverNodes?.includes(name)) return []

    const message = `The take-over from MetalLB has stalled on ${name}. Repair the node or its speaker Pod, or delete the Node. To roll back instead, use "kubectl metallb revert-to-metallb".`
    return createFinding('takeOverStalled', message, { concerns: [`Node ${name}`] })
  })
}

/** Checks that the Pods of a Deployment exist and are ready. Without a `workload`, missing Pods go unnoticed. */
export function checkControllerPods(
  snapshot: ClusterSnapshot,
  component: 'controller' | 'fleet',
  workload: ComponentWorkload | null | undefined,
): CheckOutcome {
  const title = DAEMON_TITLES[component]
  const pods = listPods(snapshot, component).filter(({ isTerminating }) => !isTerminating)
  const hasKubernetesReported = Boolean(workload) || pods.some(isReadinessKnown)
  if (!hasKubernetesReported) {
    return { notApplicable: `Kubernetes has not reported on a ${title} Pod` }
  }

  const desired = workload?.desired ?? pods.length
  const ready = pods.filter(({ isReady }) => isReady).length
  const summary = `${ready} of ${desired} ready`
  const readiness = `${ready} of ${formatPluralizedCount(desired, title)} ${ready === 1 ? 'is' : 'are'} ready`

  const unready = pods.filter(({ isReady, failures }) => !isReady || failures.length > 0)
  const findings = unready.flatMap((pod) => checkControllerPod(pod, snapshot, { readiness, isAnyReady: ready > 0 }))

  if (workload && pods.length < desired) {
    findings.push(describeMissingPods(workload, { readiness, title }, snapshot.nowMs))
  }

  // These findings then explain why no controller is the leader, and a cause is as severe as its consequence.
  const isOutage = component === 'controller' && ready === 0 && !snapshot.overview.isLeader
  return { findings: isOutage ? findings.map(raiseToError) : findings, summary }
}

/** Turns a warning into an error. A note stays a note. */
function raiseToError(finding: Finding): Finding {
  return needsAttention(finding) ? { ...finding, severity: 'error' } : finding
}

/** Says why a Pod is not ready. `readiness` begins the message, as in `1 of 2 controllers is ready`. */
function checkControllerPod(
  pod: ComponentPod,
  { overview, lintContext, nowMs }: ClusterSnapshot,
  { readiness, isAnyReady }: Readonly<{ readiness: string; isAnyReady: boolean }>,
): readonly Finding[] {
  const { name, node, failures, schedulingError } = pod
  const title = DAEMON_TITLES[pod.component]
  const concerns = [`Pod ${name}`] as const

  if (failures.length > 0) {
    return failures.map((failure) => createFinding('containerFailing', describeContainerFailure(failure), { concerns }))
  }
  if (isPodInTransition(pod, nowMs)) return [buildTransitionNote(`A ${title} is starting.`, concerns)]

  // The Pod may be waiting for the maintenance of its own node to end. An unschedulable Pod may be waiting for any
  // cordoned node, because a required anti-affinity can leave it no other node.
  const awaitedNode = overview.nodes.find((row) => {
    const isInMaintenance = row.drained !== null || row.maintenance !== undefined
    const mayBlockScheduling = schedulingError !== '' && lintContext.draft.model.nodes.get(row.name)?.cordoned
    return isInMaintenance && (row.name === node || mayBlockScheduling)
  })
  if (awaitedNode && isAnyReady) {
    return [buildTransitionNote(`A ${title} is waiting for the maintenance of ${awaitedNode.name} to end.`, concerns)]
  }

  const cause =
    schedulingError === ''
      ? 'Read the events and the log of each affected Pod.'
      : `The scheduler finds no node, and says ${JSON.stringify(schedulingError)}.`
  const causedBy = [...ACCESS_CAUSES, { code: 'nodeLost', objects: [`Node ${node}`] } as const]
  return [createFinding('controllerNotReady', `${readiness}. ${cause}`, { concerns, causedBy })]
}

function describeMissingPods(
  { creationError, changedMs }: ComponentWorkload,
  { readiness, title }: Readonly<{ readiness: string; title: string }>,
  nowMs: number,
): Finding {
  if (creationError === '' && isWithinRolloutGrace(changedMs, nowMs)) {
    return buildTransitionNote(`A ${title} Pod is being created.`)
  }

  const cause =
    creationError === '' ? 'Read the events of the Deployment.' : endSentence(`The error is: ${creationError}`)
  return createFinding('controllerNotReady', `${readiness}. Kubernetes does not create the missing Pods. ${cause}`, {
    concerns: [],
  })
}
