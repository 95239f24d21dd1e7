// SPDX-License-Identifier: Apache-2.0
import type { CodeDescriptions } from '../../findings/code-description.ts'

/** The codes of the findings about traffic metrics. */
export const TRAFFIC_CODES = {
  trafficMetricsDisabled: { severity: 'warning' },
  trafficMetricsIncomplete: { severity: 'note' },
} as const satisfies CodeDescriptions
