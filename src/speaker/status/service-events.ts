// SPDX-License-Identifier: Apache-2.0
/** Builds a speaker's Events about Services. */
import { describeMove } from '../../findings/address-move-text.ts'
import { type Announcer, buildNodeAssignedAnnotations } from '../../findings/node-assigned-event.ts'
import type { EventWrite } from '../../lib/kube-object.ts'

type EventContent = Pick<EventWrite, 'type' | 'reason' | 'message' | 'annotations'>

/** Builds an Event about the Service `key` (`namespace/name`). `uid` is empty if it is unknown. */
export function buildServiceEvent(key: string, uid: string, content: EventContent): EventWrite {
  const [namespace = '', name = ''] = key.split('/')
  return { object: { kind: 'Service', namespace, name }, ...content, ...(uid === '' ? {} : { uid }) }
}

/**
 * Builds MetalLB's `nodeAssigned` Event. This speaker emits it when an announcement starts, whereas MetalLB emits it on
 * every reconcile. The message of a move contains its time, so that no two moves are counted as one repeated Event.
 */
export function buildNodeAssignedEvent(
  key: string,
  uid: string,
  { node, protocol, move, detail = move ? `: ${describeMove(move)}` : '' }: Announcer & Readonly<{ detail?: string }>,
): EventWrite {
  const message = `announcing from node "${node}" with protocol "${protocol}"${detail}`
  const annotations = buildNodeAssignedAnnotations({ node, protocol, move })
  return buildServiceEvent(key, uid, { type: 'Normal', reason: 'nodeAssigned', message, annotations })
}
