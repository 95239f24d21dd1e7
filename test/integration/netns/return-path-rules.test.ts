// SPDX-License-Identifier: Apache-2.0
/** Tests the return path rules of the nftables agent, with one value of rp_filter for each method. */
import '../../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { AGENT_BINARY } from '../../framework/nftables/conn-forwarding-fixture.ts'
import { COMMON_SETUPS, startAgents, stopAgents, testRules } from './return-path-rules-steps.ts'

test('the nftables agent writes the return path', async (t) => {
  const agents = await startAgents(t, AGENT_BINARY)
  await testRules(t, agents, COMMON_SETUPS)
  await t.test('the agents stop without an error', () => stopAgents(agents))
})
