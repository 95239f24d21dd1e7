// SPDX-License-Identifier: Apache-2.0
import type { CodeDescriptions } from '../../findings/code-description.ts'

/** The codes of the findings about ARP/NDP probes. */
export const L2_PROBE_CODES = {
  duplicateResponder: {
    severity: 'error',
    causedBy: ['duplicateNodeAddress'],
    causedOnSameObjectBy: ['leftoverAddress'],
  },
  addressUnresponsive: { severity: 'error' },
  proxyArp: { severity: 'warning', causedOnSameObjectBy: ['duplicateNodeAddress'] },
  probesSkipped: { severity: 'warning' },
} as const satisfies CodeDescriptions
