// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the connection forwarding rules with real packets. It also runs on other kernels in QEMU, where the
 * comma-separated values of METALLB_LINK_KINDS name the uplink types.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { mustParseIp } from '../../framework/builders/must-parse-ip.ts'
import { runIpBatch } from '../../framework/netns/ip-batch.ts'
import { run } from '../../framework/netns/run-command.ts'
import {
  applyNftScript,
  buildForwardingList,
  buildForwardingNetwork,
  buildKubeProxyRules,
  buildNetnsCommand,
  countBrokenConnections,
  destroySockets,
  listNftObjects,
  openConnectionsViaNode,
  RESTORE_WARNING,
  routeServicesToNode,
  SERVICE_IPS,
  stopForwardingFixture,
  TIMEOUT_MS,
  waitForCondition,
} from '../../framework/nftables/conn-forwarding-fixture.ts'
import { buildStraySegments, sendRawPackets } from '../../framework/nftables/conn-forwarding-forged-packets.ts'

const agents = await buildForwardingNetwork(process.env['METALLB_LINK_KINDS']?.split(','))
const [first, second, third] = agents
after(stopForwardingFixture)

const sumCounter = async (name: 'found' | 'passed') =>
  (await Promise.all(agents.map((agent) => agent.readCounters()))).reduce((all, counters) => all + counters[name], 0)

/** Sends 20 datagrams to a port without a Service and returns how many times the router forwards one to a node. */
async function countLoopedPackets(address: string): Promise<number> {
  const counting = 'chain through { type filter hook forward priority 0; udp dport 9 counter; udp dport 10 counter; }'
  await applyNftScript('router', `flush ruleset\ntable inet count { ${counting}; }`)
  const socket = createSocket(address.includes(':') ? 'udp6' : 'udp4').unref()
  for (let sent = 0; sent < 20; sent++) socket.send('?', 9, address)
  socket.send('the last', 10, address)
  let before: string | undefined
  await waitForCondition('the packet counter is stable', async () => {
    const [now, last] = (await listNftObjects('router', 'ruleset')).match(/(?<=packets )\d+/g) ?? []
    const isStable = last !== '0' && now === before
    before = now
    return isStable
  })
  socket.close()
  return Number(before)
}

const connectFromPorts = (ports: readonly number[]) =>
  SERVICE_IPS.flatMap((host) => ports.map((localPort) => connect({ host, port: 80, localPort }).on('error', () => {})))

/** Makes node-3's Pod drop packets until its ruleset is flushed. */
const addPodDropRules = (rules: string) =>
  applyNftScript('pod-3', `table inet blackhole { chain in { type filter hook input priority 0; ${rules} }; }`)

/**
 * Returns whether the host can connect to port 81, which node-4's Pod serves. The fixture has no hairpin rule that
 * would let a Pod reach itself.
 */
const canConnect = (host: string, address: string) =>
  run(buildNetnsCommand(host, 'nc', '-z', '-w', '30', address, '81')).then(
    () => true,
    () => false,
  )

test('without connection forwarding, moving an address breaks every connection', async () => {
  const sockets = await openConnectionsViaNode(1, 5)
  await routeServicesToNode(2)
  assert.equal(await countBrokenConnections(sockets), 20)
})

