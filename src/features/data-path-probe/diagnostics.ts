// SPDX-License-Identifier: Apache-2.0

import type { DiagnosticsFeature } from '../../cluster-state/responses/feature.ts'
import { DATA_PATH_CHECKS } from './checks.ts'
import { addDataPathResults } from './cluster-state/overview.ts'
import { explainDataPath } from './summary.ts'

export const DATA_PATH_PROBE_DIAGNOSTICS: DiagnosticsFeature = {
  // A node that drops traffic also makes other checks fail, such as that of the webhooks, so it is reported first.
  checks: { first: DATA_PATH_CHECKS },
  extendSnapshot: addDataPathResults,
  explainPath: ({ row, status, service }) => explainDataPath(row, status, service.ports),
}
