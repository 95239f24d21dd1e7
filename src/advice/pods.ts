// SPDX-License-Identifier: Apache-2.0
/** Diagnoses the backends of a Service: source range restrictions, Pods that are not ready, and closed target ports. */
import { fieldAt, listAt, textAt, textsOf } from '../lib/unchecked.ts'
import type { Node } from '../model/node.ts'
import type { Labels } from '../model/selector.ts'
import { list, quote, shorten } from '../model/wording.ts'
import type { Fact } from './explain-document.ts'
import { type Finding, type Remedy, sentenceFor } from './finding.ts'
import type { ServiceRow } from './status-document.ts'

/** The subset of a Pod's fields that backend diagnostics need. */
export type PodSight = Readonly<{
  name: string
  /** The Pod IP as reported by the kubelet, or '' if it has none. */
  address: string
  isReady: boolean
  /** Reason why a container is waiting, such as `ImagePullBackOff`, or '' if all containers are running. */
  waiting: string
  /** The scheduler's message if the Pod is unschedulable, and '' otherwise. */
  unplaced: string
  nodeSelector: Labels
  /** The TCP ports that the Pod's containers declare. */
  ports: readonly Readonly<{ name: string; port: number }>[]
}>

/**
 * Result of a TCP probe of a targetPort on the ready Pods of a Service. `undeclared` means that no container has a port
 * with this name. `silent` (timeout) is inconclusive, because a NetworkPolicy may drop the probe. `openPort` is another
 * port on which a refusing Pod accepts connections.
 */
export type PortSight = Readonly<{
  target: number | string
  answer: 'open' | 'refused' | 'undeclared' | 'silent'
  instead?: number
}>

/**
 * The Pods that a Service selects, and the probe results of its target ports. `isComplete` is true if the selector
 * matches no further Pods.
 */
export type Backends = Readonly<{
  selector: Labels
  pods: readonly PodSight[]
  isAll: boolean
  ports: readonly PortSight[]
}>

const MOST_PORTS = 16
const LONGEST_REASON = 200

/** Extracts a PodSummary from an unstructured Pod object. */
export function podSightOf(pod: unknown): PodSight {
  const condition = (type: string) => listAt(pod, 'status', 'conditions').find((one) => textAt(one, 'type') === type)
  const states = ['initContainerStatuses', 'containerStatuses'].flatMap((field) => listAt(pod, 'status', field))
  const containers = ['containers', 'initContainers'].flatMap((field) => listAt(pod, 'spec', field))
  const ports = containers
    .flatMap((container) => listAt(container, 'ports'))
    .filter((port) => textAt(port, 'protocol') === 'TCP')
  const scheduled = condition('PodScheduled')
  return {
    name: textAt(pod, 'metadata', 'name'),
    address: textAt(pod, 'status', 'podIP'),
    isReady: textAt(condition('Ready'), 'status') === 'True' && textAt(pod, 'metadata', 'deletionTimestamp') === '',
    waiting: states.map((one) => /^\w{0,40}/.exec(textAt(one, 'state', 'waiting', 'reason'))?.[0]).find(Boolean) ?? '',
    unplaced: textAt(scheduled, 'status') === 'False' ? textAt(scheduled, 'message').slice(0, LONGEST_REASON) : '',
    nodeSelector: Object.fromEntries(Object.entries(textsOf(fieldAt(pod, 'spec', 'nodeSelector'))).slice(0, 8)),
    ports: ports
      .slice(0, MOST_PORTS)
      .map((one) => ({ name: textAt(one, 'name'), port: Number(fieldAt(one, 'containerPort')) })),
  }
}

/**
 * Explains why a Service has no ready Pod, and how to fix that. The message is '' if a Pod is ready or the Pod list is
 * incomplete.
 */
