// SPDX-License-Identifier: Apache-2.0
/** Tests that the nftables agent writes and repairs the return path without a sanitizer error. */
import '../../framework/netns/enter-sandbox.ts'
import { setTestVariant } from '../../framework/netns/test-variant.ts'

setTestVariant('long', 'sanitized')
await import('./return-path-rules.test.ts')
