// SPDX-License-Identifier: Apache-2.0
/** Tests that the nftables agent writes the rules of the VIP and resets connections without a sanitizer error. */
import '../../framework/netns/enter-sandbox.ts'
import { setTestVariant } from '../../framework/netns/test-variant.ts'

setTestVariant('sanitized')
await import('./control-plane.test.ts')
