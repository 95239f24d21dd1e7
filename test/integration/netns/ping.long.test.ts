// SPDX-License-Identifier: Apache-2.0
/** Tests that the nftables agent writes the ping rules without a sanitizer error. */
import '../../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { buildSanitizedAgent } from '../../framework/nftables/conn-forwarding-fixture.ts'
import { runPingScenario } from './ping-scenario.ts'

test('Service addresses answer ping with the sanitized agent', async (t) =>
  runPingScenario(t, await buildSanitizedAgent()))
