// SPDX-License-Identifier: Apache-2.0
/** Tests the detection of another daemon's BGP session in both directions, both IP families and on custom ports. */
import '../../framework/netns/enter-sandbox.ts'
import { setTestVariant } from '../../framework/netns/test-variant.ts'

setTestVariant('all')
await import('./bgp-conflict.test.ts')
