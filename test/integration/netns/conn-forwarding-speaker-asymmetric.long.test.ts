// SPDX-License-Identifier: Apache-2.0
/** Tests connection forwarding over a network interface whose forwarding role is asymmetric. */
import '../../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { runForwardingScenario } from './conn-forwarding-speaker-scenario.ts'

test('speakers forward connections with asymmetric routes', (t) => runForwardingScenario(t, 'asymmetric'))
