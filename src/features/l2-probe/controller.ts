// SPDX-License-Identifier: Apache-2.0
import type { ControllerFeature } from '../../controller/feature.ts'

/** Makes the controller's metrics count a Service as unannounced while its address does not respond to probes. */
export const L2_PROBE: ControllerFeature = {
  flags: {},
  async load() {
    const { parseUnresponsiveAddresses: parse } = await import('./report.ts')
    return { unresponsiveAddresses: { path: ['l2Probe', 'failures'], parse } }
  },
}
