// SPDX-License-Identifier: Apache-2.0
import type { IpFamily } from '../net/ip.ts'

/** IP families of a list of addresses. `dual` means exactly one IPv4 and one IPv6 address. */
export type FamilySet = IpFamily | 'dual'

/**
 * Returns the family set of a list of IP families, or null unless the list has one entry or one entry of each family.
 */
export function toFamilySet(families: readonly IpFamily[]): FamilySet | null {
  const [first, second] = families
  if (first === undefined || families.length > 2) return null
  if (second === undefined) return first
  return first === second ? null : 'dual'
}

/**
 * Returns the IP families of a family set with IPv4 first, which is the order of addresses that are assigned together.
 */
export function listFamilies(familySet: FamilySet): readonly IpFamily[] {
  return familySet === 'dual' ? ['ipv4', 'ipv6'] : [familySet]
}

/** Returns the primary IP family of a Service: the first entry of spec.ipFamilies, or IPv4 if the list is empty. */
export function getPrimaryFamily(ipFamilies: readonly IpFamily[]): IpFamily {
  return ipFamilies[0] ?? 'ipv4'
}
