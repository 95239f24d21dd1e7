// SPDX-License-Identifier: Apache-2.0
/** The rows of the benchmark `interfaces` for the commands that read a cluster. */
import type { Row } from './row.ts'

export const CLUSTER_ROWS: readonly Row[] = []
