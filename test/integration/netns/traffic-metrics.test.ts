// SPDX-License-Identifier: Apache-2.0
/** Tests the traffic metrics with the regular build of the nftables agent. */
import '../../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { AGENT_BINARY } from '../../framework/nftables/conn-forwarding-fixture.ts'
import { runTrafficMetricsScenario } from './traffic-metrics-scenario.ts'

test('the speaker counts the traffic of each Service', (t) => runTrafficMetricsScenario(t, AGENT_BINARY))
