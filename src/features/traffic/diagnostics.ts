// SPDX-License-Identifier: Apache-2.0
import type { DiagnosticsFeature } from '../../cluster-state/diagnostics/feature.ts'

export const TRAFFIC_DIAGNOSTICS: DiagnosticsFeature = {
  nftablesCodes: ['trafficMetricsDisabled', 'trafficMetricsIncomplete'],
}
