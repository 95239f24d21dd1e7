// SPDX-License-Identifier: Apache-2.0
/**
 * Pure functions for the parts of a Service that the controller manages and writes together: the ingress addresses, the
 * pool annotation and the metallb.io conditions.
 */

import { ALLOCATED_FROM_POOL, type Verdict } from '../../ipam/converge.ts'
import { parseIp } from '../../lib/ip.ts'
import { conditionOf, type KubeObject, refOf, type StatusWrite } from '../../lib/object.ts'
import { findTruncated } from '../../lib/object-limits.ts'
import { type Fields, fieldAt, fieldsOf, listAt, textAt } from '../../lib/unchecked.ts'
import { parseService, type Service } from '../../model/service.ts'

/** Type of the Service condition that reports the result of address allocation. */
export const CONDITION = 'metallb.io/AddressAssigned'

/** Type of the Service condition that reports whether any node announces the Service (announced-condition.ts). */
export const ANNOUNCED = 'metallb.io/Announced'

export type Condition = Readonly<{ status: 'True' | 'False'; reason: string; message: string }>

/** The parts of a Service that the controller manages: ingress addresses, pool annotation and conditions. */
export type Holding = Readonly<{
  ips: readonly string[]
  /** Value of the ip-allocated-from-pool annotation, or null if it is not set. */
  pool: string | null
  condition: Condition | null
  /**
   * The metallb.io/Announced condition. Null for most Services, because it is only added after an announcement failure.
   */
  announced: Condition | null
  /**
   * Set if status.loadBalancer.ingress also contains a hostname, in which case speakers announce none of the addresses.
   */
  isMixed?: true
  /** Set if a competing controller manages the addresses. A write then leaves them unchanged. */
  isTheirs?: true
}>

/**
 * Parses the addresses, pool annotation and metallb.io conditions of a Service. Malformed parts are treated as absent.
 */
export function holdingOf(object: KubeObject): Holding {
  const ingress = listAt(object['status'], 'loadBalancer', 'ingress')
  const ips = ingress.map((entry) => textAt(entry, 'ip')).filter((ip) => ip !== '')
  return {
    ips,
    pool: object.metadata.annotations[ALLOCATED_FROM_POOL] ?? null,
    condition: readCondition(object, CONDITION),
    announced: readCondition(object, ANNOUNCED),
    ...(ips.length > 0 && ips.length < ingress.length && { isMixed: true }),
  }
}

function readCondition(object: KubeObject, type: string): Condition | null {
  const found = conditionOf(object, type)
  if (found['type'] === undefined) return null
  const status = found['status'] === 'True' ? 'True' : 'False'
  return { status, reason: textAt(found, 'reason'), message: textAt(found, 'message') }
}

/**
 * Returns the desired Service status for an allocation result. If the Service keeps its address despite an invalid
 * request, the condition is True with the error as its reason. A Service without an address has no Announced condition.
 */
export function desiredOf({ lease, refusal }: Verdict, announced: Condition | null = null): Holding {
  const condition = assignedOf(lease, refusal)
  return { ips: lease?.ips ?? [], pool: lease?.pool ?? null, condition, announced: lease ? announced : null }
}

function assignedOf(lease: Verdict['lease'], refusal: Verdict['refusal']): Condition | null {
  if (refusal) return { status: lease ? 'True' : 'False', reason: refusal.code, message: refusal.message }
  return lease ? { status: 'True', reason: 'Assigned', message: `from pool ${lease.pool}` } : null
}

/**
 * Returns whether the current Service status differs enough from the desired one to justify a write. A valid Service
 * that only lacks the AddressAssigned condition, as MetalLB leaves it, gets the condition with its next change.
 */
export function differs(held: Holding, desired: Holding): boolean {
  if (held.isMixed || held.pool !== desired.pool || held.ips.join() !== desired.ips.join()) return true
  if (!alike(held.announced, desired.announced)) return true
  if (!held.condition) return desired.condition !== null && desired.condition.reason !== 'Assigned'
  return !alike(held.condition, desired.condition)
}

function alike(a: Condition | null, b: Condition | null): boolean {
  return a?.status === b?.status && a?.reason === b?.reason && a?.message === b?.message
}

const OURS: ReadonlySet<string> = new Set([CONDITION, ANNOUNCED])

/**
 * Builds the write that sets a Service's status to `desired` and preserves the conditions of other controllers. `now`
 * is an RFC 3339 timestamp.
 */
export function writeOf(object: KubeObject, desired: Holding, now: string): StatusWrite {
  const status = fieldsOf(object['status'])
  const { resourceVersion } = object.metadata
  // Writing back a truncated status would delete what other controllers have written.
  const isPartial = findTruncated(object.metadata, 'status.conditions', 'status.loadBalancer') !== undefined
  const others = listAt(status, 'conditions').filter((entry) => !OURS.has(textAt(entry, 'type')))
  const ours = [
    [CONDITION, desired.condition],
    [ANNOUNCED, desired.announced],
  ] as const
  const conditions = ours.flatMap(([type, condition]) =>
    condition ? [{ type, ...condition, lastTransitionTime: since(conditionOf(object, type), condition, now) }] : [],
  )
  return {
    object: refOf(object),
    status: {
      ...(!isPartial && status),
      ...(!desired.isTheirs && {
        loadBalancer: desired.ips.length === 0 ? {} : { ingress: desired.ips.map((ip) => ({ ip })) },
      }),
      conditions: isPartial ? conditions : [...others, ...conditions],
    },
    ...(isPartial && { ownedConditions: [...OURS] }),
    annotations: { [ALLOCATED_FROM_POOL]: desired.pool },
    ...(resourceVersion === undefined ? {} : { resourceVersion }),
  }
}

/** Returns a copy of the Service with the status write applied. */
export function written(
  object: KubeObject,
  { status: sent, annotations, ownedConditions }: StatusWrite,
  resourceVersion?: string,
): KubeObject {
  const status = ownedConditions ? { ...fieldsOf(object['status']), ...sent } : sent
  const left = { ...object.metadata.annotations, ...annotations }
  const kept = Object.entries(left).filter((entry): entry is [string, string] => entry[1] !== null)
  const version = resourceVersion === undefined ? {} : { resourceVersion }
  return { ...object, metadata: { ...object.metadata, annotations: Object.fromEntries(kept), ...version }, status }
}

/**
 * Returns the lastTransitionTime of a condition, which changes only when its status does (Kubernetes API conventions).
 */
function since(before: Fields, { status }: Condition, now: string): string {
  return before['status'] === status ? textAt(before, 'lastTransitionTime') || now : now
}

/**
 * Returns a placeholder for a Service that has failed to parse ever since startup. The placeholder has the addresses of
 * the Service but not its requests, so that they are not allocated to another Service before the error is fixed.
 * Returns null if the Service has no address.
 */
export function standInFor(object: KubeObject): Service | null {
  const ips = holdingOf(object).ips.map((text) => parseIp(text))
  if (ips.length === 0) return null
  const annotations = Object.entries(object.metadata.annotations).filter(([key]) => key.endsWith('/allow-shared-ip'))
  const ipFamilies = ips.map((ip) => (ip?.family === 'ipv6' ? 'IPv6' : 'IPv4'))
  const parsed = parseService(
    {
      ...object,
      metadata: { ...object.metadata, annotations: Object.fromEntries(annotations) },
      spec: { type: 'LoadBalancer', loadBalancerClass: fieldAt(object['spec'], 'loadBalancerClass'), ipFamilies },
    },
    { fillDefaults: true },
  )
  return parsed.ok ? parsed.service : null
}
