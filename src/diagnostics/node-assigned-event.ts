// SPDX-License-Identifier: Apache-2.0
/**
 * Writes and reads the annotations of the Event `nodeAssigned`. Tenants can create Events about their Services, so the
 * reader validates them.
 */
import type { CoreV1Event } from '@kubernetes/client-node'
import * as v from 'valibot'
import type { Json } from '../lib/kube-json.ts'
import { Name, parseOrNull } from '../model/schema.ts'
import type { AnnouncerChangeRow } from './status-response.ts'

type Announcer = Pick<AnnouncerChangeRow, 'node' | 'protocol'>

const NODE_ANNOTATION = 'metallb.io/announcing-node'
const PROTOCOL_ANNOTATION = 'metallb.io/announcing-protocol'

const Annotations = v.object({ [NODE_ANNOTATION]: Name, [PROTOCOL_ANNOTATION]: v.picklist(['layer2', 'bgp']) })

/** Returns the annotations that name the node which starts to announce a Service, and its protocol. */
export function buildNodeAssignedAnnotations({ node, protocol }: Announcer): v.InferOutput<typeof Annotations> {
  return { [NODE_ANNOTATION]: node, [PROTOCOL_ANNOTATION]: protocol }
}

/** Parses an untrusted Event. Returns null without a time or valid annotations, which MetalLB's speakers do not write. */
export function parseNodeAssignedEvent({
  metadata,
  involvedObject,
  lastTimestamp,
}: Json<CoreV1Event>): AnnouncerChangeRow | null {
  const annotations = parseOrNull(Annotations, metadata?.annotations)
  if (!annotations || !lastTimestamp) return null
  const service = `${involvedObject?.namespace ?? ''}/${involvedObject?.name ?? ''}`
  return { at: lastTimestamp, service, node: annotations[NODE_ANNOTATION], protocol: annotations[PROTOCOL_ANNOTATION] }
}
