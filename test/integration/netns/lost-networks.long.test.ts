// SPDX-License-Identifier: Apache-2.0
/** Tests with real packets that the clients are served after a node has lost their network, but not a wider one. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runIpBatch } from '../../framework/netns/ip-batch.ts'
import { eventually } from '../../framework/netns/poll.ts'
import {
  buildClientAddressCommands,
  createClientLinkFixture,
  getLanMac,
  listResponders,
} from './client-link-fixture.ts'

const waitForResponder = (mac: string, requests = 1) =>
  eventually(async () => assert.deepEqual(await listResponders(requests), [[mac], [mac]]))

test('the addresses move when the announcer loses their network, and stay away when its speaker forgets it', async (context) => {
  const fixture = await createClientLinkFixture(context, ['node-1', 'node-2'])
  await runIpBatch('node-1', buildClientAddressCommands('lan', 1))
  await runIpBatch('node-2', buildClientAddressCommands('lan', 2))
  await fixture.startAll()
  await waitForResponder(getLanMac('node-1'))

  await fixture.setLinkState('lan-node-1', 'down')
  await waitForResponder(getLanMac('node-2'))

  await fixture.setLinkState('lan-node-1', 'up')
  await waitForResponder(getLanMac('node-1'))

  await runIpBatch('node-1', ['link del lan'])
  await waitForResponder(getLanMac('node-2'))

  fixture.speaker('node-1').signal('SIGTERM')
  await fixture.speaker('node-1').waitForExit()
  await fixture.start('node-1')
  for (let round = 0; round < 4; round++) {
    assert.deepEqual(await listResponders(1), [[getLanMac('node-2')], [getLanMac('node-2')]])
  }
})

test('a node answers and then announces on a bridge without an address, after its card has become a port', async (context) => {
  const fixture = await createClientLinkFixture(context, ['node-1'])
  await runIpBatch('node-1', [...buildClientAddressCommands('lan', 1), 'address flush dev eth0 to 198.18.0.0/16'])
  await runIpBatch('node-1', ['address flush dev eth0 to 2001:db8:1::/64'])
  await fixture.start('node-1', { joinsMemberlist: false })
  await waitForResponder(getLanMac('node-1'))

  const bridgeMac = '02:00:00:00:02:01'
  const bridge = [`link add br0 up address ${bridgeMac} type bridge mcast_snooping 0`, 'link set lan master br0']
  await runIpBatch('node-1', ['address flush dev lan', ...bridge])
  await waitForResponder(bridgeMac, 2)

  const tcpdump = ['tcpdump', '-Z', 'root', '-lne', '--immediate-mode', '-i', 'eth0', `ether src ${bridgeMac}`]
  const capture = fixture.startProcess('client', 'bridge', tcpdump)
  await capture.waitForLog('tell 198.18.50.100', 40_000)
  await capture.waitForLog('tgt is 2001:db8:1:0:50::100')
  assert.deepEqual(await listResponders(1, 'visitor'), [[bridgeMac], [bridgeMac]])
})
