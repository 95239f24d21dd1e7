// SPDX-License-Identifier: Apache-2.0
import type { ControllerFeature } from '../../controller/feature.ts'

/** Sums the traffic rates of several speakers for `top services`. */
export const TRAFFIC: ControllerFeature = {
  flags: {},
  load: async () => ({ liveEndpoint: (await import('./controller/live-endpoint.ts')).TRAFFIC_ENDPOINT }),
}
