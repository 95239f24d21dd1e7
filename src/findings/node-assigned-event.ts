// SPDX-License-Identifier: Apache-2.0
/**
 * Writes and reads the annotations of the Event `nodeAssigned`. Tenants can create Events about their Services, so the
 * reader validates the annotations.
 */
import type { CoreV1Event } from '@kubernetes/client-node'
import * as v from 'valibot'
import type { Json } from '../lib/kube-json.ts'
import { Name, parseOrNull } from '../model/schema.ts'

export type AnnouncerChangeRow = Readonly<{
  at: string
  service: string
  node: string
  protocol: 'layer2' | 'bgp'
}>

type Announcer = Pick<AnnouncerChangeRow, 'node' | 'protocol'>

const NODE_ANNOTATION = 'metallb.io/announcing-node'
const PROTOCOL_ANNOTATION = 'metallb.io/announcing-protocol'

const Annotations = v.object({ [NODE_ANNOTATION]: Name, [PROTOCOL_ANNOTATION]: v.picklist(['layer2', 'bgp']) })

/** Returns the annotations that name the node which starts to announce a Service, and its protocol. */
export function buildNodeAssignedAnnotations({ node, protocol }: Announcer): v.InferOutput<typeof Annotations> {
  return { [NODE_ANNOTATION]: node, [PROTOCOL_ANNOTATION]: protocol }
}

/**
 * Parses an untrusted Event into the times at which the Service moved to the Event's node, the latest first. A repeated
 * Event keeps only the times of the first and the last move. Returns an empty list if the Event lacks a time or valid
 * annotations. MetalLB's speakers do not write the annotations.
 */
export function parseNodeAssignedEvent(event: Json<CoreV1Event>): readonly AnnouncerChangeRow[] {
  const { metadata, involvedObject, firstTimestamp, lastTimestamp, count = 1 } = event
  const annotations = parseOrNull(Annotations, metadata?.annotations)
  if (!annotations || !lastTimestamp) return []

  const service = `${involvedObject?.namespace ?? ''}/${involvedObject?.name ?? ''}`
  const move = { service, node: annotations[NODE_ANNOTATION], protocol: annotations[PROTOCOL_ANNOTATION] }
  const last = { ...move, at: lastTimestamp }
  return count > 1 && firstTimestamp ? [last, { ...move, at: firstTimestamp }] : [last]
}
