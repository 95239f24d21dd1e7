// SPDX-License-Identifier: Apache-2.0
/**
 * The networks to which no remote cluster may direct traffic. The fleet controller applies the list to health checks,
 * DNS and the balancer (remote-address-allowlist.ts).
 */

/**
 * Maps each forbidden CIDR (RFC 6890) to a description that completes the phrase "192.0.2.1 is". IPv6 addresses that
 * embed an IPv4 address are included because they can reach any IPv4 address: IPv4-mapped and NAT64 in ::/8 (RFC 4291,
 * 6052), Teredo (RFC 4380) and 6to4 (RFC 3056).
 */
export const FORBIDDEN_NETWORKS: Readonly<Record<string, string>> = {
  '0.0.0.0/8': 'reserved',
  '127.0.0.0/8': 'a loopback address',
  '169.254.0.0/16': 'link-local',
  '192.0.0.0/24': 'reserved',
  '224.0.0.0/4': 'a multicast address',
  '240.0.0.0/4': 'reserved',
  '::/8': 'in the special-purpose network ::/8 (loopback, IPv4-mapped, NAT64)',
  '2001::/32': 'a Teredo address',
  '2002::/16': 'a 6to4 address',
  'fe80::/10': 'link-local',
  'ff00::/8': 'a multicast address',
  // Cloud metadata servers outside the link-local ranges. They hand out credentials without authentication.
  '100.100.100.200/32': 'a metadata server',
  '168.63.129.16/32': 'a metadata server',
  'fd00:ec2::/32': 'a metadata server',
  'fd20:ce::254/128': 'a metadata server',
}