export function whyUnready({ selector, pods, isAll }: Backends, nodes: Iterable<Node>): Remedy {
  if (!isAll || pods.some(({ isReady }) => isReady)) return { message: '', fix: '' }
  const pod = pods.find(({ unplaced, waiting }) => unplaced + waiting !== '') ?? pods[0]
  if (!pod) {
    const labels = list(Object.entries(selector).map(([key, value]) => `${key}=${value}`))
    return { message: `no Pod has the labels ${labels}: start one, or correct spec.selector`, fix: '' }
  }
  const name = `its Pod ${shorten(pod.name)}`
  if (pod.unplaced === '') {
    return {
      message: `${name} is ${pod.waiting === '' ? 'not ready' : `in ${pod.waiting}`}: kubectl describe pod says why`,
      fix: '',
    }
  }
  const wanted = Object.entries(pod.nodeSelector)
  const cordoned = [...nodes].flatMap(({ name: node, cordoned: is, labels }) => {
    return is && wanted.every(([key, value]) => labels[key] === value) ? node : []
  })
  if (cordoned.length === 0 || !pod.unplaced.includes('unschedulable')) {
    return { message: `${name} is Pending, and the scheduler says ${JSON.stringify(pod.unplaced)}`, fix: '' }
  }
  const verb = cordoned.length === 1 ? 'is' : 'are'
  return { message: `${name} is Pending: ${list(cordoned)} ${verb} cordoned`, fix: `kubectl uncordon ${cordoned[0]}` }
}

/**
 * Replaces the generic hint in the status row of a Service without endpoints by the reason why its Pods are not ready.
 */
export function withPods(row: ServiceRow, behind: Backends | undefined, nodes: Iterable<Node>): ServiceRow {
  const why =
    behind && (row.code === 'noEndpoints' || row.code === 'noLocalEndpoints') ? whyUnready(behind, nodes) : null
  if (!why || why.message === '') return row
  const remedy = { ...why, message: `${row.cause ?? row.message}; ${why.message}` }
  return { ...row, message: sentenceFor(remedy), ...(remedy.fix !== '' && { remedy }) }
}

function fact(holds: boolean | null, text: string): Fact {
  return { holds, about: '', text }
}

function portFact({ target, answer, instead }: PortSight): Fact {
  if (answer === 'open') return fact(true, `a Pod answers on port ${target}`)
  if (answer === 'silent') return fact(null, `port ${target} is not checked: the controller does not reach the Pods`)
  if (answer === 'undeclared')
    return fact(false, `no Pod has a port with the name ${quote(String(target))}: correct the targetPort`)
  if (instead !== undefined)
    return fact(false, `no Pod answers on port ${target}, but on port ${instead}: correct the targetPort`)
  return fact(
    null,
    `no Pod answers on port ${target}: correct the targetPort, unless a NetworkPolicy rejects the controller`,
  )
}

/** Returns a finding for each targetPort of a Service on which definitely no Pod accepts connections. */
export function portFindings(service: string, { ports }: Backends): readonly Finding[] {
  return ports.map(portFact).flatMap(({ holds, text: message }) => {
    const concerns = [`Service ${service}`]
    return holds === false ? { code: 'targetPortClosed', severity: 'error', message, fix: '', concerns } : []
  })
}

/**
 * Returns informational messages about settings that block clients but may be intentional: loadBalancerSourceRanges and
 * refused target ports. `spec` is the Service's spec.
 */
export function remarksOn(spec: unknown, behind: Backends | undefined): readonly string[] {
  const ranges = listAt(spec, 'loadBalancerSourceRanges').map((range) => String(range).trim())
  const isLimited = ranges.length > 0 && !ranges.some((range) => range.endsWith('/0'))
  const doubts = behind?.ports.filter(({ answer, instead }) => answer === 'refused' && instead === undefined) ?? []
  return [
    ...(isLimited
      ? [`only clients from ${list(ranges)} get in: others need an entry in loadBalancerSourceRanges`]
      : []),
    ...doubts.map((port) => portFact(port).text),
  ]
}

/**
 * Returns the `explain` facts about a Service's backends: the number of ready Pods, and the probe result of each target
 * port.
 */
export function podFacts(behind: Backends, nodes: Iterable<Node>): readonly Fact[] {
  const { pods, isAll, ports } = behind
  const ready = pods.filter(({ isReady }) => isReady).length
  const why = sentenceFor(whyUnready(behind, nodes))
  const count = `${ready} of ${isAll ? '' : 'the first '}${pods.length} ${ready === 1 ? 'is' : 'are'} ready`
  return [fact(why === '' ? ready > 0 || null : false, why || count), ...ports.map(portFact)]
}
