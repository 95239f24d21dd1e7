// SPDX-License-Identifier: Apache-2.0
/**
 * Plans the removal of MetalLB's FRR from the nodes during a migration. MetalLB 0.16 runs all BGP sessions in a
 * separate DaemonSet. A router accepts one session per node, so a metallb-ts speaker can only connect after FRR has
 * left its node. Nodes are migrated one at a time, so that the others keep their routes.
 */
import type { V1Pod } from '@kubernetes/client-node'
import { isMetallbTsPod } from '../../daemon/speaker-pods.ts'
import { isPodReady, type Json } from '../../lib/kube-json.ts'

/**
 * The FRR and speaker Pods on each node, keyed by node name. This is the input for planning the next FRR removal step.
 */
export type FrrRemovalState = Readonly<{
  /** Nodes that run a Pod of the FRR DaemonSet. */
  running: ReadonlySet<string>
  /** Nodes that have been excluded from the FRR DaemonSet. */
  excluded: ReadonlySet<string>
  speakers: ReadonlyMap<string, SpeakerPodMigrationState>
  /** Time since the last node was excluded, in milliseconds. */
  sinceLastExclusionMs: number
  /** Time that a speaker needs to establish its BGP sessions after FRR has left its node, in milliseconds. */
  sessionSetupMs: number
}>

export type SpeakerPodMigrationState = Readonly<{
  /** False for an upstream MetalLB speaker, which announces through FRR. */
  isMetallbTs: boolean
  isReady: boolean
}>

export type FrrRemovalStep =
  | Readonly<{ type: 'exclude'; node: string }>
  /** No node needs the FRR DaemonSet any more. */
  | Readonly<{ type: 'delete' }>
  | Readonly<{ type: 'wait'; reason: string }>

/** Time after its exclusion at which a node that has not finished its migration counts as stuck. */
const NODE_TIMEOUT_MS = 30_000

/** Returns the next step in removing MetalLB's FRR: exclude a node, wait, or delete the DaemonSet. */
export function planFrrRemovalStep({
  running,
  excluded,
  speakers,
  sinceLastExclusionMs,
  sessionSetupMs,
}: FrrRemovalState): FrrRemovalStep {
  // FRR can leave a node whose speaker has been replaced by one of metallb-ts.
  const candidates = [...running].filter((node) => speakers.get(node)?.isMetallbTs && !excluded.has(node)).toSorted()

  // A candidate's routes do not follow the Services until FRR leaves it. So if the last excluded node is stuck, a
  // candidate with a ready speaker goes ahead.
  const readyCandidate = candidates.find((node) => isReady(speakers, node))
  if (readyCandidate !== undefined && sinceLastExclusionMs >= NODE_TIMEOUT_MS) {
    return { type: 'exclude', node: readyCandidate }
  }

  // Otherwise, the nodes that are already excluded must finish their migration first.
  const terminating = [...excluded].find((node) => running.has(node))
  if (terminating !== undefined) return wait(`the FRR Pod on ${terminating} is terminating`)

  // A starting speaker becomes ready when its sessions are established or a router has timed out.
  const unready = [...excluded].find((node) => speakers.get(node)?.isReady === false)
  if (unready !== undefined) return wait(`the speaker of ${unready} is not ready`)

  if (excluded.size > 0 && sinceLastExclusionMs < sessionSetupMs) {
    return wait('the last node is establishing its sessions')
  }

  if (running.size === 0) return { type: 'delete' }

  // Prefer a speaker that is not ready: it is waiting for its sessions, and blocks the speaker rollout.
  const next = candidates.find((node) => !isReady(speakers, node)) ?? candidates[0]
  if (next !== undefined) return { type: 'exclude', node: next }

  const upstreamNode = [...speakers].find(([, { isMetallbTs }]) => !isMetallbTs)?.[0]
  if (upstreamNode !== undefined) return wait(`the speaker of ${upstreamNode} is still MetalLB's`)

  // The nodes that still run FRR have no speaker. Once all speakers are ready, the rollout is over, so these nodes will
  // not get a speaker.
  const [nodeWithoutSpeaker = ''] = [...running].toSorted()
  const isRolledOut = [...speakers.values()].every((speaker) => speaker.isReady)
  return isRolledOut ? { type: 'exclude', node: nodeWithoutSpeaker } : wait(`${nodeWithoutSpeaker} has no speaker yet`)
}

function wait(reason: string): FrrRemovalStep {
  return { type: 'wait', reason }
}

function isReady(speakers: FrrRemovalState['speakers'], node: string): boolean {
  return speakers.get(node)?.isReady === true
}

/** Returns whether a speaker Pod belongs to metallb-ts and whether it is ready. */
export function parseSpeakerPodMigrationState(pod: Json<V1Pod>): SpeakerPodMigrationState {
  return {
    isMetallbTs: isMetallbTsPod(pod),
    isReady: isPodReady(pod),
  }
}
