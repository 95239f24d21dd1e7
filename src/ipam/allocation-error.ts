// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the errors that explain why a Service gets no address. The codes are stable, and docs/reference/errors.md
 * explains each one. A message names both sides of a conflict unless one is in another namespace
 * (model/service/tenant-redaction.ts), and ends with the smallest change that would fix the problem, if there is one.
 */

import type { Diagnostic } from '../lib/diagnostic.ts'
import { pluralize } from '../lib/plural.ts'
import { formatDidYouMeanHint, formatList, quoteUserString } from '../model/message-format.ts'
import type { Pool } from '../model/pool/pool.ts'
import { CILIUM_CROSS_NAMESPACE_ANNOTATIONS } from '../model/service/compatibility.ts'
import {
  describeServiceForTenant,
  describeServicesForTenant,
  isInSameNamespace,
} from '../model/service/tenant-redaction.ts'
import { formatIp, IP_FAMILY_NAMES, type Ip, type IpFamily } from '../net/ip.ts'
import { describeExcludedAddress, type ExcludedAddress } from './infrastructure-addresses.ts'
import type { FamilySet } from './ip-family.ts'
import { findSharingMismatch, type SharingConflict, type SharingParams } from './ip-sharing.ts'

/** Codes of the allocation errors that a different pool configuration could prevent. */
export const POOL_RELATED_ALLOCATION_ERROR_CODES = [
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
/** Stable codes of all allocation errors, as documented in docs/reference/errors.md. */
export const ALLOCATION_ERROR_CODES = [
  'notConfigured',
  'noClusterIPs',
  'notEnoughClusterIPs',
  'unknownFamily',
  'conflictingRequest',
  'invalidRequest',
  'objectTooLarge',
  'familyMismatch',
  'poolConfigStale',
  ...POOL_RELATED_ALLOCATION_ERROR_CODES,
  'controlPlaneAddress',
  'addressInUse',
  'sharingKeyMismatch',
  'trafficPolicyMismatch',
  'portInUse',
  'addressRetained',
  'addressReserved',
  'unknownReservation',
  'invalidReservation',
] as const

export type AllocationErrorCode = (typeof ALLOCATION_ERROR_CODES)[number]
/** Reason why a Service gets no address. */
export type AllocationError = Diagnostic<AllocationErrorCode> & RedactableMessage

/**
 * `redactedMessage` is present if the message quotes sharing keys. The keys help the owner of a Service, who can read
 * its Events. They must not reach logs, because anyone who knows a key can share the address.
 */
export type RedactableMessage = Readonly<{ message: string; redactedMessage?: string }>

/** Builds a longer message from a message and from its redacted form. */
export function wrapMessage(
  { message, redactedMessage }: RedactableMessage,
  wrap: (text: string) => string,
): RedactableMessage {
  return { message: wrap(message), ...(redactedMessage !== undefined && { redactedMessage: wrap(redactedMessage) }) }
}

const POOL_ANNOTATION = 'annotation metallb.io/address-pool'
/** The end of a sentence whose subject is the Services that share one address. */
export const BACKENDS_RULE =
  'must all use externalTrafficPolicy Cluster, or all use Local with the same selector. Alternatively, give each of them the annotation metallb.io/allow-different-backends: "true"'
const SHARING_ANNOTATION = 'annotation metallb.io/allow-shared-ip'
/** The explanation for two Services whose equal sharing keys do not apply across their namespaces. */
export const CROSS_NAMESPACE_RULE = `Cilium's sharing key applies across namespaces only if each Service lists the other's namespace in annotation ${CILIUM_CROSS_NAMESPACE_ANNOTATIONS[0]}`

/**
 * Maximum number of a Service's addresses that a message lists. A valid Service has at most two, but a status may
 * contain anything.
 */
const MAX_QUOTED_ADDRESSES = 4
const MAX_DESCRIBED_POOLS = 3

/** Formats addresses, or the invalid strings found instead, as in MetalLB's events: `["192.0.2.1" "2001:db8::1"]`. */
export function formatIpList(ips: readonly (string | Ip)[]): string {
  const shown = ips
    .slice(0, MAX_QUOTED_ADDRESSES)
    .map((ip) => quoteUserString(typeof ip === 'string' ? ip : formatIp(ip)))
  if (ips.length > MAX_QUOTED_ADDRESSES) shown.push('…')
  return `[${shown.join(' ')}]`
}

/**
 * Returns the error for a cluster that has never had a valid configuration. `blockingError` is the message of an error
 * that prevents one.
 */
export function createNotConfiguredError(blockingError: string): AllocationError {
  return {
    code: 'notConfigured',
    message: `No configuration is in use, because the current one has errors. The first error is: ${blockingError}`,
  }
}

/** Returns the error for a Service that requests or has the VIP of the API server. */
export function createControlPlaneAddressError(vip: ExcludedAddress): AllocationError {
  return {
    code: 'controlPlaneAddress',
    message: `${describeExcludedAddress(vip)}, which no Service can have. Use another address.`,
  }
}

/** Returns the error for a cluster without any IPAddressPool. */
export function createNoPoolsError(): AllocationError {
  return { code: 'noPools', message: 'No IPAddressPool is configured. Create one.' }
}

/** Returns the error for a Service that has no cluster IP yet. */
export function createNoClusterIpsError(): AllocationError {
  return { code: 'noClusterIPs', message: 'The Service has no cluster IP yet, so its IP families are unknown.' }
}

/** Returns the error for a RequireDualStack Service that has only `count` cluster IPs. */
export function createNotEnoughClusterIpsError(count: number): AllocationError {
  const message = `The ipFamilyPolicy RequireDualStack needs a cluster IP of each family, but the Service has ${count}.`
  return { code: 'notEnoughClusterIPs', message }
}

/** Returns the error for a Service that is headless, or has neither one cluster IP nor one of each IP family. */
export function createUnknownFamilyError(headless: boolean): AllocationError {
  const reason = headless
    ? 'it is headless (clusterIP None)'
    : 'its spec.clusterIPs is invalid (expected one address, or one IPv4 and one IPv6 address)'
  return { code: 'unknownFamily', message: `The IP family of the Service is unknown, because ${reason}.` }
}

/** Returns the error for a SingleStack Service that has cluster IPs of both families. */
export function createSingleStackMismatchError(): AllocationError {
  const message =
    'The ipFamilyPolicy is SingleStack, but the Service has cluster IPs of both families. Set ipFamilyPolicy to PreferDualStack.'
  return { code: 'familyMismatch', message }
}

/**
 * Returns the error for requested addresses whose IP families differ from `familySet`, the families of the cluster IPs.
 */
export function createFamilyMismatchError(ips: readonly Ip[], familySet: FamilySet): AllocationError {
  const needs = familySet === 'dual' ? 'an IPv4 and an IPv6 address' : `one ${IP_FAMILY_NAMES[familySet]} address`
  const message = `The IP families of ${formatIpList(ips)} differ from those of the Service. Request ${needs}.`
  return { code: 'familyMismatch', message }
}

/** Returns the error for a requested pool that is not among the existing `pools`. */
export function createUnknownPoolError(name: string, pools: readonly string[]): AllocationError {
  const hint = formatDidYouMeanHint(name, pools, 'pools')
  return { code: 'unknownPool', message: `The Service requests the unknown pool ${quoteUserString(name)}. ${hint}` }
}

/**
 * Returns the error for a pool whose latest spec would serve the Service, while the configuration error `error` blocks
 * all pool changes.
 */
export function createPoolConfigStaleError(name: string, error: string): AllocationError {
  const message = `The latest spec of pool ${quoteUserString(name)} is not applied, because an error blocks all pool changes. The error is: ${error}`
  return { code: 'poolConfigStale', message }
}

/** Returns the error for requested addresses that are not in the requested pool. */
export function createPoolMismatchError(
  ips: readonly Ip[],
  { actualPool, requestedPool }: { actualPool: string; requestedPool: string },
): AllocationError {
  const message = `The Service requests pool ${quoteUserString(requestedPool)}, but also ${formatIpList(ips)} from pool ${actualPool}. Request either the address or the pool.`
  return { code: 'poolMismatch', message }
}

/**
 * Returns the error for a pool whose serviceAllocation excludes the Service. `reason` completes the phrase "pool x …",
 * as returned by `checkServiceAllocation`.
 */
export function createPoolExcludesServiceError(pool: string, reason: string, ips: readonly Ip[] = []): AllocationError {
  const verb = pluralize(ips.length, 'belongs', 'belong')
  const whose = ips.length > 0 ? `${ips.map(formatIp).join(' and ')} ${verb} to pool ${pool}, which` : `Pool ${pool}`
  const message = `${whose} ${reason}. Change its serviceAllocation or the labels that it selects, or use another pool.`
  return { code: 'poolNotForService', message }
}

/** Returns the error for a Service whose eligible pools do not contain an IP family that it needs. */
export function createPoolLacksFamilyError(pools: readonly string[], familySet: FamilySet): AllocationError {
  const what = familySet === 'dual' ? 'both IPv4 and IPv6' : IP_FAMILY_NAMES[familySet]
  const which = pools.length === 1 ? `pool ${pools[0]} does not have` : `none of the pools ${formatList(pools)} has`
  return { code: 'poolLacksFamily', message: `There are no available IPs: ${which} ${what} addresses to assign.` }
}

/** Usage of one IP family of a pool, for error messages. `isOnlyFamily` is true if the pool has no other family. */
export type PoolFamilyUsage = Readonly<{
  pool: string
  family: IpFamily
  isOnlyFamily: boolean
  assigned: bigint
  capacity: bigint
  /** Number of addresses that are excluded from automatic allocation, and the first of them. */
  withheld?: bigint
  firstWithheld?: (Pick<ExcludedAddress, 'ip' | 'description'> & Readonly<{ kind: string }>) | undefined
}>

/**
 * Returns the error for a Service whose eligible pools are all exhausted. `requestedPool` is empty if the Service
 * requests no pool.
 */
export function createPoolExhaustedError(requestedPool: string, usages: readonly PoolFamilyUsage[]): AllocationError {
  const sentences = joinPoolSentences(usages, describeFullPool)
  const message =
    requestedPool === ''
      ? `There are no available IPs. ${sentences}Add addresses to a pool.`
      : `There are no available IPs in pool "${requestedPool}". ${sentences}Add addresses to the pool.`
  return { code: 'poolExhausted', message }
}

function describeFullPool(usage: PoolFamilyUsage): string {
  const { pool, family, isOnlyFamily, assigned, capacity, withheld, firstWithheld } = usage
  const inFamily = isOnlyFamily ? '' : ` in ${IP_FAMILY_NAMES[family]}`
  const description = `Pool ${pool} is full${inFamily}, with ${assigned} of ${capacity} in use`
  if (!firstWithheld) return description

  const restriction = firstWithheld.kind === 'controlPlane' ? 'excluded' : 'assigned only on request'
  return `${description} and ${withheld} ${restriction} (${describeExcludedAddress(firstWithheld)})`
}

/** Describes the first few pools in sentences that end with a full stop and a space, and counts the others. */
function joinPoolSentences<T>(pools: readonly T[], describe: (pool: T) => string): string {
  const shown = pools.slice(0, MAX_DESCRIBED_POOLS).map(describe)
  const omitted = pools.length - shown.length
  if (omitted > 0) shown.push(`This list omits ${omitted} more`)
  return shown.map((text) => `${text}. `).join('')
}

/**
 * Returns the error for a Service that no pool selects for automatic allocation. `describe` says why one pool does not
 * select it.
 */
export function createNoAvailablePoolError(pools: readonly Pool[], describe: (pool: Pool) => string): AllocationError {
  return {
    code: 'noAvailablePool',
    message: `There are no available IPs: no pool selects this Service. ${joinPoolSentences(pools, describe)}Give the Service or its Namespace the labels that a pool selects, change the serviceAllocation of a pool, or add a pool.`,
  }
}

/** Returns the error for a Service that only pools with autoAssign off could serve. */
export function createAutoAssignOffError(pools: readonly string[]): AllocationError {
  const off = pools.length === 1 ? `pool ${pools[0]} has` : `pools ${formatList(pools)} have`
  return {
    code: 'autoAssignOff',
    message: `There are no available IPs: ${off} autoAssign off. Name the pool in the ${POOL_ANNOTATION}.`,
  }
}

/** Returns the error for requested addresses of which `outsidePools` are not in any pool. */
export function createAddressInNoPoolError(ips: readonly Ip[], outsidePools: readonly Ip[]): AllocationError {
  const message = `Cannot assign ${formatIpList(ips)}: no pool contains ${outsidePools.map(formatIp).join(' or ')}. Request an address from a pool.`
  return { code: 'addressInNoPool', message }
}

/** Returns the error for addresses that are in different pools. `pools` names the pool of each address. */
export function createAddressesInTwoPoolsError(ips: readonly Ip[], pools: readonly string[]): AllocationError {
  const where = ips.map((ip, i) => `${formatIp(ip)} belongs to pool ${pools[i]}`).join(', but ')
  const message = `Cannot assign ${formatIpList(ips)}: ${where}. Request all addresses of a Service from one pool.`
  return { code: 'addressesInTwoPools', message }
}

/** Returns the error for an address that the pool's avoidBuggyIPs excludes. */
export function createBuggyIpError(ip: Ip, pool: string): AllocationError {
  const message = `Cannot assign ${formatIpList([ip])}: pool ${pool} has avoidBuggyIPs set, so it assigns no .0 or .255 addresses. Request another address.`
  return { code: 'addressAvoided', message }
}

/**
 * Returns the error for `service` requesting an address that another controller wrote into the status of the Service
 * `user`.
 */
export function createAddressOfOtherControllerError(service: string, address: string, user: string): AllocationError {
  const message = `${address} belongs to ${describeServiceForTenant(service, user)}. Another controller assigned the address to that Service. Request another address.`
  return { code: 'addressInUse', message }
}

/**
 * Returns the error for `service` requesting an address whose current users conflict with its sharing key, traffic
 * policy or ports.
 */
export function createSharingConflictError(
  service: string,
  sharing: SharingParams,
  { ip, ...conflict }: SharingConflict & { ip: Ip },
): AllocationError {
  const address = formatIp(ip)

  if (conflict.type === 'port') {
    const message = `Port ${conflict.port} is already in use on "${address}" by ${describeServiceForTenant(service, conflict.user)}. Change the port, or request another address.`
    return { code: 'portInUse', message }
  }

  const { existing } = conflict
  const users = describeServicesForTenant(service, conflict.users)
  const mismatch = findSharingMismatch(sharing, existing)
  if (mismatch === 'noKey') {
    const remediation = describeHowToShare(sharing, existing)
    return { code: 'addressInUse', message: `${address} belongs to ${users.join(', ')}. ${remediation}` }
  }

  if (mismatch === 'namespace') {
    const message = `${address} belongs to ${users.join(', ')}. ${CROSS_NAMESPACE_RULE}. Set that annotation, or request another address.`
    return { code: 'addressInUse', message }
  }

  const summary = `${service} cannot share an address with ${users.join(', ')}`

  if (mismatch === 'key') {
    // The key of the current users is revealed only to a Service in the namespace of one of them.
    const mayRevealKey = conflict.users.some((user) => isInSameNamespace(service, user))
    const describe = (quoteKey: (key: string) => string) =>
      mayRevealKey
        ? `${summary}. ${address} is shared under the key ${quoteKey(existing.sharingKey)}, not ${quoteKey(sharing.sharingKey)}. Make the keys equal in the ${SHARING_ANNOTATION}.`
        : `${summary}. ${address} is not shared under the key ${quoteKey(sharing.sharingKey)}. Request another address, or use the same sharing key as the Services that have the address.`
    return {
      code: 'sharingKeyMismatch',
      message: describe(quoteUserString),
      redactedMessage: describe(() => '<redacted>'),
    }
  }

  // The keys allow sharing, so the Services must differ in their backends.
  const message = `${summary}. The Services that share ${address} ${BACKENDS_RULE}.`
  return { code: 'trafficPolicyMismatch', message }
}

/**
 * Returns the advice for two Services that request one address without a common sharing key. The advice lists the
 * conditions for sharing, but does not say whether the Services meet them. That would reveal the ports and the selector
 * of one tenant's Service to another tenant.
 */
export function describeHowToShare(a: SharingParams, b: SharingParams): string {
  const sentences = [
    'Services can share an address if their ports differ.',
    'The Services must also either all use externalTrafficPolicy Cluster, or all use Local and have the same selector.',
    ...(a.isImplicit && b.isImplicit
      ? ["Without a sharing key, kube-vip's Services can share an address only within one namespace."]
      : []),
    `To share the address, set the ${SHARING_ANNOTATION} to the same value on each Service.`,
    'Otherwise, request another address.',
  ]
  return sentences.join(' ')
}
