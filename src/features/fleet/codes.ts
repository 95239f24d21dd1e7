// SPDX-License-Identifier: Apache-2.0
import type { CodeDescriptions } from '../../diagnostics/code-description.ts'

/** The codes of the findings about pools that several clusters use. */
export const FLEET_CODES = {
  poolOverlapsCluster: {},
  poolNotShared: {},
  sharedPoolAutoAssign: {},
} as const satisfies CodeDescriptions
