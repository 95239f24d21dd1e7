// SPDX-License-Identifier: Apache-2.0
/** Tests single-hop BFD sessions with FRR. */
import '../../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { runBfdScenario } from './bfd-sessions-scenario.ts'

test('BFD sessions with FRR detect failures and recover', (t) => runBfdScenario(t, 'frr'))
