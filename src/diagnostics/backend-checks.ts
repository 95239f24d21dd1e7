// SPDX-License-Identifier: Apache-2.0
/** Diagnoses the backends of a Service: Pods that are not ready, and closed target ports. */

import type { V1Pod } from '@kubernetes/client-node'
import { findPodCondition, isPodReady, type Json } from '../lib/kube-json.ts'
import { endSentence } from '../lib/sentences.ts'
import { getTenantOfKey } from '../lib/tenant-fair-share.ts'
import type { Labels } from '../model/label-selector.ts'
import { formatList, quoteUserString, truncateName } from '../model/message-format.ts'
import type { Node } from '../model/node/node.ts'
import type { Service } from '../model/service/service.ts'
import { buildFact, type ExplainFact } from './explain-response.ts'
import { type Finding, formatRemediation, type Remediation } from './finding.ts'
import type { ServiceStatusRow } from './status-response.ts'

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

/** Ends the advice for a refused port. Even a correct targetPort is refused if the application binds it to loopback. */
const LOOPBACK_HINT = 'If the application listens only on 127.0.0.1, make it listen on all addresses.'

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

/**
 * Explains why a Service has no ready Pod, and how to fix that. The message is '' if a Pod is ready or the Pod list is
 * incomplete.
 */
export function diagnoseUnreadyPods(
  { selector, pods, isComplete }: ServiceBackends,
  nodes: Iterable<Node>,
  namespace: string,
): Remediation {
  if (!isComplete || pods.some(({ isReady }) => isReady)) return { message: '', fix: '' }

  const pod = findPodToDiagnose(pods)
  if (!pod) {
    const labels = formatList(Object.entries(selector).map(([key, value]) => `${key}=${value}`))
    return {
      message: `No Pod in namespace ${namespace} has the labels ${labels}. Start such a Pod, or correct the Service's namespace or spec.selector.`,
      fix: '',
    }
  }

  const name = `Its Pod ${truncateName(pod.name)}`
  if (pod.schedulingError === '') {
    const state = pod.waitingReason === '' ? 'not ready. Check its readiness probe' : `in ${pod.waitingReason}`
    return { message: `${name} is ${state}. Use "kubectl describe pod" to see the cause.`, fix: '' }
  }

  const requiredLabels = Object.entries(pod.nodeSelector)
  const cordoned = [...nodes]
    .filter((node) => node.cordoned && requiredLabels.every(([key, value]) => node.labels[key] === value))
    .map((node) => node.name)
  // Only the scheduler's message says which of its filters has rejected the nodes.
  if (cordoned.length === 0 || !pod.schedulingError.includes('unschedulable')) {
    return { message: `${name} is Pending. The scheduler says ${JSON.stringify(pod.schedulingError)}.`, fix: '' }
  }

  const verb = cordoned.length === 1 ? 'is' : 'are'
  return {
    message: `${name} is Pending, because ${formatList(cordoned)} ${verb} cordoned.`,
    fix: `kubectl uncordon ${cordoned[0]}`,
  }
}

/**
 * Replaces the generic hint in the status row of a Service without endpoints by the reason why its Pods are not ready.
 */
export function addPodDiagnosis(
  row: ServiceStatusRow,
  backends: ServiceBackends | undefined,
  nodes: Iterable<Node>,
): ServiceStatusRow {
  const lacksEndpoints = row.code === 'noEndpoints' || row.code === 'noLocalEndpoints'
  if (!backends || !lacksEndpoints) return row

  const diagnosis = diagnoseUnreadyPods(backends, nodes, getTenantOfKey(row.service))
  if (diagnosis.message === '') return row

  const remediation = { ...diagnosis, message: `${endSentence(row.cause ?? row.message)} ${diagnosis.message}` }
  return { ...row, message: formatRemediation(remediation), ...(remediation.fix !== '' && { remediation }) }
}

function buildPortFact({ target, result, openPort, refusingPod }: TargetPortProbe): ExplainFact {
  if (refusingPod !== undefined) {
    return buildFact(
      'problem',
      `Pod ${truncateName(refusingPod)} is ready, but refuses connections on port ${target}. The Service's other Pods accept connections. If this Pod does not belong to the Service, narrow spec.selector. Otherwise, give the Pod a readiness probe. ${LOOPBACK_HINT}`,
    )
  }

  if (result === 'open') return buildFact('ok', `a Pod answers on port ${target}`)
  if (result === 'timeout') {
    return buildFact('note', `port ${target} is not checked, because the controller cannot connect to the Pods`)
  }

  if (result === 'undeclared') {
    return buildFact(
      'problem',
      `No Pod has a port named ${quoteUserString(String(target))}. Correct the Service's targetPort.`,
    )
  }

  if (openPort !== undefined) {
    return buildFact(
      'problem',
      `No Pod answers on port ${target}, but one answers on port ${openPort}. Check the Service's targetPort. ${LOOPBACK_HINT}`,
    )
  }

  return buildFact(
    'note',
    `No Pod answers the controller on port ${target}. A firewall or a NetworkPolicy may reject only the controller. If clients are refused too, check the Service's targetPort. ${LOOPBACK_HINT}`,
  )
}

