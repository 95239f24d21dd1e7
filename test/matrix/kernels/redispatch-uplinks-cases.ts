// SPDX-License-Identifier: Apache-2.0
/** Tests which of the kernel's virtual interfaces redispatch treats as uplinks. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { runIpBatch } from '../../framework/netns/ip-batch.ts'
import { SERVICE_IPS } from '../../framework/nftables/conn-forwarding-fixture.ts'
import { listRedirectTargets, NODE, RedispatchNode, sendFlows } from '../../framework/nftables/redispatch-fixture.ts'

const node = await RedispatchNode.start('bond')
after(() => node.stop())

test('redispatch works on a bond', async () => {
  await node.avoidRemotePod()

  for (const ip of SERVICE_IPS) assert.deepEqual(await sendFlows(ip, { count: 20 }), { local: 20 }, ip)
})

test('the nftables agent gives a filter to a VLAN, but none to a VRF or to a VLAN on a bridge', async () => {
  await runIpBatch(NODE, [
    'link add red type vrf table 10',
    'link add br0 type bridge',
    'link add link br0 name bridged type vlan id 8',
    'link add link uplink name tagged type vlan id 9',
    ...['red', 'bridged', 'tagged'].map((link, index) => `address add 10.9.${index}.1/24 dev ${link}`),
  ])

  // The agent looks for interfaces whenever the list changes.
  await node.avoid(['remote', 'local'])

  assert.deepEqual(await listRedirectTargets(), ['cali1', 'tagged', 'uplink'])
})
