// SPDX-License-Identifier: Apache-2.0
/** Tests connection forwarding over a network interface whose forwarding role is transit. */
import '../../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { runForwardingScenario } from './conn-forwarding-speaker-scenario.ts'

test('speakers forward connections over a transit network', (t) => runForwardingScenario(t, 'transit'))
