// SPDX-License-Identifier: Apache-2.0
import type { CodeDescriptions } from '../../findings/code-description.ts'

/** The codes of the findings about ping replies. */
export const PING_CODES = {
  pingDisabled: { severity: 'warning' },
} as const satisfies CodeDescriptions
