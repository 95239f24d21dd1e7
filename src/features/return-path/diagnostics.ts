// SPDX-License-Identifier: Apache-2.0

import type { DiagnosticsFeature } from '../../cluster-state/responses/feature.ts'
import { RETURN_PATH_CHECKS } from './checks.ts'
import { explainPoolReturnPath, explainServiceReturnPath, summarizeGateways } from './status.ts'

export const RETURN_PATH_DIAGNOSTICS: DiagnosticsFeature = {
  checks: { routing: RETURN_PATH_CHECKS },
  summarize({ model, states, nodes }) {
    const gateways = summarizeGateways(model?.pools ?? [], states, nodes)
    return gateways.length > 0 ? { gateways } : {}
  },
  explainPath: ({ row, status }) => explainServiceReturnPath(row, status),
  explainPool: explainPoolReturnPath,
}
