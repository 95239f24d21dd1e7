// SPDX-License-Identifier: Apache-2.0
/** Lists the daemons of optional features, in the order of `--help`. Each imports its implementation on demand. */
import { CONTROL_PLANE_SPEAKER } from './features/control-plane/daemon.ts'
import { FLEET_CONTROLLER } from './features/fleet/daemon.ts'
import type { DaemonCommand } from './flags/define-subcommand.ts'

export const FEATURE_DAEMONS: readonly DaemonCommand[] = [CONTROL_PLANE_SPEAKER, FLEET_CONTROLLER]
