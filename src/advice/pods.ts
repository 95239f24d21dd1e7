// SPDX-License-Identifier: Apache-2.0
/** What is behind a Service: who may get in, why its Pods are not ready, and whether they answer on its ports. */
import { fieldAt, listAt, textAt, textsOf } from '../lib/unchecked.ts'
import type { Node } from '../model/node.ts'
import type { Labels } from '../model/selector.ts'
import { list, quote, shorten } from '../model/wording.ts'
import type { Fact } from './explain-document.ts'
import { type Finding, type Remedy, sentenceFor } from './finding.ts'
import type { ServiceRow } from './status-document.ts'

/** The little that is kept of a Pod. */
export type PodSight = Readonly<{
  name: string
  /** As its kubelet reports it; '' if it has none. */
  address: string
  isReady: boolean
  /** Why a container does not run, such as `ImagePullBackOff`; '' if all run. */
  waiting: string
  /** What the scheduler says if it finds no node; '' if it has found one. */
  unplaced: string
  nodeSelector: Labels
  /** The TCP ports that its containers declare. */
  ports: readonly Readonly<{ name: string; port: number }>[]
}>

/**
 * What ready Pods do with a connection to a targetPort. `undeclared`: no container has a port with this name. `silent`
 * tells nothing, since a NetworkPolicy may drop it. `instead`: another port, on which a Pod that refuses does answer.
 */
export type PortSight = Readonly<{
  target: number | string
  answer: 'open' | 'refused' | 'undeclared' | 'silent'
  instead?: number
}>

/** `isAll`: the selector matches no further Pods. */
export type Backends = Readonly<{
  selector: Labels
  pods: readonly PodSight[]
  isAll: boolean
  ports: readonly PortSight[]
}>

const MOST_PORTS = 16
const LONGEST_REASON = 200

/** Reads a Pod as the API server has it. */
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

/** Why no Pod serves, and what mends it; '' if one is ready, or may be. */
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

/** Gives a Service without endpoints the reason of its Pods, in place of the general advice. */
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

/** The ports of a Service on which certainly no Pod answers. */
export function portFindings(service: string, { ports }: Backends): readonly Finding[] {
  return ports.map(portFact).flatMap(({ holds, text: message }) => {
    const concerns = [`Service ${service}`]
    return holds === false ? { code: 'targetPortClosed', severity: 'error', message, fix: '', concerns } : []
  })
}

/** What keeps clients out, but may be intended. `spec` is that of the Service. */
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

/** For `explain`: how many Pods are ready, and what they do with each port. */
export function podFacts(behind: Backends, nodes: Iterable<Node>): readonly Fact[] {
  const { pods, isAll, ports } = behind
  const ready = pods.filter(({ isReady }) => isReady).length
  const why = sentenceFor(whyUnready(behind, nodes))
  const count = `${ready} of ${isAll ? '' : 'the first '}${pods.length} ${ready === 1 ? 'is' : 'are'} ready`
  return [fact(why === '' ? ready > 0 || null : false, why || count), ...ports.map(portFact)]
}
