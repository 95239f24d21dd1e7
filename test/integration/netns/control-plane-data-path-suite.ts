// SPDX-License-Identifier: Apache-2.0
/** Tests the rules that the nftables agent writes for the API server's VIP. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FAMILIES, type Host, Subnet, TABLE } from '../../framework/netns/control-plane-fixture.ts'

async function assertVipIsNotLocal({ vip }: Subnet, node: Host): Promise<void> {
  assert.equal(await node.run(`ip address show to ${vip}; ip route show table all ${vip}`), '')
  assert.match(await node.run(`ip route get ${vip}`), new RegExp(` src ${node.address} `))
}

/** Registers one test for each IP family. */
export function defineDataPathTests(agentBinary: string): void {
  for (const family of FAMILIES) {
    test(`forwards the ports of the VIP, resets only a hung server's connections, and leaves nothing behind (${family})`, async (t) => {
      const subnet = new Subnet(t, family)
      const [node, peer, client] = await Promise.all([
        subnet.addNode(1, null),
        subnet.addNode(2, null),
        subnet.addClient(),
      ])
      await Promise.all([node, peer].map((one) => one.startServer('healthy', ['6443', '9345'])))
      const rulesBefore = await node.run('nft list ruleset')
      node.startPod({ flags: ['--ports=6443,9345,8443:6443'], agentBinary })
      await client.waitForAnswer(node)
      const assertAnswers = async (server: Host, getSource: (from: Host) => string) => {
        for (const from of [client, node]) {
          for (const port of [6443, 9345, 8443]) {
            const expected = `${server.name} ${port === 8443 ? 6443 : port} ${getSource(from)}`
            await subnet.waitFor(`${from.name} gets "${expected}"`, async () => (await from.request(port)) === expected)
          }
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
  }
}
