// SPDX-License-Identifier: Apache-2.0

import type { SpeakerFeature } from '../../speaker/feature.ts'
import { RETURN_PATH_FLAGS } from './flags.ts'

/**
 * Sends replies through the gateways of their pools. Without --return-path, only reports the pools that need a gateway.
 */
export const RETURN_PATH: SpeakerFeature<typeof RETURN_PATH_FLAGS> = {
  flags: RETURN_PATH_FLAGS,
  getRequirements: (flags) => (flags['return-path'] ? { tables: ['returnPath'] } : {}),
  async setUp(context, flags) {
    const { checkReturnPaths } = await import('./speaker/node-check.ts')
    context.extensions.nodeChecks.push(() => checkReturnPaths(context))

    if (flags['return-path']) {
      const { setUpReturnPath } = await import('./speaker/setup.ts')
      setUpReturnPath(context)
    }
  },
}
