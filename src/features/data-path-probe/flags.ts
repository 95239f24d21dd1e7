// SPDX-License-Identifier: Apache-2.0
import { defineBooleanFlag } from '../../flags/flag-types.ts'

/** The flags that this feature adds to the speaker. */
export const DATA_PATH_PROBE_FLAGS = {
  'data-path-probes': defineBooleanFlag({
    help: 'send TCP SYNs to Services through the nodes that announce them, to check that clients get through',
    defaultValue: true,
    env: 'METALLB_DATA_PATH_PROBES',
  }),
}
