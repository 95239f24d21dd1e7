// SPDX-License-Identifier: Apache-2.0

import type { SpeakerFeature } from '../../speaker/feature.ts'
import { DATA_PATH_PROBE_FLAGS } from './flags.ts'

/** Checks with TCP SYNs that clients get through. If its flag is off, the feature only reports that nothing is checked. */
export const DATA_PATH_PROBE: SpeakerFeature<typeof DATA_PATH_PROBE_FLAGS> = {
  flags: DATA_PATH_PROBE_FLAGS,
  async setUp(context, flags) {
    const { setUpDataPathProbes } = await import('./speaker/setup.ts')
    setUpDataPathProbes(context, flags['data-path-probes'])
  },
}
