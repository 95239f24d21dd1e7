// SPDX-License-Identifier: Apache-2.0
/**
 * Writes and reads the annotations of the Event `nodeAssigned`. Tenants can create Events about their Services, so the
 * reader validates the annotations.
 */
import type { CoreV1Event } from '@kubernetes/client-node'
import * as v from 'valibot'
import type { Json } from '../lib/kube-json.ts'
import { Name, parseOrNull } from '../model/schema.ts'
import { AddressMove } from './address-move.ts'

/** A move of a Layer 2 Service to `node`. */
export type AnnouncerChangeRow = AddressMove & Readonly<{ service: string; node: string }>

/** The node that starts to announce a Service. `move` is absent for a first announcement, and with BGP. */
export type Announcer = Readonly<{ node: string; protocol: 'layer2' | 'bgp'; move?: AddressMove | undefined }>

const NODE_ANNOTATION = 'metallb.io/announcing-node'
const PROTOCOL_ANNOTATION = 'metallb.io/announcing-protocol'
const MOVE_ANNOTATION = 'metallb.io/move'

const MoveAnnotations = v.object({
  [NODE_ANNOTATION]: Name,
  [MOVE_ANNOTATION]: v.pipe(v.string(), v.parseJson(), AddressMove),
})

/** Returns the annotations that name the node which starts to announce a Service, its protocol, and the move. */
export function buildNodeAssignedAnnotations({ node, protocol, move }: Announcer): Readonly<Record<string, string>> {
  return {
    [NODE_ANNOTATION]: node,
    [PROTOCOL_ANNOTATION]: protocol,
    ...(move && { [MOVE_ANNOTATION]: JSON.stringify(move) }),
  }
}

/**
 * Parses an untrusted Event into a list of the one move that it reports. The list is empty for a first announcement,
 * for invalid annotations, and for the Events of MetalLB's speakers, which have none.
 */
export function parseNodeAssignedEvent({ metadata, involvedObject }: Json<CoreV1Event>): readonly AnnouncerChangeRow[] {
  const annotations = parseOrNull(MoveAnnotations, metadata?.annotations)
  if (!annotations) return []

  const service = `${involvedObject?.namespace ?? ''}/${involvedObject?.name ?? ''}`
  return [{ ...annotations[MOVE_ANNOTATION], service, node: annotations[NODE_ANNOTATION] }]
}
