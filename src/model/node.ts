// SPDX-License-Identifier: Apache-2.0
import { type Ip, parseIp } from '../lib/ip.ts'
import { type KubeObject, refOf } from '../lib/object.ts'
import { ObjectProblems, Section } from './read.ts'
import type { Labels } from './selector.ts'

export type Node = Readonly<{
  name: string
  labels: Labels
  /** status.addresses of type InternalIP, in their order. */
  addresses: readonly Ip[]
  /** Condition NetworkUnavailable is True. */
  networkUnavailable: boolean
  /** Condition Ready is Unknown: Kubernetes has not heard from the node for a while. */
  isLost: boolean
  /** The node is not ready, and has the taint node.kubernetes.io/out-of-service: somebody knows that it is off. */
  outOfService: boolean
  /** Carries the label node.kubernetes.io/exclude-from-external-load-balancers, whatever its value. */
  excluded: boolean
  /** The node is about to go, so traffic has to be moved away first. A plain cordon does not mean that. */
  leaving: 'deleted' | 'shuttingDown' | null
  /** The value of the annotation metallb.io/drain, which asks for the same; null: it is absent, or `false`. */
  drain: string | null
  /** The value of the annotation metallb.io/settle: each new value ends the wait of --l2-failback. Null: it is absent. */
  settle: string | null
  /** No Pods are placed on the node (`kubectl cordon`). */
  cordoned: boolean
}>

/** Asks a speaker to hand over what its node announces. The value says why, for people. */
export const DRAIN_ANNOTATION = 'metallb.io/drain'

const SETTLE_ANNOTATION = 'metallb.io/settle'

/** A Node with this label announces nothing. */
export const EXCLUDE_LABEL = 'node.kubernetes.io/exclude-from-external-load-balancers'

/** Autoscalers put these on a node before they empty and delete it. For Karpenter, the one before v1 is included. */
const DELETION_TAINTS: ReadonlySet<string> = new Set([
  'ToBeDeletedByClusterAutoscaler',
  'karpenter.sh/disrupted',
  'karpenter.sh/disruption',
])
/** The cloud provider reports that the machine is off, or shutting down. */
const SHUTDOWN_TAINT = 'node.cloudprovider.kubernetes.io/shutdown'
/** Kubernetes acts on this taint only while the node is not ready. It may still be there when the node is back. */
export const OUT_OF_SERVICE_TAINT = 'node.kubernetes.io/out-of-service'
/** A kubelet reports this during its graceful shutdown: in the message, or by its manual in the reason. */
const SHUTDOWN_WORDS = 'node is shutting down'

/** Reads a Node. Status fields and taints in an unknown form count as absent: the node's labels still matter. */
export function parseNode(object: KubeObject): Node {
  const { name, labels, annotations } = object.metadata
  const status = new Section(object.status, 'status', new ObjectProblems(refOf(object)))
  const addresses = status.sections('addresses').flatMap((address) => {
    const ip = address.string('type') === 'InternalIP' ? parseIp(address.string('address') ?? '') : undefined
    return ip ? [ip] : []
  })
  const says = (type: string, word: string) =>
    status.sections('conditions').some((one) => one.string('type') === type && one.string('status') === word)
  const spec = new Section(object['spec'], 'spec', new ObjectProblems(refOf(object)))
  const drain = Object.hasOwn(annotations, DRAIN_ANNOTATION) ? annotations[DRAIN_ANNOTATION] : undefined
  const taints = spec.sections('taints').map((taint) => taint.string('key') ?? '')
  const isLost = says('Ready', 'Unknown')
  return {
    name,
    labels,
    addresses,
    networkUnavailable: says('NetworkUnavailable', 'True'),
    isLost,
    outOfService: (isLost || says('Ready', 'False')) && taints.includes(OUT_OF_SERVICE_TAINT),
    excluded: Object.hasOwn(labels, EXCLUDE_LABEL),
    leaving: leavingOf(object, { taints, status }),
    drain: drain === undefined || drain === 'false' ? null : drain,
    settle: annotations[SETTLE_ANNOTATION] ?? null,
    cordoned: spec.boolean('unschedulable') ?? false,
  }
}

/** Whether the speaker of the node hands over what it announces. `onCordon`: --drain-on-cordon. */
export function isDrained({ drain, cordoned }: Node, { onCordon }: Readonly<{ onCordon: boolean }>): boolean {
  return drain !== null || (onCordon && cordoned)
}

/** The names of the drained nodes. */
export function drainedNodes(nodes: ReadonlyMap<string, Node>, { onCordon = false } = {}): ReadonlySet<string> {
  const drained = nodes.values().filter((node) => isDrained(node, { onCordon }))
  return new Set(drained.map(({ name }) => name))
}

function leavingOf(
  object: KubeObject,
  { taints, status }: Readonly<{ taints: readonly string[]; status: Section }>,
): Node['leaving'] {
  if (object.metadata.deletionTimestamp !== undefined || taints.some((key) => DELETION_TAINTS.has(key)))
    return 'deleted'
  const saysSo = status.sections('conditions').some((condition) => {
    if (condition.string('type') !== 'Ready' || condition.string('status') !== 'False') return false
    return ['reason', 'message'].some((key) => condition.string(key)?.includes(SHUTDOWN_WORDS))
  })
  return saysSo || taints.includes(SHUTDOWN_TAINT) ? 'shuttingDown' : null
}

const CONTROL_PLANE = ['node-role.kubernetes.io/control-plane', 'node-role.kubernetes.io/master']

/**
 * Whether all Nodes are control-plane nodes with the exclude label. kubeadm, Talos and k3s set it, and in such a
 * cluster no node could announce anything.
 */
export function excludesEverybody(nodes: ReadonlyMap<string, Node>): boolean {
  if (nodes.size === 0) return false
  return nodes.values().every(({ excluded, labels }) => {
    return excluded && CONTROL_PLANE.some((role) => Object.hasOwn(labels, role))
  })
}

/** Whether the exclude label is ignored: by `--ignore-exclude-lb`, or if that is null, because of these Nodes. */
export function ignoresExcludeLabel(given: boolean | null, nodes: ReadonlyMap<string, Node>): boolean {
  return given ?? excludesEverybody(nodes)
}

/** Whether two sets of node names overlap. While no node is known, they count as overlapping. */
export function shareNode(a: ReadonlySet<string>, b: ReadonlySet<string>, nodes: ReadonlyMap<string, Node>): boolean {
  return nodes.size === 0 || !a.isDisjointFrom(b)
}
