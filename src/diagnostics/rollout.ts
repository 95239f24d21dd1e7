// SPDX-License-Identifier: Apache-2.0
/**
 * Reads the Pods and workloads of the speakers and controllers, and tells a rollout that makes progress from one that is
 * stuck. The CLI has no memory, so the grace period is computed from the timestamps in these objects.
 */
import { sanitizeStatusMessage } from '../lib/group-names-by-value.ts'
import { findCondition } from '../lib/kube-object.ts'
import { getNestedField, getNestedList, getNestedString } from '../lib/unstructured.ts'
import type { Finding } from './finding.ts'

/** Time that a Pod gets for each step of a restart. It is chosen so that a stuck rollout is reported within 30 s. */
export const ROLLOUT_GRACE_MS = 25_000

/** A container that cannot start or has crashed. `reason` is the word that kubectl shows, such as `ImagePullBackOff`. */
export type ContainerFailure = Readonly<{ container: string; image: string; reason: string }>

/** The Pod of a speaker, a controller or a fleet controller. */
export type ComponentPod = Readonly<{
  name: string
  component: 'speaker' | 'controller' | 'fleet'
  /** The Pod's node, or '' if it is not scheduled. */
  node: string
  /** Null until the scheduler or the kubelet has reported on the Pod. */
  isReady: boolean | null
  isTerminating: boolean
  /** Time of the last orderly step: creation, the start or stop of a container, or deletion. It is 0 if unknown. */
  changedMs: number
  failures: readonly ContainerFailure[]
  /** The scheduler's message if the Pod is unschedulable, and '' otherwise. */
  schedulingError: string
  /** Present if the kubelet reports the container of the nftables agent. */
  hasNftablesAgent?: true
}>

/** A Deployment or DaemonSet. `creationError` says why Kubernetes cannot create its Pods, or is ''. */
export type ComponentWorkload = Readonly<{ desired: number; changedMs: number; creationError: string }>

/** A workload is absent if it was not read, or if Kubernetes has never acted on it. */
export type RolloutState = Readonly<{
  pods: readonly ComponentPod[]
  speakers?: ComponentWorkload | undefined
  controllers?: ComponentWorkload | undefined
}>

/** The reasons for which a container waits during every normal start. */
const STARTING_REASONS: ReadonlySet<string> = new Set(['', 'ContainerCreating', 'PodInitializing'])
/** The reasons that a container runtime gives for containers that ended with a reboot of their node. */
const REBOOT_REASONS: ReadonlySet<string> = new Set(['Unknown', 'ContainerStatusUnknown'])
const MAX_CONTAINERS = 16
const MAX_TEXT_CHARS = 300

/** Reports whether something that happened at `changedMs` is still within the grace period. */
export function isWithinRolloutGrace(changedMs: number, nowMs: number): boolean {
  // The timestamp may come from a node, which must not extend the period by reporting a time in the future.
  return changedMs > 0 && Math.abs(nowMs - changedMs) < ROLLOUT_GRACE_MS
}

/** Reports whether a Pod is starting or terminating normally, or has just started. */
export function isPodInTransition({ failures, changedMs }: ComponentPod, nowMs: number): boolean {
  return failures.length === 0 && isWithinRolloutGrace(changedMs, nowMs)
}

/** Builds the note about a state that is expected while a rollout, a restart or the end of a drain takes effect. */
export function buildTransitionNote(message: string, concerns: readonly string[] = []): Finding {
  return { code: 'transitionInProgress', severity: 'note', message, fix: '', concerns }
}

/** Parses a Pod of the installation's namespace. Returns null if it has ended, or belongs to none of our daemons. */
export function parseComponentPod(pod: unknown): ComponentPod | null {
  const component = getComponent(pod)
  const deadlineMs = readTimeMs(pod, 'metadata', 'deletionTimestamp')
  const isTerminating = deadlineMs > 0
  const hasEnded = ['Succeeded', 'Failed'].includes(getNestedString(pod, 'status', 'phase'))
  if (!component || (hasEnded && !isTerminating)) return null
  const containers = ['initContainerStatuses', 'containerStatuses']
    .flatMap((field) => getNestedList(pod, 'status', field))
    .slice(0, MAX_CONTAINERS)
  const deletedMs = deadlineMs - 1000 * Number(getNestedField(pod, 'metadata', 'deletionGracePeriodSeconds') ?? 0)
  const changeTimesMs = containers.map((container) => getOrderlyChangeMs(container, pod))
  const startedMs = Math.max(
    readTimeMs(pod, 'metadata', 'creationTimestamp'),
    readSandboxChangeMs(pod),
    ...changeTimesMs,
  )
  const [ready, scheduled] = [findCondition(pod, 'Ready')['status'], findCondition(pod, 'PodScheduled')]
  const isUnschedulable = scheduled['status'] === 'False'
  return {
    name: readText(pod, 'metadata', 'name'),
    component,
    node: getNestedString(pod, 'spec', 'nodeName'),
    isReady: ready === undefined && scheduled['status'] === undefined ? null : ready === 'True',
    isTerminating,
    changedMs: isTerminating ? Math.max(deletedMs, startedMs) : startedMs,
    failures: isTerminating ? [] : containers.flatMap((container) => parseFailure(container, pod) ?? []),
    schedulingError: isUnschedulable ? readText(scheduled, 'message') || 'no node fits' : '',
    ...(containers.some((one) => getNestedString(one, 'name') === 'connections') && { hasNftablesAgent: true }),
  }
}

