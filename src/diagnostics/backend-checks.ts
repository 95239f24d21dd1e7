// SPDX-License-Identifier: Apache-2.0
/** Diagnoses the backends of a Service: Pods that are not ready, and closed target ports. */

import { type Finding, formatRemediation, type Remediation } from '../findings/finding.ts'
import { findPodToDiagnose, type ServiceBackends, type TargetPortProbe } from '../findings/service-backends.ts'
import { endSentence } from '../lib/sentences.ts'
import { getTenantOfKey } from '../lib/tenant-fair-share.ts'
import { formatList, quoteUserString, truncateName } from '../model/message-format.ts'
import type { Node } from '../model/node/node.ts'
import type { Service } from '../model/service/service.ts'
import { buildFact, type ExplainFact } from './explain-response.ts'
import type { ServiceStatusRow } from './status-response.ts'

/** Ends the advice for a refused port. Even a correct targetPort is refused if the application binds it to loopback. */
const LOOPBACK_HINT = 'If the application listens only on 127.0.0.1, make it listen on all addresses.'

/**
 * Explains why a Service has no ready Pod, and how to fix that. The message is '' if a Pod is ready or the Pod list is
 * incomplete.
 */
function diagnoseUnreadyPods(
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
