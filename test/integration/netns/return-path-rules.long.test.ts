// SPDX-License-Identifier: Apache-2.0
/** Tests that the nftables agent writes and repairs the return path without a sanitizer error. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  applyNftScript,
  buildSanitizedAgent,
  listNftObjects,
  waitForCondition,
} from '../../framework/nftables/conn-forwarding-fixture.ts'
import {
  assertRepliesUseDefaultRoute,
  assertTcpWorks,
  buildNodeRules,
  NODE,
  PORTS,
  readRoutingState,
  runShell,
} from '../../framework/nftables/return-path-rules-fixture.ts'
import {
  assertEndpointsWork,
  COMMON_SETUPS,
  changeAddresses,
  POLICY,
  readSrcValidMark,
  setReversePathFilter,
  startAgents,
  stopAgents,
  testRules,
  WITH_NEIGHBOR,
} from './return-path-rules-steps.ts'

const SETUPS = [
  ...COMMON_SETUPS,
  { name: 'dup with rp_filter=0', gateway: {}, filter: 0, hasAddress: true },
  { name: 'policy routing with rp_filter=0', gateway: POLICY, filter: 0, hasAddress: true },
  { name: 'no address with rp_filter=0', gateway: WITH_NEIGHBOR, filter: 0, hasAddress: false },
  { name: 'no address with rp_filter=2', gateway: WITH_NEIGHBOR, filter: 2, hasAddress: false },
]

const DAMAGES = [
  { name: 'a link flap', script: 'ip link set eth1 down; ip link set eth1 up' },
  { name: 'the deletion of its rules', script: 'for f in -4 -6; do ip $f rule flush protocol 109; done' },
  { name: 'the deletion of its routes', script: 'for f in -4 -6; do ip $f route flush table 747201; done' },
  { name: 'the deletion of its neighbor entries', script: 'ip neighbor flush dev eth1 nud permanent' },
  { name: 'a reset of src_valid_mark', script: 'echo 0 >/proc/sys/net/ipv4/conf/eth1/src_valid_mark' },
]

const changeDefaultRoutes = (verb: string) =>
  runShell(NODE, `ip route ${verb} default via 10.0.1.254; ip route ${verb} default via fd00:1::254`)

test('the sanitized nftables agent writes and repairs the return path', async (t) => {
  const agents = await startAgents(t, await buildSanitizedAgent())
  const { agent } = agents
  await testRules(t, agents, SETUPS)

  await t.test('a new agent adopts the state of the previous one without changing it', async () => {
    await setReversePathFilter(1)
    await changeAddresses('delete')
    await agent.setGateways(WITH_NEIGHBOR)
    const before = await readRoutingState()
    await agent.restart()
    await assertEndpointsWork()
    await agent.setGateways(WITH_NEIGHBOR)
    assert.equal(await readRoutingState(), before)
  })

  for (const { name, script } of DAMAGES) {
    await t.test(`the agent repairs ${name}`, async () => {
      const before = await readRoutingState()
      await runShell(NODE, script)
      await waitForCondition('the state is repaired', async () => (await readRoutingState()) === before)
      await assertEndpointsWork()
    })
  }

  await t.test('the agent repairs `nft flush ruleset`', async () => {
    await applyNftScript(NODE, `flush ruleset\n${buildNodeRules()}`)
    await waitForCondition('the tables are back', async () => {
      return (await listNftObjects(NODE, 'ruleset')).match(/elements = \{ host/g)?.length === 2
    })
    await assertEndpointsWork()
  })

  await t.test('policy routing works on a node without a default route', async () => {
    await changeDefaultRoutes('delete')
    for (const port of [PORTS.localPod, PORTS.masqueraded]) await assertTcpWorks(port)
    await changeDefaultRoutes('add')
  })

  await t.test('a new --mark-mask replaces the rules, and src_valid_mark is still restored', async () => {
    await agent.restart('--mark-mask=0x15150000')
    await agent.setGateways(WITH_NEIGHBOR)
    assert.doesNotMatch(await readRoutingState(), /0x101f/)
    await applyNftScript(NODE, 'flush chain inet proxy marks')
    await assertEndpointsWork()
    await agent.setGateways()
    assert.equal(await readSrcValidMark(), '0')
  })

  await t.test(
    'if a firewall drops the copies in OUTPUT, replies follow their route and the agent reports it',
    async () => {
      await setReversePathFilter(2)
      await changeAddresses('replace')
      await agent.setGateways({})
      await applyNftScript(
        NODE,
        'table inet strict { chain out { type filter hook output priority 0; ct state untracked meta l4proto tcp drop; }; }',
      )
      await assertRepliesUseDefaultRoute()
      await waitForCondition('the agent reports it', () =>
        /OUTPUT/.test(JSON.stringify(agent.client.getTableState('returnPath'))),
      )
      assert.deepEqual(agent.client.getTableState('forwarding'), { code: 'writing' })
      await applyNftScript(NODE, 'delete table inet strict')
      await assertEndpointsWork()
    },
  )

  await t.test('the agents stop without an error', () => stopAgents(agents))
})
