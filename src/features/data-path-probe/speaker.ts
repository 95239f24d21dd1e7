// SPDX-License-Identifier: Apache-2.0
import { defineBooleanFlag } from '../../flags/flag-types.ts'
import type { SpeakerFeature } from '../../speaker/feature.ts'

const FLAGS = {
  'data-path-probes': defineBooleanFlag({
    help: 'send TCP SYNs to Services through the nodes that announce them, to check that clients get through',
    defaultValue: true,
    env: 'METALLB_DATA_PATH_PROBES',
  }),
}

/** Checks with TCP SYNs that clients get through. While it is off, it only reports that nothing is checked. */
export const DATA_PATH_PROBE: SpeakerFeature<typeof FLAGS> = {
  flags: FLAGS,
  async setUp(context, flags) {
    const { setUpDataPathProbes } = await import('../../speaker/data-path-probe/setup.ts')
    setUpDataPathProbes(context, flags['data-path-probes'])
  },
}