function formatTarget(target: number | string): string {
  return typeof target === 'string' ? quoteUserString(target) : String(target)
}

function isProblem(fact: ExplainFact): boolean {
  return fact.ok === false
}

/**
 * Returns whether a port is idle: no Pod serves the port, but the Service may work through its other ports. An example
 * is an HTTPS port while TLS is off.
 */
function isIdlePort(port: TargetPortProbe, { ports, udpPorts = [] }: ServiceBackends): boolean {
  const mightBeServed = port.result !== 'refused' && port.result !== 'undeclared'
  if (mightBeServed) return false

  // A timeout on another port is inconclusive, so the milder report is chosen. An idle port gets a warning. That is
  // milder than the error for a problem, but more severe than a note.
  const countsTimeoutAsOpen = isProblem(buildPortFact(port))
  const mayTcpWork = ports.some(({ result }) => result === 'open' || (result === 'timeout' && countsTimeoutAsOpen))
  const mayUdpWork = udpPorts.some(({ isUndeclared }) => !isUndeclared)
  return mayTcpWork || mayUdpWork
}

/** Reports whether the Pods refuse so many connections that a failed data path probe needs no other explanation. */
export function explainsFailedConnections(backends: ServiceBackends): boolean {
  return backends.ports.some((port) => isProblem(buildPortFact(port)) && !isIdlePort(port, backends))
}

/**
 * Returns a fact for each target port, with a severity if the fact is a finding. A port that only some Pods refuse is a
 * warning, because a NetworkPolicy may reject the controller for just those Pods.
 */
function assessTargetPorts(backends: ServiceBackends): readonly (ExplainFact & { severity?: Finding['severity'] })[] {
  const tcp = backends.ports.map((port) => {
    if (isIdlePort(port, backends)) {
      const hint = port.result === 'refused' ? ` ${LOOPBACK_HINT}` : ''
      const text = `No Pod answers on port ${formatTarget(port.target)}, which is one of several ports of the Service. If clients need this port, check its targetPort.${hint}`
      return { ...buildFact('note', text), severity: 'warning' } as const
    }

    const fact = buildPortFact(port)
    if (!isProblem(fact)) return fact

    const isOpenOnSomePods = port.result === 'open'
    return { ...fact, severity: isOpenOnSomePods ? 'warning' : 'error' } as const
  })

  const udp = (backends.udpPorts ?? []).flatMap(({ target, isUndeclared }) => {
    const text = `No Pod declares port ${formatTarget(target)}/UDP. Set the Service's targetPort to a port that the Pods declare.`
    return isUndeclared ? ({ ...buildFact('problem', text), severity: 'warning' } as const) : []
  })

  return [...tcp, ...udp]
}

/** Returns a finding for each targetPort of a Service that some or all of its Pods do not serve. */
export function findClosedTargetPorts(service: string, backends: ServiceBackends): readonly Finding[] {
  const concerns = [`Service ${service}`] as const
  return assessTargetPorts(backends).flatMap(({ severity, text: message }) =>
    severity ? { code: 'targetPortClosed', severity, message, fix: '', concerns } : [],
  )
}

/** Returns a remark for each target port that refuses the controller, which a filter may do on purpose. */
export function describeRefusedPorts(backends: ServiceBackends): readonly string[] {
  return backends.ports
    .filter((port) => port.result === 'refused' && port.openPort === undefined && !isIdlePort(port, backends))
    .map((port) => buildPortFact(port).text)
}

/**
 * Returns the `explain` facts about a Service's backends: the number of ready Pods, and the probe result of each target
 * port.
 */
export function explainBackendPods(
  backends: ServiceBackends,
  nodes: Iterable<Node>,
  { namespace, clusterFamilies }: Pick<Service, 'namespace' | 'clusterFamilies'>,
): readonly ExplainFact[] {
  const { pods, isComplete } = backends
  const readyCount = pods.filter(({ isReady }) => isReady).length
  const total = isComplete ? `${pods.length}` : `the first ${pods.length}`
  const verb = readyCount === 1 ? 'is' : 'are'

  const whyNoPodIsReady = formatRemediation(diagnoseUnreadyPods(backends, nodes, namespace))
  const podFact: ExplainFact =
    whyNoPodIsReady === ''
      ? buildFact(readyCount > 0 ? 'ok' : 'note', `${readyCount} of ${total} ${verb} ready`)
      : { ...buildFact('problem', whyNoPodIsReady), restates: 'noEndpoints' }

  const dualStackCaveat = clusterFamilies.length > 1 ? ' (only its primary IP family is checked)' : ''
  const portFacts = assessTargetPorts(backends).map(({ severity, ...fact }): ExplainFact => {
    const isAlsoFinding = severity !== undefined
    if (isAlsoFinding) return { ...fact, restates: 'targetPortClosed' }

    return fact.ok ? buildFact('ok', fact.text + dualStackCaveat) : fact
  })

  return [podFact, ...portFacts]
}
