// SPDX-License-Identifier: Apache-2.0
/** Tests single-hop BFD sessions with BIRD. */
import '../../framework/netns/enter-sandbox.ts'
import { setTestVariant } from '../../framework/netns/test-variant.ts'

setTestVariant('bird')
await import('./bfd-sessions.test.ts')
