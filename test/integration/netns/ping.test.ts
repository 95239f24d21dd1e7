// SPDX-License-Identifier: Apache-2.0
/** Tests ping with the regular build of the nftables agent. */
import '../../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { AGENT_BINARY } from '../../framework/nftables/conn-forwarding-fixture.ts'
import { runPingScenario } from './ping-scenario.ts'

test('Service addresses answer ping', (t) => runPingScenario(t, AGENT_BINARY))
