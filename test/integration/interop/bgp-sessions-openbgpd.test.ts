// SPDX-License-Identifier: Apache-2.0
/** Tests BGP sessions and advertised routes with OpenBGPD. */
import '../../framework/netns/enter-sandbox.ts'
import { setTestVariant } from '../../framework/netns/test-variant.ts'

setTestVariant('openbgpd')
await import('./bgp-sessions.test.ts')
