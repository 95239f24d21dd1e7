// SPDX-License-Identifier: Apache-2.0
import type { CodeDescriptions } from '../../findings/code-description.ts'

/** The codes of the findings about data path probes. */
export const DATA_PATH_PROBE_CODES = {
  dataPathFailed: {},
  noReplyWithEbpf: { severity: 'warning' },
} as const satisfies CodeDescriptions
