// SPDX-License-Identifier: Apache-2.0
/** Summarizes the Pods of a Service, as the controller's report contains them. */

import type { V1Pod } from '@kubernetes/client-node'
import { findPodCondition, isPodReady, type Json } from '../lib/kube-json.ts'
import type { Labels } from '../model/label-selector.ts'

/** The subset of a Pod's fields that backend diagnostics need. */
export type PodSummary = Readonly<{
  name: string
  /** The Pod IP as reported by the kubelet, or '' if it has none. */
  address: string
  isReady: boolean
  /** When a ready Pod became ready, in milliseconds since the epoch. Absent if that is not known. */
  readySinceMs?: number
  /** Reason why a container is waiting, such as `ImagePullBackOff`, or '' if all containers are running. */
  waitingReason: string
  /** The scheduler's message if the Pod is unschedulable, and '' otherwise. */
  schedulingError: string
  nodeSelector: Labels
  /** The TCP ports that the Pod's containers declare. */
  ports: readonly ContainerPort[]
  /** The UDP ports that the Pod's containers declare. Absent if there are too many to keep. */
  udpPorts?: readonly ContainerPort[]
}>

type ContainerPort = Readonly<{ name: string; port: number }>

/** A UDP targetPort of a Service, which is not probed but compared with the ports that its Pods declare. */
export type UdpTargetPort = Readonly<{ target: number | string; isUndeclared: boolean }>

/**
 * Result of a TCP probe of a targetPort on the ready Pods of a Service.
 * - `undeclared` means that no container has a port with this name.
 * - `timeout` is inconclusive, because a policy may drop the probe. A refusal that other evidence outranks is also
 *   reported as `timeout`.
 * - `openPort` is another port on which a refusing Pod accepts connections.
 * - `refusingPod` names a Pod that refuses connections although the port is `open` on another Pod.
 */
export type TargetPortProbe = Readonly<{
  target: number | string
  result: 'open' | 'refused' | 'undeclared' | 'timeout'
  openPort?: number
  refusingPod?: string
}>

/**
 * The Pods that a Service selects, and the probe results of its target ports. `isComplete` is true if the selector
 * matches no further Pods.
 */
export type ServiceBackends = Readonly<{
  selector: Labels
  pods: readonly PodSummary[]
  isComplete: boolean
  ports: readonly TargetPortProbe[]
  /** Absent if the Service has no UDP port, or no ready Pod. */
  udpPorts?: readonly UdpTargetPort[]
}>

const MAX_PORTS = 16
const MAX_NODE_SELECTOR_LABELS = 8
const MAX_REASON_LENGTH = 200

/** Extracts the fields that the checks of a Service's backends need from a Pod. */
export function parsePodSummary(pod: Json<V1Pod>): PodSummary {
  const udpPorts = listContainerPorts(pod, 'UDP')
  const scheduled = findPodCondition(pod, 'PodScheduled')
  const isReady = isPodReady(pod) && !pod.metadata?.deletionTimestamp
  const readySinceMs = Date.parse(findPodCondition(pod, 'Ready')?.lastTransitionTime ?? '')
  const isReadySinceKnown = isReady && readySinceMs > 0

  return {
    name: pod.metadata?.name ?? '',
    address: pod.status?.podIP ?? '',
    isReady,
    ...(isReadySinceKnown && { readySinceMs }),
    waitingReason: findWaitingReason(pod),
    schedulingError: scheduled?.status === 'False' ? (scheduled.message ?? '').slice(0, MAX_REASON_LENGTH) : '',
    nodeSelector: Object.fromEntries(Object.entries(pod.spec?.nodeSelector ?? {}).slice(0, MAX_NODE_SELECTOR_LABELS)),
    ports: listContainerPorts(pod, 'TCP').slice(0, MAX_PORTS),
    // Too many UDP ports are omitted altogether, because a truncated list would make a declared port look undeclared.
    ...(udpPorts.length <= MAX_PORTS && { udpPorts }),
  }
}

function listContainerPorts({ spec }: Json<V1Pod>, protocol: 'TCP' | 'UDP'): readonly ContainerPort[] {
  return [...(spec?.containers ?? []), ...(spec?.initContainers ?? [])]
    .flatMap((container) => container.ports ?? [])
    .flatMap((item) => (item.protocol === protocol ? { name: item.name ?? '', port: item.containerPort } : []))
}

/** Keeps only the first word of the reason, because a node can write any text there. */
function findWaitingReason({ status }: Json<V1Pod>): string {
  const containers = [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])]
  const reasons = containers.map(({ state }) => /^\w{0,40}/.exec(state?.waiting?.reason ?? '')?.[0])
  return reasons.find(Boolean) ?? ''
}

/**
 * Compares the UDP target ports of a Service with its ready Pods. A Pod need not declare the ports on which it listens.
 * A port number therefore counts as undeclared only if each Pod declares another UDP port that the Service does not
 * use.
 */
export function checkUdpTargetPorts(
  targets: readonly (number | string)[],
  pods: readonly PodSummary[],
): readonly UdpTargetPort[] {
  const ready = pods.filter(({ isReady }) => isReady)
  if (ready.length === 0) return []

  const isUnusedByService = ({ name, port }: ContainerPort) => !targets.includes(name) && !targets.includes(port)
  const isLacking = ({ ports: tcpPorts, udpPorts }: PodSummary, target: number | string) => {
    // The summary omits the UDP ports of a Pod that has too many, and the target may be among them.
    if (!udpPorts) return false

    const isNamedPort = typeof target === 'string'
    if (isNamedPort) return udpPorts.every(({ name }) => name !== target)

    const declaresTarget = [...udpPorts, ...tcpPorts].some(({ port }) => port === target)
    return udpPorts.some(isUnusedByService) && !declaresTarget
  }

  return targets
    .slice(0, MAX_PORTS)
    .map((target) => ({ target, isUndeclared: ready.every((pod) => isLacking(pod, target)) }))
}

/** Returns the unready Pod that best explains why a Service has no endpoints. */
export function findPodToDiagnose(pods: readonly PodSummary[]): PodSummary | undefined {
  return pods.find(({ schedulingError, waitingReason }) => schedulingError !== '' || waitingReason !== '') ?? pods[0]
}
