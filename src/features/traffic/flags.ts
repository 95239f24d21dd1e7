// SPDX-License-Identifier: Apache-2.0
import { defineBooleanFlag } from '../../flags/flag-types.ts'

/** The flags that this feature adds to the speaker. */
export const TRAFFIC_FLAGS = {
  'traffic-metrics': defineBooleanFlag({
    help: 'count the packets, bytes and connections of each Service; needs the nftables agent',
    defaultValue: false,
  }),
}
