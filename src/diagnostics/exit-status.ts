// SPDX-License-Identifier: Apache-2.0
/** Computes the exit status of `status`, `doctor` and `explain`. */

import { type Finding, needsAttention } from '../findings/finding.ts'

/**
 * Returns 1 if there is an error or an unacknowledged warning, else 2 if something is unknown, else 0. `unknown` holds
 * the reasons why checks could not run.
 */
export function computeExitStatus(findings: readonly Finding[], unknown: readonly string[]): 0 | 1 | 2 {
  if (findings.some(needsAttention)) return 1
  return unknown.length > 0 ? 2 : 0
}
