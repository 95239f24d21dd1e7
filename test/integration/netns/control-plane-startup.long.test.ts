// SPDX-License-Identifier: Apache-2.0
/** Tests what may and may not keep a control-plane speaker from starting: other hosts, keys, networks and ports. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { suite, test } from 'node:test'
import { CONTROL_PLANE_PORTS } from '../../../src/model/node/control-plane.ts'
import { mention } from '../../framework/mention.ts'
import { FAMILIES, type Host, KEY, Subnet, startPair } from '../../framework/netns/control-plane-fixture.ts'

const OTHER_KEY = { key: 'the key of another cluster' }

async function waitUntilRecorded(subnet: Subnet, node: Host): Promise<void> {
  await subnet.waitFor(`${node.name} records that it has joined`, () => existsSync(node.resolveFile('state/joined')))
}

async function occupyPort(subnet: Subnet, node: Host, protocol: 'tcp' | 'udp', port: number): Promise<void> {
  node.start(`port-${port}`, ['nc', '-dkl', ...(protocol === 'udp' ? ['-u'] : []), `${port}`])
  await subnet.waitFor('the port is in use', async () => (await node.run(`ss -Hln --${protocol} sport ${port}`)) !== '')
}

suite('a starting control-plane speaker', { concurrency: 4 }, () => {
  test('with the wrong key takes nothing from the owner, and joins once it has the right one', async (t) => {
    const subnet = new Subnet(t)
    const [owner, node, client] = await Promise.all([subnet.addNode(1), subnet.addNode(2), subnet.addClient()])
    owner.startPod()
    await client.waitForAnswer(owner)
    node.startPod(OTHER_KEY)
    assert.match(await node.waitForPhase('Blocked', 'keyMismatch', 'addressInUse'), mention('same key'))
    await owner.waitForPhase('Active', 'keyMismatch')
    assert.deepEqual(await client.listVipHolders(), [owner.mac])
    await node.stopPod()
    node.startPod()
    assert.equal(await subnet.waitForOwner([owner, node]), owner)
    await owner.waitForPhase('Active')

    // The record of the join belongs to the old key.
    await waitUntilRecorded(subnet, node)
    await node.stopPod()
    node.startPod(OTHER_KEY)
    await node.waitForStatus('is Blocked', ({ phase }) => phase === 'Blocked')
    assert.deepEqual(await client.listVipHolders(), [owner.mac])
  })

  test('does not become a second owner if a node with another key starts at the same time', async (t) => {
    // The absent third node delays the end of each attempt to join.
    const subnet = new Subnet(t, 'IPv4', 3)
    const [first, second, client] = await Promise.all([subnet.addNode(1), subnet.addNode(2), subnet.addClient()])
    first.startPod()
    second.startPod(OTHER_KEY)
    for (const node of [first, second]) {
      await node.waitForStatus('reports the keys', ({ problems }) => problems[0]?.code === 'keyMismatch')
    }
    const phases = await Promise.all([first, second].map(async (node) => (await node.readStatus())?.phase))
    assert.ok(phases.includes('Blocked'), phases.join())
    const [remaining, stopped] = phases[1] === 'Active' ? [second, first] : [first, second]
    await stopped.stopPod()
    await client.waitForAnswer(remaining)
    await remaining.waitForPhase('Active')
  })

  test('reports the other owner if two nodes have each held the VIP with another key', async (t) => {
    const subnet = new Subnet(t)
    const [first, second] = await Promise.all([subnet.addNode(1), subnet.addNode(2)])
    first.startPod()
    await waitUntilRecorded(subnet, first)
    await first.stopPod()
    second.startPod(OTHER_KEY)
    await waitUntilRecorded(subnet, second)
    first.startPod()
    for (const node of [first, second]) {
      await node.waitForStatus('reports the keys', ({ problems }) => problems[0]?.code === 'keyMismatch')
    }
  })

  test('rotates the key as the kubeadm tutorial describes', async (t) => {
    const subnet = new Subnet(t, 'IPv4', 3)
    const nodes = await Promise.all([1, 2, 3].map((position) => subnet.addNode(position)))
    for (const node of nodes) node.startPod()
    const owner = await subnet.waitForOwner(nodes)
    const others = nodes.filter((node) => node !== owner)
    const rotated = { ...OTHER_KEY, flags: ['--migrate'] }
    for (const node of others) {
      await node.stopPod()
      node.startPod(rotated)
      await node.waitForStatus('is Standby', ({ phase }) => phase === 'Standby')
      await node.waitForAnswer(owner)
    }
    await owner.stopPod()
    await owner.waitForAnswer(await subnet.waitForOwner(others))
    owner.startPod(rotated)
    await subnet.waitForOwner(nodes)
    for (const node of nodes) await node.waitForPhase('Active')
  })

  test('is not blocked by a host that sends garbage to the memberlist port', async (t) => {
    const subnet = new Subnet(t)
    const [node, client] = await Promise.all([subnet.addNode(1), subnet.addClient()])
    const send = String.raw`printf '\x0a\0\0\0\x40\x01%063d' 0 >/dev/tcp/${node.address}/${CONTROL_PLANE_PORTS.memberlist}`
    client.start('garbage', ['bash', '-c', `while sleep 0.1; do ${send}; done`])
    node.startPod()
    await client.waitForAnswer(node)
    await node.getProcess('speaker').waitForLog('"event":"memberlistKeyMismatch"', 20_000)
    await node.waitForPhase('Active')
  })

  test('stays out if the owner has the same node name', async (t) => {
    const subnet = new Subnet(t)
    const [owner, node, client] = await Promise.all([subnet.addNode(1), subnet.addNode(2), subnet.addClient()])
    owner.startPod()
    await client.waitForAnswer(owner)
    node.startPod({ flags: [`--node-name=${owner.name}`] })
    await node.waitForStatus('reports the name', ({ problems }) => problems.some(({ code }) => code === 'nameConflict'))
    assert.deepEqual(await client.listVipHolders(), [owner.mac])
    await owner.waitForPhase('Active')
    assert.deepEqual(await node.stopPod(), [0, 0])
  })

  test('serves the VIP although it cannot record that it has joined', async (t) => {
    const subnet = new Subnet(t)
    const node = await subnet.addNode(1)
    node.startPod({ key: null, flags: ['--state-dir=/proc/state'] })
    await node.waitForPhase('Blocked', 'keyUnusable')
    assert.deepEqual(await node.stopPod(), [0, 0])
    node.startPod({ flags: ['--state-dir=/proc/state'] })
    await node.waitForPhase('Active', 'stateNotSaved')
    await node.waitForAnswer(node)
  })

  test('ignores a router with proxy ARP', async (t) => {
    const subnet = new Subnet(t)
    const [node, router] = await Promise.all([subnet.addNode(1), subnet.addClient()])
    await router.run(`sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.eth0.proxy_arp=1 net.ipv4.conf.all.rp_filter=0
      ip link add uplink up type veth peer name far; ip link set far up
      for half in ${subnet.formatAddress(0)} ${subnet.formatAddress(128)}; do ip route add $half/25 dev uplink; done
      ip route add ${node.address} dev eth0; ip route add ${subnet.formatAddress(1)} dev eth0`)
    await subnet.waitFor('the router answers', async () => (await node.listVipHolders()).includes(router.mac))
    node.startPod()
    await subnet.waitForOwner([node])
  })

  for (const family of FAMILIES) {
    test(`with --migrate resets its node's connections that had the VIP as their source (${family})`, async (t) => {
      const subnet = new Subnet(t, family)
      const node = await subnet.addNode(1)
      await node.run(`ip address add ${subnet.formatAssignment(subnet.vip)}`)
      // For IPv4, the kernel would otherwise prefer the first address of the subnet.
      if (family === 'IPv4') {
        await node.run(`ip route replace local ${subnet.vip} dev eth0 table local src ${subnet.vip}`)
      }
      const stream = await node.openStream('/idle')
      assert.match(stream.log, new RegExp(` ${subnet.vip}\n`))
      node.startPod({ flags: ['--migrate'] })
      await node.waitForPhase('Standby')
      assert.equal(stream.hasExited, false)
      assert.equal((await node.readStatus())?.interfaceWithVip, 'eth0')
      await node.run(`ip address flush to ${subnet.vip}; ip route flush table local ${subnet.vip} 2>/dev/null || true`)
      await node.waitForAnswer(node)
      await subnet.waitFor('the connection is reset', () => stream.hasExited)
    })

    test(`ignores a forged reply after it has held the VIP (${family})`, async (t) => {
      const subnet = new Subnet(t, family)
      const [node, forger] = await Promise.all([subnet.addNode(1), subnet.addClient()])
      node.startPod()
      await waitUntilRecorded(subnet, node)
      await node.stopPod('SIGKILL')
      await node.run('nft flush ruleset')
      await forger.run(`ip address add ${subnet.formatAssignment(subnet.vip)}`)
      node.startPod()
      await subnet.waitForOwner([node])
      await node.waitForAnswer(node)
    })

    test(`waits for its key and for a network that contains the VIP (${family})`, async (t) => {
      const subnet = new Subnet(t, family)
      const node = await subnet.addNode(1)
      const prefix = family === 'IPv4' ? '10.9.9.' : 'fd09::'
      node.startPod({ key: null, address: `${prefix}10` })
      assert.match(await node.waitForPhase('Blocked', 'keyUnusable'), mention('secretkey', 'does not exist'))
      node.writeKey(KEY)
      assert.match(await node.waitForPhase('Blocked', 'noLocalNetwork'), mention('on eth0', '--address'))
      assert.doesNotMatch(await node.listTables(), /metallb/)
      await node.run(`ip address add ${subnet.formatAssignment(`${prefix}11`)}`)
      await subnet.waitForOwner([node])
      node.assertCleanLog()
    })
  }

  test('names each port that is in use, and continues when it is free', async (t) => {
    const subnet = new Subnet(t)
    const node = await subnet.addNode(1)
    const { metrics, health, proxy, memberlist, bfd } = CONTROL_PLANE_PORTS
    for (const port of [metrics, health, proxy]) await occupyPort(subnet, node, 'tcp', port)
    for (const port of [memberlist, bfd]) await occupyPort(subnet, node, 'udp', port)

    node.startPod()
    const speaker = node.getProcess('speaker')
    for (const port of [metrics, proxy, memberlist]) {
      await speaker.waitForLog(mention(`port ${port}`, 'in use'), 20_000)
      await node.stop('SIGKILL', [`port-${port}`])
    }

    const messages = await node.waitForPhase('Active', 'portInUse', 'portInUse')
    const [bfdMessage = '', healthMessage = ''] = messages.split('\n')
    assert.match(bfdMessage, mention('7951/UDP', '--l2-bfd-port'))
    assert.match(healthMessage, mention('17474/TCP', '--health-probe-port'))
    await node.waitForAnswer(node)
    node.assertCleanLog()
    assert.doesNotMatch(speaker.log, /speaker\.\w+\.port/, 'no Helm value configures this speaker')
  })

  test('joins without being in --peers, and serves as a backend and as the owner', async (t) => {
    const subnet = new Subnet(t)
    const [{ owner, other, client }, added] = await Promise.all([startPair(subnet), subnet.addNode(4)])
    added.startPod()
    await subnet.waitForOwner([owner, other, added])
    for (const node of [owner, other]) await node.stop('SIGKILL', ['server'])
    for (const from of [owner, other, client]) await from.waitForAnswer(added)
    for (const node of [owner, other]) await node.stopPod()
    await subnet.waitForOwner([added])
    await client.waitForAnswer(added)
  })
})
