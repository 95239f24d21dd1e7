// SPDX-License-Identifier: Apache-2.0
/** The rows of the benchmark `interfaces` for the daemons and the webhook. */
import type { Row } from './row.ts'

export const DAEMON_ROWS: readonly Row[] = []
