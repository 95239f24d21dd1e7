// SPDX-License-Identifier: Apache-2.0
/** Tests the data path of the API server's VIP, and that the control-plane speaker takes no address from another host. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { FAMILIES, Subnet } from '../../framework/netns/control-plane-fixture.ts'
import { AGENT_BINARY } from '../../framework/nftables/conn-forwarding-fixture.ts'
import { defineDataPathTests } from './control-plane-data-path-suite.ts'

suite('the control-plane speaker', { concurrency: true }, () => {
  defineDataPathTests(AGENT_BINARY)

  for (const family of FAMILIES) {
    test(`takes nothing from a host that has the VIP (${family})`, async (t) => {
      const subnet = new Subnet(t, family)
      const [node, holder, client] = await Promise.all([subnet.addNode(1), subnet.addClient(1), subnet.addClient()])
      await holder.run(`ip address add ${subnet.formatAssignment(subnet.vip)}`)
      for (const host of [client, node]) await host.run(`ping -c 1 -w 20 ${subnet.vip}`)

      // The client captures every ARP or NDP packet with which the node claims the VIP.
      const claims = `arp[14:4] = 0x${Buffer.from(subnet.formatAddress(10, 'IPv4').split('.').map(Number)).toString('hex')}`
      const filter = `ether src ${node.mac} and (${claims} or (icmp6 and ip6[40] = 136 and ip6[62:2] = 0x10))`
      const capture = client.start('tcpdump', [
        'tcpdump',
        '-lnp',
        '--immediate-mode',
        '-Z',
        'root',
        '-i',
        'eth0',
        filter,
      ])
      await capture.waitForLog('listening on', 20_000)

      node.startPod()
      assert.match(await node.waitForPhase('Blocked', 'addressInUse'), new RegExp(`${holder.mac}.*--migrate`))
      await node.getProcess('speaker').waitForLog(holder.mac, 20_000)
      assert.deepEqual(await client.listVipHolders(), [holder.mac])
      assert.doesNotMatch(await node.run('nft list ruleset'), new RegExp(subnet.vip))
      assert.doesNotMatch(await client.request(7952, node.address), new RegExp(node.name), 'the proxy relays')
      node.assertCleanLog()

      assert.deepEqual(await node.stopPod(), [0, 0])
      for (const host of [client, node]) {
        assert.match(await host.run(`ip neighbor show ${subnet.vip}`), new RegExp(holder.mac))
      }

      await client.stop('SIGTERM')
      assert.match(capture.log, /^0 packets captured/m)
    })

    // The kubelet always connects before it has started the static Pod.
    test(`does not leave a connection hanging that its node opened to the previous owner (${family})`, async (t) => {
      const subnet = new Subnet(t, family)
      const [first, second] = await Promise.all([subnet.addNode(1), subnet.addNode(2)])
      first.startPod()
      await second.waitForAnswer(first)
      const streams = [await second.openStream('/watch'), await second.openStream('/idle')]
      second.startPod()
      await subnet.waitForOwner([first, second])
      await subnet.waitFor('the connections that bypass the node’s rules are reset', () =>
        streams.every(({ hasExited }) => hasExited),
      )
      await second.waitForAnswer(second)
    })
  }
})
