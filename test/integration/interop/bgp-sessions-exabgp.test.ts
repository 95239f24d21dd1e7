// SPDX-License-Identifier: Apache-2.0
/** Tests BGP sessions and advertised routes with ExaBGP. */
import '../../framework/netns/enter-sandbox.ts'
import { defineBgpSessionTests } from './bgp-sessions-suite.ts'

await defineBgpSessionTests('exabgp')
