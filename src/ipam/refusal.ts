// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the errors that explain why a Service gets no address. The codes are stable, and docs/errors.md explains each
 * one. A message keeps the phrases that MetalLB users grep for, names both sides of a conflict unless one is in another
 * namespace (model/tenancy.ts), and ends with the smallest change that would fix the problem, if there is one.
 */

import type { Diagnostic } from '../lib/diagnostic.ts'
import { type Family, formatIp, type Ip } from '../lib/ip.ts'
import { describeService, describeServices, isVisibleTo } from '../model/tenancy.ts'
import { alternatives, join, list, quote } from '../model/wording.ts'
import type { Stack } from './family.ts'
import type { SharingConflict, Terms } from './sharing.ts'
import { sentenceAbout, type Taken } from './taken.ts'

/** Codes of the allocation errors that a different pool configuration could prevent. */
export const POOL_REFUSALS = [
  'noPools',
  'unknownPool',
  'poolMismatch',
  'poolNotForService',
  'poolLacksFamily',
  'poolExhausted',
  'noAvailablePool',
  'autoAssignOff',
  'addressInNoPool',
  'addressesInTwoPools',
  'addressAvoided',
] as const
/** Stable codes of all allocation errors, as documented in docs/errors.md. */
export const REFUSAL_CODES = [
  'notConfigured',
  'noClusterIPs',
  'notEnoughClusterIPs',
  'unknownFamily',
  'conflictingRequest',
  'invalidRequest',
  'objectTooLarge',
  'familyMismatch',
  'poolHeldBack',
  ...POOL_REFUSALS,
  'addressInUse',
  'sharingKeyMismatch',
  'trafficPolicyMismatch',
  'portInUse',
  'addressKept',
  'addressReserved',
  'unknownReservation',
  'invalidReservation',
] as const

export type RefusalCode = (typeof REFUSAL_CODES)[number]
/**
 * Reason why a Service gets no address. `withheldAddresses` lists the addresses that it would have if no speaker had
 * reported them as infrastructure, such as a gateway.
 */
export type Refusal = Diagnostic<RefusalCode> & Readonly<{ awaited?: readonly string[] }>

export const FAMILY_NAME: Readonly<Record<Family, string>> = { ipv4: 'IPv4', ipv6: 'IPv6' }
const POOL_ANNOTATION = 'annotation metallb.io/address-pool'
const SHARING_ANNOTATION = 'annotation metallb.io/allow-shared-ip'

/**
 * Maximum number of a Service's addresses that a message lists. A valid Service has at most two, but a status may
 * contain anything.
 */
const MOST_QUOTED = 4

/** Formats addresses, or the invalid strings found instead, as in MetalLB's events: `["192.0.2.1" "2001:db8::1"]`. */
export function quoted(ips: readonly (string | Ip)[]): string {
  const shown = ips.slice(0, MOST_QUOTED).map((ip) => quote(typeof ip === 'string' ? ip : formatIp(ip)))
  return `[${[...shown, ...(ips.length > MOST_QUOTED ? ['…'] : [])].join(' ')}]`
}

/**
 * Returns the error for a cluster that has never had a valid configuration. `blockingError` is the message of an error
 * that prevents one.
 */
export function notConfigured(obstacle: string): Refusal {
  return { code: 'notConfigured', message: `no configuration is in use, as the one there is has errors: ${obstacle}` }
}

/** Returns the error for a cluster without any IPAddressPool. */
export function noPools(): Refusal {
  return { code: 'noPools', message: 'no IPAddressPool is configured: create one' }
}

/** Returns the error for a Service that has no cluster IP yet. */
export function noClusterIPs(): Refusal {
  return { code: 'noClusterIPs', message: 'the Service has no cluster IP yet, and its families are not known without' }
}

/** Returns the error for a RequireDualStack Service that has only `count` cluster IPs. */
export function notEnoughClusterIPs(count: number): Refusal {
  const message = `ipFamilyPolicy RequireDualStack needs a cluster IP of each family, and the Service has ${count}`
  return { code: 'notEnoughClusterIPs', message }
}

