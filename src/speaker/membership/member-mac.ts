// SPDX-License-Identifier: Apache-2.0
/** Recognizes the MAC addresses of the members' nodes. */
import type { MemberView } from '../../gossip/memberlist.ts'
import { decodeSpeakerMetadata } from '../../plan/members/node-meta.ts'

/**
 * Returns whether a MAC address belongs to a member's node. MetalLB's speakers publish no MAC addresses, so `lookUpMac`
 * finds theirs in the kernel's neighbor table.
 */
export function isMacOfMember(
  mac: string,
  { meta, address }: MemberView,
  lookUpMac: (address: string) => string | null,
): boolean {
  return decodeSpeakerMetadata(meta)?.macs.includes(mac) ?? lookUpMac(address) === mac
}
