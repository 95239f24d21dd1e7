// SPDX-License-Identifier: Apache-2.0
import { defineBooleanFlag } from '../../flags/flag-types.ts'

/** The flags that this feature adds to the speaker. */
export const PING_FLAGS = {
  ping: defineBooleanFlag({
    help: 'answer ping for announced addresses that have a ready endpoint; needs the nftables agent',
    defaultValue: false,
  }),
}