test("the BGP guide's rule stops the routing loop for unused ports, whereas a blackhole route breaks local access", async () => {
  await routeServicesToNode(1)
  assert.equal(await countLoopedPackets(SERVICE_IPS[0]), 640)
  const guide = readFileSync(join(import.meta.dirname, '../../../docs/guides/bgp.md'), 'utf8')
  const [, rules = ''] = /```\w*\n(table inet unused_ports[^`]*)```/.exec(guide) ?? []
  await applyNftScript('node-1', rules.replaceAll('eth0', 'uplink').replace(/\d+\.\d+\.\d+\.\d+\/\d+/, '192.0.2.0/24'))
  assert.equal(await countLoopedPackets(SERVICE_IPS[0]), 20)
  assert.deepEqual(
    [await canConnect('node-1', SERVICE_IPS[0]), await canConnect('pod-1', SERVICE_IPS[0])],
    [true, true],
  )
  destroySockets(await openConnectionsViaNode(1, 1))
  await applyNftScript('node-1', 'delete table inet unused_ports')
  await run(['ip', '-n', 'node-1', 'route', 'add', 'blackhole', '192.0.2.0/24'])
  assert.equal(await canConnect('node-1', SERVICE_IPS[0]), false)
  await run(['ip', '-n', 'node-1', 'route', 'delete', 'blackhole', '192.0.2.0/24'])
})

test('connections opened before the nftables agent started survive when their address moves to each node, and are counted once', async () => {
  const sockets = await openConnectionsViaNode(1, 10)
  await Promise.all(agents.map((agent) => agent.restart()))
  await first.sendList() // This agent goes first, because the first rules make the kernel load its modules.
  assert.equal(await sumCounter('found'), 0)
  for (const node of [4, 3, 2, 1, 2]) {
    await routeServicesToNode(node)
    assert.equal(await countBrokenConnections(sockets), 0, `at node-${node}`)
  }
  assert.equal((await first.readCounters()).found, 40)
  assert.equal(await sumCounter('found'), 40)
  for (const socket of sockets) socket.end() // A FIN is invalid on a node that does not know the connection.
  await waitForCondition('the Pods have closed their ends', () => sockets.every((socket) => socket.destroyed))
  assert.deepEqual(
    sockets.filter((socket) => socket.errored),
    [],
  )
})

test('connection forwarding leaves new connections on the node where they arrive', async () => {
  const before = (await third.readCounters()).found
  const sockets = await openConnectionsViaNode(3, 5)
  assert.deepEqual([await countBrokenConnections(sockets), (await third.readCounters()).found], [0, before])
  assert.equal((await run(buildNetnsCommand('pod-3', 'ss', '--tcp', '--numeric'))).match(/ESTAB/g)?.length, 10)
  destroySockets(sockets)
})

test('connection forwarding still delivers packets of distant clients with a TTL as low as 19 to the fourth node', async () => {
  const sockets = await openConnectionsViaNode(1, 2)
  await routeServicesToNode(2)
  for (const ttl of [19, 24, 25, 37, 40, 254]) {
    const rules = `iifname outside ip ttl set ${ttl}; iifname outside ip6 hoplimit set ${ttl}`
    await applyNftScript(
      'router',
      `flush ruleset\ntable inet far { chain out { type filter hook postrouting priority 0; ${rules}; }; }`,
    )
    assert.equal(await countBrokenConnections(sockets), 0, `with ${ttl}`)
  }
  await applyNftScript('router', 'flush ruleset')
  destroySockets(sockets)
})

test('a TCP connection that no node knows is reset after its packet has been forwarded between nodes eight times', async () => {
  const sockets = await openConnectionsViaNode(1, 2)
  await second.sendList({ forwards: [], rejects: [] })
  await routeServicesToNode(2)
  assert.equal(await countBrokenConnections(sockets), 8)
  const before = await sumCounter('passed')
  await sendRawPackets('router', buildStraySegments(50, 'ipv4'))
  await waitForCondition('all packets are forwarded', async () => (await sumCounter('passed')) >= before + 400)
  assert.equal(await sumCounter('passed'), before + 400)
})

test('with connection forwarding, the client gets a reset even if the last node in the chain delivers the packet to a dead Pod', async () => {
  const sockets = await openConnectionsViaNode(1, 2)
  await third.sendList(buildForwardingList(1)) // With this list, node-1 never sees the packets.
  await applyNftScript(
    'pod-4',
    'table inet dead { chain in { type filter hook input priority 0; tcp dport 80 drop; }; }',
  )
  await routeServicesToNode(2)
  assert.equal(await countBrokenConnections(sockets), 8)
  await applyNftScript('pod-4', 'flush ruleset')
  await third.sendList()
})

test('a connection whose conntrack entry is lost survives on its node, as it does without forwarding', async () => {
  const opened = await openConnectionsViaNode(1, 5)
  const sockets = opened.filter(({ remotePort }) => remotePort === 80)
  await run(buildNetnsCommand('node-1', 'conntrack', '--flush'))
  // The Pod does not see the first attempts, so their retransmissions match a conntrack entry that has had no reply.
  await applyNftScript(
    'pod-1',
    'table inet slow { chain in { type filter hook input priority 0; tcp dport 80 counter drop; }; }',
  )
  const brokenCount = countBrokenConnections(sockets)
  await waitForCondition('each connection has retransmitted a packet', async () => {
    const dropped = Number(/packets (\d+)/.exec(await listNftObjects('pod-1', 'ruleset'))?.[1])
    return dropped >= 2 * sockets.length || sockets.some((socket) => socket.destroyed)
  })
  await applyNftScript('pod-1', 'flush ruleset')
  assert.equal(await brokenCount, 0)
  destroySockets(opened)
})

test('connection forwarding keeps the header checksum valid if it lowers the TTL and has no other node to ask', async (t) => {
  // The kernel recomputes the IPv4 header checksum of a copy, so only a packet that stays on its node shows a wrong one.
  const forwards = buildForwardingList(1).forwards.map((entry) => Object.assign(entry, { targets: [undefined] }))
  await first.sendList({ forwards, rejects: [] })
  t.after(() => first.sendList())
  const opened = await openConnectionsViaNode(1, 1)

  await run(buildNetnsCommand('node-1', 'conntrack', '--flush'))

  assert.equal(await countBrokenConnections(opened.filter(({ remotePort }) => remotePort === 80)), 0)
  destroySockets(opened)
})

test('ICMP errors reach the Pod of a forwarded connection, so path MTU discovery works', async () => {
  const sockets = await openConnectionsViaNode(1, 1)
  await routeServicesToNode(2)
  const routes = ['198.51.100.7', 'fd01::7'].map((client) => `${client} dev outside mtu lock 1400`)
  const changeRoutes = (verb: string) =>
    run(['ip', '-n', 'router', '-batch', '-'], routes.map((route) => `route ${verb} ${route}`).join('\n'))
  await changeRoutes('add')
  const bytes = Buffer.alloc(20_000)
  let missing = bytes.length * sockets.length
  for (const socket of sockets) socket.on('data', ({ length }: Buffer) => (missing -= length)).write(bytes)
  await waitForCondition('the large responses have arrived', () => missing === 0)
  await changeRoutes('delete')
  destroySockets(sockets)
})

test('a connection is counted as forwarded only once its packets are delivered to the Pod', async () => {
  const [blocked, sockets] = [await openConnectionsViaNode(1, 1), await openConnectionsViaNode(1, 5)]
  const before = (await first.readCounters()).found

  await applyNftScript(
    'node-1',
    'table inet wall { chain through { type filter hook forward priority 0; counter drop; }; }',
  )
  await routeServicesToNode(4)
  for (const socket of blocked) socket.on('error', () => {}).write('?')
  await waitForCondition('the firewall has dropped packets', async () => {
    return !(await listNftObjects('node-1', 'table', 'inet', 'wall')).includes('packets 0')
  })
  const whileDropped = (await first.readCounters()).found

  // On a slow machine, the rules have already given up on these connections.
  for (const socket of blocked) if (!socket.destroyed) socket.resetAndDestroy()
  await applyNftScript('node-1', 'delete table inet wall')

  assert.deepEqual(
    [whileDropped, await countBrokenConnections(sockets), (await first.readCounters()).found],
    [before, 0, before + sockets.length],
  )
  destroySockets(sockets)
})

test('the nftables agent counts the open connections that entered at its node, even after a move', async () => {
  await run(['ip', '-all', 'netns', 'exec', 'conntrack', '--flush'])
  const sockets = await openConnectionsViaNode(1, 3)
  await routeServicesToNode(2)
  assert.equal(await countBrokenConnections(sockets), 0)
  // node-4 has conntrack entries for the connections to its Pod, but they did not enter there.
  const counts = await Promise.all(agents.map(({ rules }) => rules.countOpenConnections()))
  assert.deepEqual(counts, [12, 0, 0, 0])
  destroySockets(sockets)
  await waitForCondition(
    'closed connections are not counted',
    async () => (await first.rules.countOpenConnections()) === 0,
  )
})

test('a node with a stale conntrack entry for a reused port or a repeated SYN still forwards the connection', async () => {
  await routeServicesToNode(3)
  const reused = connectFromPorts([2001])
  assert.equal(await countBrokenConnections(reused), 0)
  for (const socket of reused) socket.resetAndDestroy()

  await addPodDropRules('meta nfproto ipv4 tcp sport 2002 counter drop; meta nfproto ipv6 tcp sport 2002 counter drop;')
  const unanswered = connectFromPorts([2002])
  await waitForCondition(
    'node-3 has seen both SYNs',
    async () => !(await listNftObjects('pod-3', 'ruleset')).includes('packets 0'),
  )
  destroySockets(unanswered)
  await applyNftScript('pod-3', 'flush ruleset')
  await sleep(20) // Initial sequence numbers follow the clock, which must advance past the old window.

  await routeServicesToNode(1)
  const sockets = connectFromPorts([2001, 2002])
  assert.equal(await countBrokenConnections(sockets), 0)

  for (const node of [3, 2]) {
    await routeServicesToNode(node)
    assert.equal(await countBrokenConnections(sockets), 0, `at node-${node}`)
  }
  destroySockets(sockets)
})

test('out-of-window packets of a live connection are forwarded and cause no reset from a Pod', async () => {
  const sockets = await openConnectionsViaNode(1, 10)
  const before = await sumCounter('passed')
  // This puts half of the packets ahead of their window, and half behind it.
  const stray = 'iifname outside tcp sequence set tcp sequence ^ 0x40000000'
  await applyNftScript(
    'router',
    `table inet stray { chain out { type filter hook postrouting priority 0; ${stray}; }; }`,
  )
  const brokenCount = countBrokenConnections(sockets)
  await waitForCondition('packets are forwarded', async () => (await sumCounter('passed')) >= before + 3)
  await applyNftScript('router', 'flush ruleset')
  assert.equal(await brokenCount, 0)
  destroySockets(sockets)
})

test('the connection forwarding reject rule prevents a routing loop for unused ports, and nodes and Pods still reach the address', async () => {
  await routeServicesToNode(1)
  await first.sendList({ forwards: [], rejects: SERVICE_IPS.map(mustParseIp) })
  for (const address of SERVICE_IPS) {
    assert.equal(await countLoopedPackets(address), 20)
    assert.deepEqual([await canConnect('node-1', address), await canConnect('pod-1', address)], [true, true])
  }
  await first.sendList()
})

test('the reject rule works where Service addresses are translated without conntrack, as eBPF data planes do', async () => {
  await routeServicesToNode(1)
  await first.sendList({ forwards: [], rejects: SERVICE_IPS.map(mustParseIp) })
  const [address] = SERVICE_IPS
  await applyNftScript(
    'node-1',
    `table ip stateless {
      chain in { type filter hook prerouting priority -300; ip daddr ${address} tcp dport 80 ip daddr set 10.244.1.2 notrack; }
      chain back { type filter hook prerouting priority -300; ip saddr 10.244.1.2 tcp sport 80 notrack; }
      chain out { type filter hook postrouting priority 300; ip saddr 10.244.1.2 tcp sport 80 ip saddr set ${address}; }
    }`,
  )
  await run(['nc', '-z', '-w', '30', address, '80'])
  assert.equal(await countLoopedPackets(address), 20)
  await applyNftScript('node-1', 'delete table ip stateless')
  await first.sendList()
})

test('with the reject rule, a node that has the address on kube-ipvs0 still serves it, and unused ports cause no loop', async () => {
  const [address] = SERVICE_IPS
  await runIpBatch('node-1', ['link add kube-ipvs0 type bridge', `address add ${address}/32 dev kube-ipvs0`])
  await first.sendList({ forwards: [], rejects: SERVICE_IPS.map(mustParseIp) })
  destroySockets(await openConnectionsViaNode(1, 1, [address]))
  assert.equal(await countLoopedPackets(address), 20)
  await runIpBatch('node-1', ['link delete kube-ipvs0'])
  await first.sendList()
})

test('the connection forwarding rules outlive the nftables agent and are restored after `nft flush ruleset`', async () => {
  const sockets = await openConnectionsViaNode(1, 5)
  await routeServicesToNode(2)
  await second.stop()
  assert.equal(await countBrokenConnections(sockets), 0)
  await second.restart()
  assert.ok((await second.readCounters()).passed >= 20, 'the counters survive the restart')
  await applyNftScript('node-2', `flush ruleset\n${buildKubeProxyRules(2)}`)
  await second.process.waitForLog(RESTORE_WARNING, TIMEOUT_MS)
  await second.readCounters()
  assert.equal(await countBrokenConnections(sockets), 0)
  destroySockets(sockets)
})

test('`nft` can reload its listing of the forwarding rules, so a saved ruleset stays usable', async () => {
  await applyNftScript('pod-2', await listNftObjects('node-2', 'table', 'ip', 'metallb'))
  await applyNftScript('pod-2', await listNftObjects('node-2', 'table', 'ip6', 'metallb'))
})

test("after SIGTERM, the nftables agent still removes its rules at the speaker's request", async () => {
  assert.deepEqual(await second.listTableFamilies(), ['ip', 'ip6'])
  second.process.signal('SIGTERM')
  await second.rules.remove()
  second.rules.close()
  assert.deepEqual([await second.process.waitForExit(), await second.listTableFamilies()], [0, []])
})
