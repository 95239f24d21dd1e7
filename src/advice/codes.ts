// SPDX-License-Identifier: Apache-2.0
/** Codes that only the checks of a running cluster use; docs/errors.md explains them. */
export const DOCTOR_CODES = [
  'strictArpOff',
  'webhookUnreachable',
  'certificateExpires',
  'oldKind',
  'crdOutdated',
  'nodeLost',
  'speakerMissing',
  'targetPortClosed',
] as const

/** Reason of the condition of a Service whose address another program keeps replacing. */
export const OTHER_LOAD_BALANCER = 'otherLoadBalancer'
