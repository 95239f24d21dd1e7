// SPDX-License-Identifier: Apache-2.0
/** Writes the annotations of the Event `nodeAssigned`. */
import type { AddressMove } from './address-move.ts'

/** The node that starts to announce a Service. `move` is absent for a first announcement, and with BGP. */
export type Announcer = Readonly<{ node: string; protocol: 'layer2' | 'bgp'; move?: AddressMove | undefined }>

const NODE_ANNOTATION = 'metallb.io/announcing-node'
const PROTOCOL_ANNOTATION = 'metallb.io/announcing-protocol'
const MOVE_ANNOTATION = 'metallb.io/move'

/** Returns the annotations that name the node which starts to announce a Service, its protocol, and the move. */
export function buildNodeAssignedAnnotations({ node, protocol, move }: Announcer): Readonly<Record<string, string>> {
  return {
    [NODE_ANNOTATION]: node,
    [PROTOCOL_ANNOTATION]: protocol,
    ...(move && { [MOVE_ANNOTATION]: JSON.stringify(move) }),
  }
}
