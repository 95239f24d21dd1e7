// SPDX-License-Identifier: Apache-2.0
/** Tests the return path of speakers on an interface with an address. */
import '../../framework/netns/enter-sandbox.ts'
import { setTestVariant } from '../../framework/netns/test-variant.ts'

setTestVariant('addressed')
await import('./return-path-speaker.test.ts')
