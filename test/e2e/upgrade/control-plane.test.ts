// SPDX-License-Identifier: Apache-2.0
/** Tests that control-plane speakers of the released and the current version share a VIP and a node's disk. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { type SpeakerOptions, Subnet } from '../../framework/netns/control-plane-fixture.ts'
import { getReleasedPath } from '../../framework/released-version.ts'

const CURRENT: SpeakerOptions = {}
const RELEASED: SpeakerOptions = {
  env: [`METALLB_TEST_MAIN=${getReleasedPath('dist/start.cjs')}`],
  agentBinary: getReleasedPath('build/native/nftables-agent'),
}

const CASES = [
  { name: 'an upgrade', from: RELEASED, to: CURRENT },
  { name: 'a rollback', from: CURRENT, to: RELEASED },
]
for (const { name, from, to } of CASES) {
  test(`one node owns the VIP after each step of ${name}`, async (t) => {
    const subnet = new Subnet(t)
    const [client, ...nodes] = await Promise.all([subnet.addClient(), subnet.addNode(1), subnet.addNode(2)])
    for (const node of nodes) node.startPod(from)
    await subnet.waitForOwner(nodes)

    for (const node of nodes) {
      await node.stopPod()
      node.startPod(to)

      const owner = await subnet.waitForOwner(nodes)
      await client.waitForAnswer(owner)
      assert.deepEqual(await client.listVipHolders(), [owner.mac])
    }
  })

  test(`a node still knows after ${name} that it has joined the VIP`, async (t) => {
    const subnet = new Subnet(t, 'IPv4', 1)
    const [node, other] = await Promise.all([subnet.addNode(1), subnet.addClient()])
    node.startPod(from)
    await subnet.waitFor('the node records that it has joined', () => existsSync(node.resolveFile('state/joined')))
    await node.stopPod()

    // A host that answers for the VIP blocks only a node that has never joined.
    await other.run(`ip address add ${subnet.formatAssignment(subnet.vip)}`)
    node.startPod(to)

    await node.waitForStatus('is Active', ({ phase }) => phase === 'Active')
  })
}
