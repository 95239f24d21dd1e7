// SPDX-License-Identifier: Apache-2.0
import type { Family } from '../lib/ip.ts'

/** IP families of a list of addresses. `dual` means exactly one IPv4 and one IPv6 address. */
export type Stack = Family | 'dual'

/**
 * Returns the family set of a list of IP families, or null unless the list has one entry or one entry of each family.
 */
export function stackOf(families: readonly Family[]): Stack | null {
  const [one, two] = families
  if (one === undefined || families.length > 2) return null
  if (two === undefined) return one
  return one === two ? null : 'dual'
}

/**
 * Returns the IP families of a family set with IPv4 first, which is the order of addresses that are assigned together.
 */
export function familiesOf(stack: Stack): readonly Family[] {
  return stack === 'dual' ? ['ipv4', 'ipv6'] : [stack]
}

/** Returns the primary IP family of a Service: the first entry of spec.ipFamilies, or IPv4 if the list is empty. */
export function primaryOf(ipFamilies: readonly Family[]): Family {
  return ipFamilies[0] ?? 'ipv4'
}