/** Finds the component's Deployment or DaemonSet among the given ones, and parses it. */
export function findComponentWorkload(
  objects: readonly unknown[],
  component: ComponentPod['component'],
): ComponentWorkload | undefined {
  const object = objects.find((one) => getComponent(getNestedField(one, 'spec', 'template')) === component)
  if (getNestedField(object, 'status', 'observedGeneration') === undefined) return undefined
  const failure = findCondition(object, 'ReplicaFailure')
  return {
    desired: Number(
      getNestedField(object, 'spec', 'replicas') ?? getNestedField(object, 'status', 'desiredNumberScheduled'),
    ),
    changedMs: readLastWriteMs(object),
    creationError: failure['status'] === 'True' ? readText(failure, 'message') : '',
  }
}

/** Returns when the spec or status of an object last changed according to its managedFields, or 0 if it has none. */
export function readLastWriteMs(object: unknown): number {
  return Math.max(0, ...getNestedList(object, 'metadata', 'managedFields').map((entry) => readTimeMs(entry, 'time')))
}

/** Says which container fails with which image, and what to do. */
export function describeContainerFailure({ container, image, reason }: ContainerFailure): string {
  const state = `container ${container} is in ${reason}`
  if (reason.includes('Image')) return `${state}: load the image ${image} on the node, or let the node pull it`
  const hint = reason.startsWith('Create') ? 'read the events of the Pod' : 'read the log of its last run'
  return `${state} with the image ${image}: ${hint}`
}

function getComponent(pod: unknown): ComponentPod['component'] | undefined {
  const getLabel = (key: string) => getNestedString(pod, 'metadata', 'labels', key)
  if (getLabel('component') === 'speaker' || getLabel('app.kubernetes.io/component') === 'speaker') return 'speaker'
  // Other software in the same namespace may have a component of this name.
  if (getLabel('app') !== 'metallb') return undefined
  return (['controller', 'fleet'] as const).find((component) => component === getLabel('component'))
}

/** Returns when the Pod last lost or gained its sandbox, which a reboot replaces and the crash of a container does not. */
function readSandboxChangeMs(pod: unknown): number {
  return readTimeMs(findCondition(pod, 'PodReadyToStartContainers'), 'lastTransitionTime')
}

/** A container that a reboot has killed may have the reason `Error`, but it has ended before its sandbox was replaced. */
function hasCrashed(terminated: unknown, pod: unknown): boolean {
  const exitCode = getNestedField(terminated, 'exitCode') ?? 0
  const isFromEarlierSandbox = readTimeMs(terminated, 'finishedAt') < readSandboxChangeMs(pod)
  return exitCode !== 0 && !isFromEarlierSandbox && !REBOOT_REASONS.has(getNestedString(terminated, 'reason'))
}

/** A start after a crash does not count, because a crash loop would otherwise renew its grace period forever. */
function getOrderlyChangeMs(container: unknown, pod: unknown): number {
  const end = getNestedField(container, 'state', 'terminated') ?? getNestedField(container, 'lastState', 'terminated')
  if (hasCrashed(end, pod)) return 0
  return Math.max(readTimeMs(container, 'state', 'running', 'startedAt'), readTimeMs(end, 'finishedAt'))
}

function parseFailure(status: unknown, pod: unknown): ContainerFailure | null {
  const terminated = getNestedField(status, 'state', 'terminated')
  const reason = hasCrashed(terminated, pod)
    ? getNestedString(terminated, 'reason') || 'Error'
    : getNestedString(status, 'state', 'waiting', 'reason')
  if (STARTING_REASONS.has(reason)) return null
  const container = readText(status, 'name')
  // The image is taken from the spec, because a node can write any text into the status.
  const spec = ['containers', 'initContainers']
    .flatMap((field) => getNestedList(pod, 'spec', field))
    .find((one) => getNestedString(one, 'name') === container)
  return { container, image: readText(spec, 'image'), reason: /^[A-Za-z]{1,40}$/.test(reason) ? reason : 'Error' }
}

function readTimeMs(object: unknown, ...path: readonly string[]): number {
  return Date.parse(getNestedString(object, ...path)) || 0
}

function readText(object: unknown, ...path: readonly string[]): string {
  return sanitizeStatusMessage(getNestedString(object, ...path).slice(0, MAX_TEXT_CHARS))
}
