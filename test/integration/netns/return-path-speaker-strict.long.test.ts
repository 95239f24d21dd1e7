// SPDX-License-Identifier: Apache-2.0
/** Tests the return path of speakers on an interface with an address and a strict rp_filter. */
import '../../framework/netns/enter-sandbox.ts'
import { setTestVariant } from '../../framework/netns/test-variant.ts'

setTestVariant('addressed', 'strict')
await import('./return-path-speaker.test.ts')
