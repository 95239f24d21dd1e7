// SPDX-License-Identifier: Apache-2.0
/** Tests connection forwarding on nodes that announce on two interfaces in one network. */
import '../../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { runForwardingScenario } from './conn-forwarding-speaker-scenario.ts'

test('speakers forward connections that arrive on a macvlan', (t) => runForwardingScenario(t, 'macvlan'))
