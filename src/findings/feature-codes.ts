// SPDX-License-Identifier: Apache-2.0
import { CONTROL_PLANE_CODES } from '../features/control-plane/codes.ts'
import { DATA_PATH_PROBE_CODES } from '../features/data-path-probe/codes.ts'
import { DEAD_NODE_CODES } from '../features/dead-nodes/codes.ts'
import { FLEET_CODES } from '../features/fleet/codes.ts'
import { FORWARDING_CODES } from '../features/forwarding/codes.ts'
import { L2_PROBE_CODES } from '../features/l2-probe/codes.ts'
import { PING_CODES } from '../features/ping/codes.ts'
import { RETURN_PATH_CODES } from '../features/return-path/codes.ts'
import { TRAFFIC_CODES } from '../features/traffic/codes.ts'

/** The catalogue's entries of the optional features. */
export const FEATURE_CODES = {
  ...PING_CODES,
  ...RETURN_PATH_CODES,
  ...TRAFFIC_CODES,
  ...FORWARDING_CODES,
  ...L2_PROBE_CODES,
  ...DATA_PATH_PROBE_CODES,
  ...CONTROL_PLANE_CODES,
  ...DEAD_NODE_CODES,
  ...FLEET_CODES,
}

/** The features' findings about a node that explain why its speaker is not ready. */
export const UNREADY_SPEAKER_CAUSES = ['podsMarked'] as const
