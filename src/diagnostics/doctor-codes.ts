// SPDX-License-Identifier: Apache-2.0

export const ACCESS_PROBLEM_CODES = [
  'crdMissing',
  'configurationDeleted',
  'permissionMissing',
  'serviceAccountMissing',
  'informerNotSynced',
] as const

/** The codes with which the controller says why the default pool differs from `--addresses`. */
export const DEFAULT_POOL_CODES = ['defaultPoolNotApplied', 'defaultPoolRangeInUse'] as const

export type DefaultPoolWarning = Readonly<{ code: (typeof DEFAULT_POOL_CODES)[number]; message: string }>

/** Finding codes that only `metallb doctor` checks of a live cluster produce. See docs/errors.md. */
export const DOCTOR_FINDING_CODES = [
  'noLeader',
  ...ACCESS_PROBLEM_CODES,
  ...DEFAULT_POOL_CODES,
  'strictArpOff',
  'webhookUnreachable',
  'guardPolicyInactive',
  'certificateExpires',
  'obsoleteKind',
  'leftoverFinalizer',
  'leftoverCondition',
  'leftoverAddress',
  'crdOutdated',
  'nodeLost',
  'speakerMissing',
  'speakerNotReady',
  'speakerConfigInvalid',
  'announcementUnconfirmed',
  'controllerNotReady',
  'containerFailing',
  'transitionInProgress',
  'nodeDrained',
  'undrainForgotten',
  'returnPathOff',
  'gatewayNotOnLink',
  'bfdDown',
  'targetPortClosed',
  'dataPathFailed',
  'aggregateCoversLocalService',
  'controlPlaneNoOwner',
  'controlPlaneSeveralOwners',
  'controlPlaneMembersDisagree',
  'controlPlaneMemberMissing',
  'controlPlaneBlocked',
  'controlPlaneProblem',
  'controlPlaneStandby',
  'controlPlaneBackendUnhealthy',
  'controlPlaneStatusUnavailable',
  'controlPlaneAddressClaimed',
] as const

/** Condition reason for a Service whose address another load balancer controller keeps overwriting. */
export const OTHER_LOAD_BALANCER_REASON = 'otherLoadBalancer'

/** Reasons of the AddressAssigned condition that concern the whole Service, and not one of its addresses. */
export const WHOLE_SERVICE_REASONS: ReadonlySet<string> = new Set([
  'invalidRequest',
  'conflictingRequest',
  'objectTooLarge',
  OTHER_LOAD_BALANCER_REASON,
])
