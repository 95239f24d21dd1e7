// SPDX-License-Identifier: Apache-2.0
/**
 * Converts between codes and the `reason` of Events and conditions. Codes are lowerCamelCase in logs, metrics and CLI
 * output, whereas the Kubernetes API conventions require UpperCamelCase reasons.
 */

/**
 * Reasons of Kubernetes Events and conditions that keep their lower-case first letter, because MetalLB defines them or
 * published guides rely on them.
 */
const FIXED_REASONS: ReadonlySet<string> = new Set([
  'announceFailed',
  'conflictingAdvertisements',
  'deprecatedAnnotation',
  'healthCheckNeverPassed',
  'invalidIP',
  'ipNotAllowed',
  'noEndpoints',
  'noIPAllocated',
  'noLocalEndpoints',
  'noMatchingAdvertisement',
  'noclusterIPsIPFamily',
  'nodeAssigned',
  'nodeLabeledExcludeBalancers',
  'nodeNetworkUnavailable',
  'nolbIPsIPFamily',
  'not enough clusterips',
  'notLoadBalancer',
  'notOwner',
  'serviceDeleted',
  'sharedIPWithServiceSelector',
])

/** Reasons of Service status conditions that report no problem. They have no error code. */
const HEALTHY_REASONS: ReadonlySet<string> = new Set(['Assigned', 'Announced'])

/** Returns the reason to write to an Event or condition for a code, such as `PoolExhausted` for `poolExhausted`. */
export function convertCodeToApiReason(code: string): string {
  return FIXED_REASONS.has(code) ? code : code.charAt(0).toUpperCase() + code.slice(1)
}

/**
 * Converts the reason of a Service's status condition to the corresponding error code. `Assigned` and `Announced` are
 * returned unchanged.
 */
export function parseConditionReason(reason: string): string {
  return HEALTHY_REASONS.has(reason) ? reason : reason.charAt(0).toLowerCase() + reason.slice(1)
}
