// SPDX-License-Identifier: Apache-2.0
import type { CodeDescriptions } from '../../findings/code-description.ts'

/** The codes of the findings about connection forwarding. */
export const FORWARDING_CODES = {
  forwardingDisabled: { severity: 'warning', expectedDuring: ['anyRestart'] },
  forwardingResetRisk: { severity: 'warning', expectedDuring: ['anyRestart', 'anyDrain'] },
  notBalanced: { severity: 'warning' },
} as const satisfies CodeDescriptions
