// SPDX-License-Identifier: Apache-2.0
/** Tests the data path of the API server's VIP, and that the control-plane speaker takes no address from another host. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { isTestVariant } from '../../framework/netns/test-variant.ts'
import { FAMILIES, type Host, Subnet, TABLE } from './control-plane-fixture.ts'

const PORTS = { flags: ['--ports=6443,9345,8443:6443'] }

async function assertVipIsNotLocal({ vip }: Subnet, node: Host): Promise<void> {
  assert.equal(await node.run(`ip address show to ${vip}; ip route show table all ${vip}`), '')
  assert.match(await node.run(`ip route get ${vip}`), new RegExp(` src ${node.address} `))
}

/** With the sanitized agent, only the case that exercises its rules runs. */
const isSanitized = isTestVariant('sanitized')

suite('the control-plane speaker', { concurrency: true }, () => {
  for (const family of FAMILIES) {
    if (!isSanitized)
      test(`takes nothing from a host that has the VIP (${family})`, async (t) => {
        const subnet = new Subnet(t, family)
        const [node, holder, client] = await Promise.all([subnet.addNode(1), subnet.addClient(1), subnet.addClient()])
        await holder.run(`ip address add ${subnet.formatAssignment(subnet.vip)}`)
        for (const host of [client, node]) await host.run(`ping -c 1 -w 20 ${subnet.vip}`)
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
        for (const host of [client, node])
          assert.match(await host.run(`ip neighbor show ${subnet.vip}`), new RegExp(holder.mac))
        await client.stop('SIGTERM')
        assert.match(capture.log, /^0 packets captured/m)
      })

    test(`forwards the ports of the VIP, resets only a hung server's connections, and leaves nothing behind (${family})`, async (t) => {
      const subnet = new Subnet(t, family)
      const [node, peer, client] = await Promise.all([
        subnet.addNode(1, null),
        subnet.addNode(2, null),
        subnet.addClient(),
      ])
      await Promise.all([node, peer].map((one) => one.startServer('healthy', ['6443', '9345'])))
      const rulesBefore = await node.run('nft list ruleset')
      node.startPod(PORTS)
      await client.waitForAnswer(node)
      const assertAnswers = async (server: Host, getSource: (from: Host) => string) => {
        for (const from of [client, node])
          for (const port of [6443, 9345, 8443]) {
            const expected = `${server.name} ${port === 8443 ? 6443 : port} ${getSource(from)}`
            await subnet.waitFor(`${from.name} gets "${expected}"`, async () => (await from.request(port)) === expected)
          }
      }
      await assertAnswers(node, ({ address }) => address)
      await assertVipIsNotLocal(subnet, node)
      for (const from of [client, node]) await from.run(`ping -c 1 -w 20 ${subnet.vip}`)
      assert.match(await client.request(7474), /\(7\)/, 'another port of the node is reachable through the VIP')
      const direct = await Promise.all([client.request(7952, node.address), node.request(7954, node.address)])
      for (const result of direct) assert.match(result, /\(28\)/)

      const saved = await node.run('nft list ruleset')
      assert.match(saved, new RegExp(TABLE))
      await peer.run('nft -f -', saved)
      await peer.run('nft flush ruleset')

      const throughVip = await Promise.all([client.openStream('/idle'), node.openStream('/idle')])
      const unrelated = await client.openStream('/watch', node.address)
      node.getProcess('server').signal('SIGSTOP')
      await subnet.waitFor('the connections are reset', () => throughVip.every(({ hasExited }) => hasExited))
      await assertAnswers(peer, () => node.address)
      node.getProcess('server').signal('SIGCONT')
      await client.waitForAnswer(node)
      assert.equal(unrelated.hasExited, false)

      node.assertCleanLog()
      assert.deepEqual(await node.stopPod(), [0, 0])
      assert.equal(await node.run('nft list ruleset'), rulesBefore)
      assert.deepEqual(await client.listVipHolders(), [])
    })

    // The kubelet always connects before it has started the static Pod.
    if (!isSanitized)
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
