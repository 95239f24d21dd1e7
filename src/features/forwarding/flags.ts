// SPDX-License-Identifier: Apache-2.0
import { defineAutoBooleanFlag, defineBooleanFlag } from '../../flags/flag-types.ts'

/** The flags that this feature adds to the speaker. */
export const FORWARDING_FLAGS = {
  'reject-unused-ports': defineBooleanFlag({
    help: 'reject packets for ports of an announced address that no Service has; needs the nftables agent',
    defaultValue: false,
  }),
  'connection-forwarding': defineAutoBooleanFlag({
    help: 'keep TCP connections open when their address moves to another node; with =auto, only where that is known to work; needs the nftables agent',
    defaultValue: false,
  }),
}
