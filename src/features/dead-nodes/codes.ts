// SPDX-License-Identifier: Apache-2.0
import type { CodeDescriptions } from '../../findings/code-description.ts'

/** The codes of the findings about marking the Pods of dead nodes. */
export const DEAD_NODE_CODES = {
  podsMarked: { severity: 'warning' },
  podMarkingBlocked: { severity: 'warning' },
} as const satisfies CodeDescriptions
