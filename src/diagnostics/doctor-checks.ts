// SPDX-License-Identifier: Apache-2.0
/** Lists the checks that `metallb doctor` runs against a live cluster, in output order. */

import { CONTROL_PLANE_CHECK } from '../features/control-plane/checks.ts'
import { DATA_PATH_CHECKS } from '../features/data-path-probe/checks.ts'
import { RETURN_PATH_CHECKS } from '../features/return-path/checks.ts'
import { AGGREGATE_CHECK } from './checks/aggregates.ts'
import { BGP_CHECKS } from './checks/bgp.ts'
import type { DoctorCheck } from './checks/check.ts'
import { CONFIGURATION_CHECKS } from './checks/configuration.ts'
import { INSTALLATION_CHECKS } from './checks/installation.ts'
import { NODE_CHECKS } from './checks/nodes.ts'
import { POD_CHECKS } from './checks/pods.ts'
import { SERVICE_CHECKS } from './checks/services.ts'
import { SPEAKER_CHECKS } from './checks/speakers.ts'

/** All checks of `metallb doctor`, in output order. */
export const DOCTOR_CHECKS: readonly DoctorCheck[] = [
  // A node that drops traffic also makes other checks fail, such as that of the webhooks, so it is reported first.
  ...DATA_PATH_CHECKS,
  CONTROL_PLANE_CHECK,
  ...INSTALLATION_CHECKS,
  ...POD_CHECKS,
  ...SPEAKER_CHECKS,
  ...NODE_CHECKS,
  ...RETURN_PATH_CHECKS,
  ...BGP_CHECKS,
  ...CONFIGURATION_CHECKS,
  ...SERVICE_CHECKS,
  AGGREGATE_CHECK,
]
