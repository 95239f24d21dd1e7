// SPDX-License-Identifier: Apache-2.0
/** Recognizes an unfinished `revert-to-metallb`, during which the controller is already MetalLB's. */
import type { V1DaemonSet } from '@kubernetes/client-node'
import type { KubeApi } from '../../kube/api.ts'
import { DAEMON_SETS } from '../../kube/api-resources.ts'
import { listObjects } from '../../kube/objects.ts'
import type { Json } from '../../lib/kube-json.ts'
import { ignoreForbidden } from './permissions.ts'

/** Annotation of the speaker DaemonSet with the checkpoint of an unfinished revert. */
export const REVERT_ANNOTATION = 'metallb.io/revert-to-metallb'

/** Returns whether a DaemonSet leaves it to the user to delete its outdated Pods. */
export function hasOnDeleteStrategy(daemonSet: Json<V1DaemonSet>): boolean {
  return daemonSet.spec?.updateStrategy?.type === 'OnDelete'
}

/**
 * Returns whether a revert to MetalLB has changed the speaker DaemonSet and has not finished. The revert annotation
 * alone is not enough evidence, because it remains after a failed Helm upgrade and after a return to metallb-ts.
 */
export function isRevertInProgress(daemonSet: Json<V1DaemonSet>): boolean {
  return hasOnDeleteStrategy(daemonSet) && Boolean(daemonSet.metadata?.annotations?.[REVERT_ANNOTATION])
}

/**
 * Says in one line that a revert is in progress. Returns null if no revert is in progress, or if the user may not list
 * DaemonSets. Throws KubeError.
 */
export async function describeRevertInProgress(api: KubeApi, namespace: string): Promise<string | null> {
  const daemonSets = await ignoreForbidden(listObjects(api, DAEMON_SETS, { namespace }))
  if (!daemonSets?.some(isRevertInProgress)) return null
  return (
    `a revert to MetalLB is in progress in namespace ${namespace}, so no controller of metallb-ts runs. ` +
    'If revert-to-metallb has stopped, run it again with the same arguments'
  )
}
