// SPDX-License-Identifier: Apache-2.0
/** Checks that traffic to a Service gets through the node that announces it. */

import type { DoctorCheck } from './check.ts'

export const DATA_PATH_CHECKS: readonly DoctorCheck[] = []
