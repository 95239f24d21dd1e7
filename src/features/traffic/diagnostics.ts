// SPDX-License-Identifier: Apache-2.0
import type { DiagnosticsFeature } from '../../cluster-state/responses/feature.ts'

export const TRAFFIC_DIAGNOSTICS: DiagnosticsFeature = {
  nftablesCodes: ['trafficMetricsDisabled', 'trafficMetricsIncomplete'],
}
