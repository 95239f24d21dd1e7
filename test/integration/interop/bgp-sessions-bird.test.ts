// SPDX-License-Identifier: Apache-2.0
/** Tests BGP sessions and advertised routes with BIRD. */
import '../../framework/netns/enter-sandbox.ts'
import { setTestVariant } from '../../framework/netns/test-variant.ts'

setTestVariant('bird')
await import('./bgp-sessions.test.ts')
