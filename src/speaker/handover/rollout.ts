// SPDX-License-Identifier: Apache-2.0
/** Decides from the Pods of a rollout whether a new speaker must stand by, and whether it may replace the old one. */
import type { V1Pod } from '@kubernetes/client-node'
import { findPredecessor, listActivePodsOfRevision } from '../../daemon/speaker-pods.ts'
import { isPodReady, type Json } from '../../lib/kube-json.ts'

/**
 * What a new speaker knows of the rollout:
 * - `alone`: no older speaker runs on its node.
 * - `failing`: a speaker that the rollout has put in place on another node is not ready.
 * - `unverified`: those speakers are ready, but one of them has not yet reported a valid configuration.
 * - `working`: all of them are ready and have reported a valid configuration.
 */
export type RolloutState = 'alone' | 'failing' | 'unverified' | 'working'

/**
 * Returns the state of the rollout as the Pod `podName` sees it. `verified` holds the UIDs of the Pods that own a valid
 * ConfigurationState. A standby is ready before it has worked, so Kubernetes alone would let a bad version reach every
 * node.
 */
export function assessRollout(
  podName: string,
  pods: readonly Json<V1Pod>[],
  verified: ReadonlySet<unknown>,
): RolloutState {
  const own = pods.find((pod) => pod.metadata?.name === podName)
  if (!own || !findPredecessor(own, pods)) return 'alone'

  // Other standbys do not count, or two of them could wait for each other.
  const updated = listActivePodsOfRevision(own, pods)
  if (!updated.every(isPodReady)) return 'failing'
  return updated.every((pod) => verified.has(pod.metadata?.uid)) ? 'working' : 'unverified'
}