/** Returns the error for a Service that is headless, or has neither one cluster IP nor one of each IP family. */
export function unknownFamily(headless: boolean): Refusal {
  const why = headless ? 'it is headless (clusterIP None)' : 'its cluster IPs are not one, or one of each family'
  return { code: 'unknownFamily', message: `the Service has no IP family that an address could match: ${why}` }
}

/** Returns the error for a SingleStack Service that has cluster IPs of both families. */
export function singleStackWithTwo(): Refusal {
  const message =
    'ipFamilyPolicy is SingleStack, but the Service has cluster IPs of both families: make it PreferDualStack'
  return { code: 'familyMismatch', message }
}

/**
 * Returns the error for requested addresses whose IP families differ from `familySet`, the families of the cluster IPs.
 */
export function familyMismatch(ips: readonly Ip[], stack: Stack): Refusal {
  const needs = stack === 'dual' ? 'an IPv4 and an IPv6 address' : `one ${FAMILY_NAME[stack]} address`
  const message = `requested loadBalancer IP(s) ${quoted(ips)} does not match the ipFamily of the service: ask for ${needs}`
  return { code: 'familyMismatch', message }
}

/** Returns the error for a requested pool that is not among the existing `pools`. */
export function unknownPool(name: string, pools: readonly string[]): Refusal {
  return { code: 'unknownPool', message: `unknown pool ${quote(name)}; ${alternatives(name, pools, 'pools')}` }
}

/**
 * Returns the error for a pool whose latest spec would serve the Service, while the configuration error `error` blocks
 * all pool changes.
 */
export function poolHeldBack(name: string, error: string): Refusal {
  const message = `pool ${quote(name)} is not in use as it is now, because an error holds back all changes of pools: ${error}`
  return { code: 'poolHeldBack', message }
}

/** Returns the error for requested addresses that are not in the requested pool. */
export function poolMismatch(ips: readonly Ip[], { holds, asked }: { holds: string; asked: string }): Refusal {
  const message = `requested loadBalancer IP(s) ${quoted(ips)} is not compatible with requested address pool ${quote(asked)}: pool ${holds} holds it, ask for one of the two`
  return { code: 'poolMismatch', message }
}

/**
 * Returns the error for a pool whose serviceAllocation excludes the Service. `reason` completes the phrase "pool x …",
 * as returned by `mismatchOf`.
 */
export function poolNotForService(pool: string, why: string, ips: readonly Ip[] = []): Refusal {
  const whose = ips.length > 0 ? `${ips.map(formatIp).join(' and ')} belongs to pool ${pool}, which` : `pool ${pool}`
  return { code: 'poolNotForService', message: `pool ${pool} not compatible for ip assignment: ${whose} ${why}` }
}

/** Returns the error for a Service whose eligible pools do not contain an IP family that it needs. */
export function poolLacksFamily(pools: readonly string[], stack: Stack): Refusal {
  const what = stack === 'dual' ? 'both IPv4 and IPv6' : FAMILY_NAME[stack]
  const which = pools.length === 1 ? `pool ${pools[0]} does not have` : `none of the pools ${list(pools)} has`
  return { code: 'poolLacksFamily', message: `no available IPs: ${which} ${what} addresses to hand out` }
}

/** Usage of one IP family of a pool, for error messages. `isOnlyFamily` is true if the pool has no other family. */
export type Fill = Readonly<{
  pool: string
  family: Family
  only: boolean
  assigned: bigint
  capacity: bigint
  /** Number of addresses that are excluded from automatic allocation, and the first of them. */
  withheld?: bigint
  firstWithheld?: Pick<Taken, 'ip' | 'what'> | undefined
}>

/**
 * Returns the error for a Service whose eligible pools are all exhausted. `requestedPool` is empty if the Service
 * requests no pool.
 */
export function poolExhausted(asked: string, fills: readonly Fill[]): Refusal {
  const full = fills.map(({ pool, family, only, assigned, capacity, withheld, firstWithheld }) => {
    const others = firstWithheld
      ? `, and ${withheld} taken, which a Service only gets if it asks (${sentenceAbout(firstWithheld)})`
      : ''
    return `pool ${pool} is full${only ? '' : ` in ${FAMILY_NAME[family]}`}: ${assigned} of ${capacity} in use${others}`
  })
  const where = asked === '' ? '' : ` in pool "${asked}"`
  return { code: 'poolExhausted', message: `no available IPs${where}: ${join(full, '; ')}` }
}

