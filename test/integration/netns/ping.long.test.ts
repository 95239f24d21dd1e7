// SPDX-License-Identifier: Apache-2.0
/** Tests that the nftables agent writes the ping rules without a sanitizer error. */
import '../../framework/netns/enter-sandbox.ts'
import { setTestVariant } from '../../framework/netns/test-variant.ts'

setTestVariant('sanitized')
await import('./ping.test.ts')
