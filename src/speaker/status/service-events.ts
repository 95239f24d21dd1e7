// SPDX-License-Identifier: Apache-2.0
/** Builds a speaker's Events about Services. */
import { buildNodeAssignedAnnotations } from '../../findings/node-assigned-event.ts'
import type { EventWrite } from '../../lib/kube-object.ts'

type EventContent = Pick<EventWrite, 'type' | 'reason' | 'message' | 'annotations'>

/** Builds an Event about the Service `key` (`namespace/name`). `uid` is empty if it is unknown. */
export function buildServiceEvent(key: string, uid: string, content: EventContent): EventWrite {
  const [namespace = '', name = ''] = key.split('/')
  return { object: { kind: 'Service', namespace, name }, ...content, ...(uid === '' ? {} : { uid }) }
}

/**
 * Builds MetalLB's `nodeAssigned` Event. This speaker emits it when an announcement starts, whereas MetalLB emits it on
 * every reconcile.
 */
export function buildNodeAssignedEvent(
  key: string,
  uid: string,
  { node, protocol, detail = '' }: Readonly<{ node: string; protocol: 'layer2' | 'bgp'; detail?: string }>,
): EventWrite {
  const message = `announcing from node "${node}" with protocol "${protocol}"${detail}`
  const annotations = buildNodeAssignedAnnotations({ node, protocol })
  return buildServiceEvent(key, uid, { type: 'Normal', reason: 'nodeAssigned', message, annotations })
}
