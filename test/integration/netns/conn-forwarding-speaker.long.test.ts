// SPDX-License-Identifier: Apache-2.0
/** Tests connection forwarding over the network interface that also has the default route. */
import '../../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { runForwardingScenario } from './conn-forwarding-speaker-scenario.ts'

test('speakers forward connections with a strict rp_filter', (t) => runForwardingScenario(t, 'symmetric'))
