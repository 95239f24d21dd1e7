// SPDX-License-Identifier: Apache-2.0
/**
 * Why a Service gets no address. The codes are stable (docs/errors.md explains each one). A message keeps the words
 * that MetalLB's users grep for, names both sides unless one is in another namespace (model/tenancy.ts), and ends with the
 * smallest change that would help, if there is one.
 */

import type { Diagnostic } from '../lib/diagnostic.ts'
import { type Family, formatIp, type Ip } from '../lib/ip.ts'
import { describeService, describeServices, isVisibleTo } from '../model/tenancy.ts'
import { alternatives, join, list, quote } from '../model/wording.ts'
import type { Stack } from './family.ts'
import type { SharingConflict, Terms } from './sharing.ts'
import { sentenceAbout, type Taken } from './taken.ts'

/** Refusals that another state of the pools could prevent. */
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
/** `awaited`: the addresses that the Service would have if no speaker had reported a gateway or the like. */
export type Refusal = Diagnostic<RefusalCode> & Readonly<{ awaited?: readonly string[] }>

export const FAMILY_NAME: Readonly<Record<Family, string>> = { ipv4: 'IPv4', ipv6: 'IPv6' }
const POOL_ANNOTATION = 'annotation metallb.io/address-pool'
const SHARING_ANNOTATION = 'annotation metallb.io/allow-shared-ip'

/** How many addresses of a Service a message names. There are two at most, but a status may contain anything. */
const MOST_QUOTED = 4

/** `["192.0.2.1" "2001:db8::1"]`: addresses, or the texts in their place, as MetalLB's events quote them. */
export function quoted(ips: readonly (string | Ip)[]): string {
  const shown = ips.slice(0, MOST_QUOTED).map((ip) => quote(typeof ip === 'string' ? ip : formatIp(ip)))
  return `[${[...shown, ...(ips.length > MOST_QUOTED ? ['…'] : [])].join(' ')}]`
}

/** There has never been a valid configuration; `obstacle` is an error that prevents one, in words. */
export function notConfigured(obstacle: string): Refusal {
  return { code: 'notConfigured', message: `no configuration is in use, as the one there is has errors: ${obstacle}` }
}

/** No pool is configured at all. */
export function noPools(): Refusal {
  return { code: 'noPools', message: 'no IPAddressPool is configured: create one' }
}

/** The Service has no cluster IP yet. */
export function noClusterIPs(): Refusal {
  return { code: 'noClusterIPs', message: 'the Service has no cluster IP yet, and its families are not known without' }
}

/** RequireDualStack with `count` cluster IPs. */
export function notEnoughClusterIPs(count: number): Refusal {
  const message = `ipFamilyPolicy RequireDualStack needs a cluster IP of each family, and the Service has ${count}`
  return { code: 'notEnoughClusterIPs', message }
}

/** The cluster IPs are neither one nor one of each family. */
export function unknownFamily(headless: boolean): Refusal {
  const why = headless ? 'it is headless (clusterIP None)' : 'its cluster IPs are not one, or one of each family'
  return { code: 'unknownFamily', message: `the Service has no IP family that an address could match: ${why}` }
}

/** The policy contradicts the two cluster IPs. */
export function singleStackWithTwo(): Refusal {
  const message =
    'ipFamilyPolicy is SingleStack, but the Service has cluster IPs of both families: make it PreferDualStack'
  return { code: 'familyMismatch', message }
}

/** The requested addresses have other families than the cluster IPs, which have `stack`. */
export function familyMismatch(ips: readonly Ip[], stack: Stack): Refusal {
  const needs = stack === 'dual' ? 'an IPv4 and an IPv6 address' : `one ${FAMILY_NAME[stack]} address`
  const message = `requested loadBalancer IP(s) ${quoted(ips)} does not match the ipFamily of the service: ask for ${needs}`
  return { code: 'familyMismatch', message }
}

/** The requested pool is not among `pools`. */
export function unknownPool(name: string, pools: readonly string[]): Refusal {
  return { code: 'unknownPool', message: `unknown pool ${quote(name)}; ${alternatives(name, pools, 'pools')}` }
}

