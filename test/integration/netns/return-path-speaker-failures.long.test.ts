// SPDX-License-Identifier: Apache-2.0
/** Tests the return path of speakers without an address, with a strict rp_filter and a failing gateway. */
import '../../framework/netns/enter-sandbox.ts'
import { setTestVariant } from '../../framework/netns/test-variant.ts'

setTestVariant('strict', 'failures')
await import('./return-path-speaker.test.ts')
