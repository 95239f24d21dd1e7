// SPDX-License-Identifier: Apache-2.0
import type { CodeDescriptions } from '../../findings/code-description.ts'

/** The codes of the findings about the VIP of the API server. */
export const CONTROL_PLANE_CODES = {
  controlPlaneNoOwner: { severity: 'error' },
  controlPlaneSeveralOwners: { severity: 'error' },
  controlPlaneMembersDisagree: { severity: 'warning' },
  controlPlaneMemberMissing: { severity: 'warning' },
  controlPlaneBlocked: { severity: 'error' },
  controlPlaneProblem: { severity: 'error' },
  controlPlaneStandby: { severity: 'warning' },
  controlPlaneBackendUnhealthy: { severity: 'error' },
  controlPlaneReadinessAssumed: { severity: 'note' },
  controlPlaneStatusUnavailable: { severity: 'warning' },
  controlPlaneAddressClaimed: { severity: 'warning' },
} as const satisfies CodeDescriptions
