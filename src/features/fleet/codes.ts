// SPDX-License-Identifier: Apache-2.0
import type { CodeDescriptions } from '../../findings/code-description.ts'

/** The codes of the findings about several clusters that may be intended, and can thus be acknowledged. */
export const FLEET_CODES = {
  poolOverlapsCluster: {},
  noProbeTarget: {},
  zoneNotDelegated: {},
  poolNotShared: {},
  sharedPoolAutoAssign: {},
} as const satisfies CodeDescriptions