/** As its object is now, the pool would serve the Service, but `error` holds all changes of pools back. */
export function poolHeldBack(name: string, error: string): Refusal {
  const message = `pool ${quote(name)} is not in use as it is now, because an error holds back all changes of pools: ${error}`
  return { code: 'poolHeldBack', message }
}

/** The requested pool does not have the requested addresses. */
export function poolMismatch(ips: readonly Ip[], { holds, asked }: { holds: string; asked: string }): Refusal {
  const message = `requested loadBalancer IP(s) ${quoted(ips)} is not compatible with requested address pool ${quote(asked)}: pool ${holds} holds it, ask for one of the two`
  return { code: 'poolMismatch', message }
}

/** `why` completes "pool x …", as `mismatchOf` writes it. */
export function poolNotForService(pool: string, why: string, ips: readonly Ip[] = []): Refusal {
  const whose = ips.length > 0 ? `${ips.map(formatIp).join(' and ')} belongs to pool ${pool}, which` : `pool ${pool}`
  return { code: 'poolNotForService', message: `pool ${pool} not compatible for ip assignment: ${whose} ${why}` }
}

/** The pools that could serve this Service lack a family that `stack` needs. */
export function poolLacksFamily(pools: readonly string[], stack: Stack): Refusal {
  const what = stack === 'dual' ? 'both IPv4 and IPv6' : FAMILY_NAME[stack]
  const which = pools.length === 1 ? `pool ${pools[0]} does not have` : `none of the pools ${list(pools)} has`
  return { code: 'poolLacksFamily', message: `no available IPs: ${which} ${what} addresses to hand out` }
}

/** How full a pool is in one family; `only`: the pool has no other family. */
export type Fill = Readonly<{
  pool: string
  family: Family
  only: boolean
  assigned: bigint
  capacity: bigint
  /** Addresses that something else than a Service has, and the first of them. */
  withheld?: bigint
  firstWithheld?: Pick<Taken, 'ip' | 'what'> | undefined
}>

/** The pools that could serve this Service are full; `asked` is the requested one, or empty. */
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

/** No pool assigns this Service an address automatically; each reason is a sentence about a pool. */
export function noAvailablePool(reasons: readonly string[]): Refusal {
  return {
    code: 'noAvailablePool',
    message: `no available IPs: no pool is for this Service: ${join(reasons, '; ')}`,
  }
}

/** Only pools that have to be requested by name would serve this Service. */
export function autoAssignOff(pools: readonly string[]): Refusal {
  const off = pools.length === 1 ? `pool ${pools[0]} has` : `pools ${list(pools)} have`
  return {
    code: 'autoAssignOff',
    message: `no available IPs: ${off} autoAssign off: name the pool in ${POOL_ANNOTATION}`,
  }
}

/** No pool has the addresses in `homeless`. */
export function addressInNoPool(ips: readonly Ip[], homeless: readonly Ip[]): Refusal {
  const message = `${quoted(ips)} is not allowed in config: no pool holds ${homeless.map(formatIp).join(' or ')}; ask for an address of a pool`
  return { code: 'addressInNoPool', message }
}

/** The addresses are in more than one pool; `pools` has the pool of each. */
export function addressesInTwoPools(ips: readonly Ip[], pools: readonly string[]): Refusal {
  const where = ips.map((ip, i) => `${formatIp(ip)} belongs to pool ${pools[i]}`).join(', ')
  const message = `${quoted(ips)} is not allowed in config: ${where}, and all addresses of a Service come from one pool`
  return { code: 'addressesInTwoPools', message }
}

/** The pool's avoidBuggyIPs excludes the address. */
export function addressAvoided(ip: Ip, pool: string): Refusal {
  const message = `${quoted([ip])} is not allowed in config: pool ${pool} has avoidBuggyIPs on, and so hands out no .0 and no .255`
  return { code: 'addressAvoided', message }
}

/** Another program has written the address into the status of `user`; `service` asks for it. */
export function addressOfOtherProgram(service: string, address: string, user: string): Refusal {
  const message = `address also in use by ${describeService(service, user)}: another program has written ${address} into its status; ask for another address`
  return { code: 'addressInUse', message }
}

/** Other Services already use the address; `service` asks for it under `terms`. */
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
