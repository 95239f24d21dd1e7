// SPDX-License-Identifier: Apache-2.0
/** Tests connection forwarding over a network interface whose forwarding role is transit. */
import '../../framework/netns/enter-sandbox.ts'
import { setTestVariant } from '../../framework/netns/test-variant.ts'

setTestVariant('transit')
await import('./conn-forwarding-speaker.long.test.ts')
