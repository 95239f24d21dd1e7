// SPDX-License-Identifier: Apache-2.0
/** Tests BGP sessions and advertised routes with ExaBGP. */
import '../../framework/netns/enter-sandbox.ts'
import { setTestVariant } from '../../framework/netns/test-variant.ts'

setTestVariant('exabgp')
await import('./bgp-sessions.test.ts')