/**
 * Returns the error for a Service that no pool selects for automatic allocation. Each entry of `reasons` describes one
 * pool.
 */
export function noAvailablePool(reasons: readonly string[]): Refusal {
  return {
    code: 'noAvailablePool',
    message: `no available IPs: no pool is for this Service: ${join(reasons, '; ')}`,
  }
}

/** Returns the error for a Service that only pools with autoAssign off could serve. */
export function autoAssignOff(pools: readonly string[]): Refusal {
  const off = pools.length === 1 ? `pool ${pools[0]} has` : `pools ${list(pools)} have`
  return {
    code: 'autoAssignOff',
    message: `no available IPs: ${off} autoAssign off: name the pool in ${POOL_ANNOTATION}`,
  }
}

/** Returns the error for requested addresses of which `outsidePools` are not in any pool. */
export function addressInNoPool(ips: readonly Ip[], homeless: readonly Ip[]): Refusal {
  const message = `${quoted(ips)} is not allowed in config: no pool holds ${homeless.map(formatIp).join(' or ')}; ask for an address of a pool`
  return { code: 'addressInNoPool', message }
}

/** Returns the error for addresses that are in different pools. `pools` names the pool of each address. */
export function addressesInTwoPools(ips: readonly Ip[], pools: readonly string[]): Refusal {
  const where = ips.map((ip, i) => `${formatIp(ip)} belongs to pool ${pools[i]}`).join(', ')
  const message = `${quoted(ips)} is not allowed in config: ${where}, and all addresses of a Service come from one pool`
  return { code: 'addressesInTwoPools', message }
}

/** Returns the error for an address that the pool's avoidBuggyIPs excludes. */
export function addressAvoided(ip: Ip, pool: string): Refusal {
  const message = `${quoted([ip])} is not allowed in config: pool ${pool} has avoidBuggyIPs on, and so hands out no .0 and no .255`
  return { code: 'addressAvoided', message }
}

/**
 * Returns the error for `service` requesting an address that another controller wrote into the status of the Service
 * `user`.
 */
export function addressOfOtherProgram(service: string, address: string, user: string): Refusal {
  const message = `address also in use by ${describeService(service, user)}: another program has written ${address} into its status; ask for another address`
  return { code: 'addressInUse', message }
}

/**
 * Returns the error for `service` requesting an address whose current users conflict with its sharing key, traffic
 * policy or ports.
 */
export function addressTaken(
  service: string,
  terms: Terms,
  { ip, ...conflict }: SharingConflict & { ip: Ip },
): Refusal {
  const address = formatIp(ip)
  if (conflict.type === 'port') {
    const message = `port ${conflict.port} is already in use on "${address}" by ${describeService(service, conflict.user)}: change the port, or ask for another address`
    return { code: 'portInUse', message }
  }
  const { theirs } = conflict
  const users = describeServices(service, conflict.users)
  if (terms.sharingKey === '' || theirs.sharingKey === '') {
    const cure = `free it there, ask for another address, or share it with an equal ${SHARING_ANNOTATION}`
    return { code: 'addressInUse', message: `${address} belongs to ${users.join(', ')}: ${cure}` }
  }
  const found = `can't change sharing key for "${service}", address also in use by ${users.join(',')}`
  if (terms.sharingKey !== theirs.sharingKey) {
    const message = conflict.users.some((user) => isVisibleTo(service, user))
      ? `${found}: ${address} is shared under the key ${quote(theirs.sharingKey)}, not ${quote(terms.sharingKey)}; make the keys equal`
      : `${found}: ${address} is not shared under the key ${quote(terms.sharingKey)}; ask for another address, or agree on a key with its users`
    return { code: 'sharingKeyMismatch', message }
  }
  const message = `${found}: sharers of ${address} must all have externalTrafficPolicy Cluster, or all Local with one selector`
  return { code: 'trafficPolicyMismatch', message }
}
