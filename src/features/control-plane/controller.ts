// SPDX-License-Identifier: Apache-2.0
import type { ControllerFeature } from '../../controller/feature.ts'

/** Adds the statuses of the control-plane speakers to the controller's report and diagnostics. */
export const CONTROL_PLANE: ControllerFeature = {
  flags: {},
  async load() {
    const { createControlPlaneReader } = await import('./controller/status-reader.ts')
    return { createControlPlaneReader }
  },
}
