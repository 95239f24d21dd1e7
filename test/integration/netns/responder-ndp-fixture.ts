// SPDX-License-Identifier: Apache-2.0
/** Addresses, links and frames for the packet-level tests of the NDP responder. */
import { encodeNdpFrame, getSolicitedNodeGroup, type NeighborSolicitation } from '../../../src/l2/ndp.ts'
import { enableIpv6 } from '../../framework/netns/network-namespace.ts'
import { createTemporaryVethPair } from './responder-fixture.ts'

export const VIP = '2001:db8::1'
export const HOST_MAC = '02:00:00:00:00:ff'
export const CLIENT = '2001:db8::9/64'

/** Creates a veth pair with IPv6 enabled on the near end. */
export function createIpv6Link(near: string, far: string): void {
  createTemporaryVethPair(near, far)
  enableIpv6(near)
}

/** Encodes a neighbor solicitation for `VIP` from `HOST_MAC`. */
export const buildSolicitation = (fields: Partial<NeighborSolicitation> = {}): Uint8Array =>
  encodeNdpFrame({
    type: 'solicitation',
    ...getSolicitedNodeGroup(VIP),
    source: HOST_MAC,
    sourceIp: '2001:db8::99',
    target: VIP,
    linkLayer: HOST_MAC,
    ...fields,
  })
