// SPDX-License-Identifier: Apache-2.0
/** Tests connection forwarding over a network interface whose forwarding role is asymmetric. */
import '../../framework/netns/enter-sandbox.ts'
import { setTestVariant } from '../../framework/netns/test-variant.ts'

setTestVariant('asymmetric')
await import('./conn-forwarding-speaker.long.test.ts')
