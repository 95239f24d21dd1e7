// SPDX-License-Identifier: Apache-2.0
import { CONTROL_PLANE_DIAGNOSTICS } from '../../features/control-plane/diagnostics.ts'
import { DATA_PATH_PROBE_DIAGNOSTICS } from '../../features/data-path-probe/diagnostics.ts'
import { DEAD_NODES_DIAGNOSTICS } from '../../features/dead-nodes/diagnostics.ts'
import { FLEET_DIAGNOSTICS } from '../../features/fleet/diagnostics.ts'
import { FORWARDING_DIAGNOSTICS } from '../../features/forwarding/diagnostics.ts'
import { L2_PROBE_DIAGNOSTICS } from '../../features/l2-probe/diagnostics.ts'
import { PING_DIAGNOSTICS } from '../../features/ping/diagnostics.ts'
import { RETRY_DIAGNOSTICS } from '../../features/retry/diagnostics.ts'
import { RETURN_PATH_DIAGNOSTICS } from '../../features/return-path/diagnostics.ts'
import { TRAFFIC_DIAGNOSTICS } from '../../features/traffic/diagnostics.ts'
import type { DiagnosticsFeature } from './feature.ts'

/** The features that add to the diagnostics, in the order of their checks, fields and steps. */
export const DIAGNOSTICS_FEATURES: readonly DiagnosticsFeature[] = [
  L2_PROBE_DIAGNOSTICS,
  FORWARDING_DIAGNOSTICS,
  DEAD_NODES_DIAGNOSTICS,
  RETRY_DIAGNOSTICS,
  RETURN_PATH_DIAGNOSTICS,
  DATA_PATH_PROBE_DIAGNOSTICS,
  PING_DIAGNOSTICS,
  TRAFFIC_DIAGNOSTICS,
  CONTROL_PLANE_DIAGNOSTICS,
  FLEET_DIAGNOSTICS,
]
