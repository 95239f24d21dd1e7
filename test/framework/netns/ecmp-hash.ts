// SPDX-License-Identifier: Apache-2.0
/**
 * Makes a test router choose among equal-cost paths by a packet's headers, as a real router does. Hash policy 1 would
 * use the hash of the sender's socket, because a packet keeps that hash when it crosses a veth pair. A retransmission
 * or a reset could then reach a different node than the rest of its connection.
 */

/** Both addresses, the protocol and both ports, as a mask for fib_multipath_hash_fields. */
const FIVE_TUPLE = 0x37

/** The settings for `HostConfig.sysctls`. They need Linux 5.14, so the demos do without them. */
export const ECMP_HASH_SYSCTLS = { fib_multipath_hash_fields: FIVE_TUPLE, fib_multipath_hash_policy: 3 }

/** Returns `ECMP_HASH_SYSCTLS` as arguments of `sysctl -w`, optionally with another mask of header fields. */
export function formatEcmpHashSysctls(family: 'ipv4' | 'ipv6', fields = FIVE_TUPLE): string[] {
  const settings = { ...ECMP_HASH_SYSCTLS, fib_multipath_hash_fields: fields }
  return Object.entries(settings).map(([key, value]) => `net.${family}.${key}=${value}`)
}
