// SPDX-License-Identifier: Apache-2.0
/** Tests the nftables agent on a kernel without the expression `dup`, like that of Talos. `run` blocks its modules. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { mustParseIp } from '../../framework/builders/must-parse-ip.ts'
import {
  AGENT_BINARY,
  stopForwardingFixture,
  waitForCondition,
} from '../../framework/nftables/conn-forwarding-fixture.ts'
import {
  assertOnLinkClientWorks,
  assertTcpWorks,
  buildReturnPathNetwork,
  FAMILIES,
  forBothFamilies,
  getServiceIp,
  ON_LINK_PATHS,
  PORTS,
  ReturnPathAgent,
  requestDatagram,
  routeServices,
} from '../../framework/nftables/return-path-rules-fixture.ts'

await buildReturnPathNetwork()
const agent = new ReturnPathAgent(1, AGENT_BINARY)
await agent.restart()
agent.connect()
after(() => {
  agent.disconnect()
  stopForwardingFixture()
})

test('the agent reports the missing dup before it gets any entries', async () => {
  await waitForCondition('the first report', () => agent.client.familiesWithoutDup.length > 0)
  assert.deepEqual(agent.client.familiesWithoutDup, FAMILIES)
})

test('policy routing works without dup', async () => {
  await agent.setGateways({ method: 'policyRouting' })
  for (const port of [PORTS.localPod, PORTS.masqueraded, PORTS.hostNetwork]) await assertTcpWorks(port)
})

test("without dup, a client in the nodes' subnet reaches a BGP-only address through the gateway", async () => {
  await agent.setGateways({ method: 'policyRouting', network: 1, isBgpOnly: true })
  await assertOnLinkClientWorks(ON_LINK_PATHS[0])
})

test('unused ports are rejected without dup', async () => {
  await agent.setGateways()
  await routeServices('firewall', 1)
  agent.client.set('default/web', {
    forwards: [],
    rejects: FAMILIES.map((family) => mustParseIp(getServiceIp(family))),
  })
  await agent.waitUntilWritten()
  assert.deepEqual(await forBothFamilies((family) => requestDatagram(family, 9, 1)), ['ECONNREFUSED', 'ECONNREFUSED'])
})
