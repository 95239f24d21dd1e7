// SPDX-License-Identifier: Apache-2.0
/**
 * Plans the removal of MetalLB's FRR from the nodes during a migration. MetalLB 0.16 runs all BGP sessions in a
 * separate DaemonSet. A router accepts one session per node, so a metallb-ts speaker can only connect after FRR has
 * left its node. Nodes are migrated one at a time, so that the others keep their routes.
 */
import { conditionOf } from '../../lib/object.ts'
import { fieldAt, fieldsOf, listAt, textAt } from '../../lib/unchecked.ts'

/**
 * The FRR and speaker Pods on each node, keyed by node name. This is the input for planning the next FRR removal step.
 */
export type OldFrrScene = Readonly<{
  /** Nodes that run a Pod of the FRR DaemonSet. */
  running: ReadonlySet<string>
  /** Nodes that have been excluded from the FRR DaemonSet. */
  excluded: ReadonlySet<string>
  speakers: ReadonlyMap<string, SpeakerPod>
  /** Time since the last node was excluded, in milliseconds. */
  restedMs: number
  /** Time that a speaker needs to establish its BGP sessions after FRR has left its node, in milliseconds. */
  pauseMs: number
}>

export type SpeakerPod = Readonly<{
  /** False for an upstream MetalLB speaker, which announces through FRR. */
  isOurs: boolean
  isReady: boolean
}>

export type OldFrrStep =
  | Readonly<{ type: 'exclude'; node: string }>
  /** No node needs the FRR DaemonSet any more. */
  | Readonly<{ type: 'delete' }>
  | Readonly<{ type: 'wait'; why: string }>

/** Returns the next step in removing MetalLB's FRR: exclude a node, wait, or delete the DaemonSet. */
export function nextOldFrrStep({ running, excluded, speakers, restedMs, pauseMs }: OldFrrScene): OldFrrStep {
  const busy = [...excluded].find((node) => running.has(node))
  if (busy !== undefined) return wait(`the FRR of ${busy} is ending`)
  // A starting speaker becomes ready when its sessions are established or a router has timed out.
  const unready = [...excluded].find((node) => speakers.get(node)?.isReady === false)
  if (unready !== undefined) return wait(`the speaker of ${unready} is not ready`)
  if (excluded.size > 0 && restedMs < pauseMs) return wait('the last node gets its sessions')
  if (running.size === 0) return { type: 'delete' }
  const due = [...running].filter((node) => speakers.get(node)?.isOurs === true).toSorted()
  // Prefer a speaker that is not ready: it is waiting for its sessions, and blocks the speaker rollout.
  const [next] = due.toSorted((a, b) => Number(isReady(speakers, a)) - Number(isReady(speakers, b)))
  if (next !== undefined) return { type: 'exclude', node: next }
  const old = [...speakers].find(([, { isOurs }]) => !isOurs)?.[0]
  if (old !== undefined) return wait(`the speaker of ${old} is still MetalLB's`)
  const [unserved = ''] = [...running].toSorted()
  const isRolledOut = [...speakers.values()].every((speaker) => speaker.isReady)
  return isRolledOut ? { type: 'exclude', node: unserved } : wait(`${unserved} has no speaker yet`)
}

function wait(why: string): OldFrrStep {
  return { type: 'wait', why }
}

function isReady(speakers: OldFrrScene['speakers'], node: string): boolean {
  return speakers.get(node)?.isReady === true
}

/**
 * Returns whether a speaker Pod belongs to metallb-ts and whether it is ready. MetalLB's speakers are recognized by
 * their termination grace period of 0.
 */
export function speakerPodOf(pod: unknown): SpeakerPod {
  return {
    isOurs: fieldAt(pod, 'spec', 'terminationGracePeriodSeconds') !== 0,
    isReady: conditionOf(pod, 'Ready')['status'] === 'True',
  }
}

const AFFINITY = ['affinity', 'nodeAffinity'] as const
const REQUIRED = 'requiredDuringSchedulingIgnoredDuringExecution'
const NAME = 'metadata.name'

/** Returns the nodes that a DaemonSet's node affinity excludes by name. */
export function excludedFrom(daemonSet: unknown): ReadonlySet<string> {
  const [term] = termsOf(daemonSet)
  const fields = listAt(term, 'matchFields').filter((one) => textAt(one, 'operator') === 'NotIn')
  return new Set(fields.flatMap((one) => listAt(one, 'values')).map(String))
}

/**
 * Builds a merge patch that excludes one more node from a DaemonSet, so that its Pod there is deleted. The patch sets
 * the `OnDelete` update strategy, because the template change would otherwise restart the other Pods. Each node needs a
 * separate `matchFields` entry, which accepts only one value.
 */
export function withoutNode(daemonSet: unknown, node: string): object {
  const own = { key: NAME, operator: 'NotIn', values: [node] }
  const known = termsOf(daemonSet).map(fieldsOf)
  const terms = known.length === 0 ? [{}] : known
  const nodeSelectorTerms = terms.map((term) => ({ ...term, matchFields: [...listAt(term, 'matchFields'), own] }))
  const affinity = { nodeAffinity: { [REQUIRED]: { nodeSelectorTerms } } }
  return {
    metadata: { resourceVersion: textAt(daemonSet, 'metadata', 'resourceVersion') },
    spec: { updateStrategy: { type: 'OnDelete', rollingUpdate: null }, template: { spec: { affinity } } },
  }
}

function termsOf(daemonSet: unknown): readonly unknown[] {
  return listAt(daemonSet, 'spec', 'template', 'spec', ...AFFINITY, REQUIRED, 'nodeSelectorTerms')
}
