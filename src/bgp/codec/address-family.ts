// SPDX-License-Identifier: Apache-2.0
/**
 * Converts between address families and their AFI and SAFI numbers (RFC 4760 §3). AFI 1 is IPv4, AFI 2 is IPv6, and
 * SAFI 1 is unicast.
 */
import type { AddressFamily } from './message-types.ts'

export const SAFI_UNICAST = 1

/** Returns the address family for an AFI and SAFI, or null if the combination is unsupported. */
export function toAddressFamily(afi: number, safi: number): AddressFamily | null {
  if (safi !== SAFI_UNICAST || afi < 1 || afi > 2) return null
  return afi === 1 ? 'ipv4' : 'ipv6'
}

/** Returns the address family identifier (AFI): 1 for IPv4 and 2 for IPv6. */
export function toAfi(family: AddressFamily): 1 | 2 {
  return family === 'ipv4' ? 1 : 2
}
