// SPDX-License-Identifier: Apache-2.0
/** Tests that the nftables agent reads traffic counters without memory errors. */
import '../../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { buildSanitizedAgent } from '../../framework/nftables/conn-forwarding-fixture.ts'
import { runTrafficMetricsScenario } from './traffic-metrics-scenario.ts'

test('the speaker counts the traffic of each Service with the sanitized agent', async (t) =>
  runTrafficMetricsScenario(t, await buildSanitizedAgent()))
