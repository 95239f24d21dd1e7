// SPDX-License-Identifier: Apache-2.0
import { defineBooleanFlag } from '../../flags/flag-types.ts'

/** The flags that this feature adds to the speaker. */
export const RETURN_PATH_FLAGS = {
  'return-path': defineBooleanFlag({
    help: 'send replies through the spec.gateways of their IPAddressPool; needs the nftables agent',
    defaultValue: false,
  }),
}
