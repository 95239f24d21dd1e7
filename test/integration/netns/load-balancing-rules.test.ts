// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the rules for balanced addresses with real packets. This process plans the buckets and sends them to the agents,
 * so that it can make the nodes disagree. It also runs on other kernels in QEMU.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { after, test } from 'node:test'
import { BUCKET_COUNT, planBuckets } from '../../../src/features/forwarding/buckets.ts'
import { toBucketTargets } from '../../../src/features/forwarding/speaker/balancer.ts'
import type { IpFamily } from '../../../src/net/ip.ts'
import { parseCidr } from '../../../src/net/prefix.ts'
import type { ForwardingEntry } from '../../../src/nftables-agent/agent-protocol.ts'
import { runIpBatch } from '../../framework/netns/ip-batch.ts'
import { run } from '../../framework/netns/run-command.ts'
import {
  applyNftScript,
  buildForwardingList,
  buildForwardingNetwork,
  buildNetnsCommand,
  countBrokenConnections,
  destroySockets,
  getNodeAddress,
  listNftObjects,
  NODES,
  RESTORE_WARNING,
  routeServicesToNode,
  SERVICE_IPS,
  startOnHost,
  stopForwardingFixture,
  TIMEOUT_MS,
  waitForCondition,
} from '../../framework/nftables/conn-forwarding-fixture.ts'
import {
  buildSegment,
  buildStraySegments,
  sendRawPackets,
  startFlood,
  TCP_FLAGS,
} from '../../framework/nftables/conn-forwarding-forged-packets.ts'
import { createSeededRandom } from '../../framework/seeded-random.ts'

const UDP_PORT = 443
const CLIENT_IPS = ['198.51.100.7', 'fd01::7']

const agents = await buildForwardingNetwork(process.env['METALLB_LINK_KINDS']?.split(','))
after(stopForwardingFixture)
for (const [at, agent] of agents.entries()) {
  const node = at + 1
  const match = `udp dport ${UDP_PORT} dnat`
  await applyNftScript(
    agent.host,
    `add rule inet proxy services ip daddr ${SERVICE_IPS[0]} ${match} ip to 10.244.${node}.2:${UDP_PORT}
    add rule inet proxy services ip6 daddr ${SERVICE_IPS[1]} ${match} ip6 to [fd02:${node}::2]:${UDP_PORT}`,
  )
  const server = `const socket = dgram.createSocket('udp6', (_, from) => socket.send('${node}', from.port, from.address))
    socket.bind(${UDP_PORT}, () => console.log('ready'))`
  await startOnHost(`pod-${node}`, [process.execPath, '--eval', server], `udp-${node}`).waitForLog('ready', TIMEOUT_MS)
  await agent.restart()
  await agent.sendList()
}
await routeServicesToNode(1)

type Overrides = (node: number, family: IpFamily) => Partial<ForwardingEntry>

function planNodeBuckets(node: number, family: IpFamily, weights: readonly number[], withoutAgent = 0) {
  const searched = NODES.map((at) => ({
    name: `node-${at}`,
    address: getNodeAddress(at, family),
    canForward: at !== withoutAgent,
  }))
  const byName = new Map(weights.flatMap((weight, at) => (weight > 0 ? [[`node-${at + 1}`, weight]] : [])))
  return planBuckets(`node-${node}`, searched, byName).map(toBucketTargets)
}

/** Balances TCP port 80 with one weight for each node. */
async function balance(weights: readonly number[], override: Overrides = () => ({})): Promise<void> {
  for (const [at, agent] of agents.entries()) {
    const forwards = buildForwardingList(at + 1)
      .forwards.filter(({ port }) => port === 80)
      .map((base) =>
        Object.assign(
          base,
          { buckets: planNodeBuckets(at + 1, base.ip.family, weights) },
          override(at + 1, base.ip.family),
        ),
      )
    agent.rules.set('default/echo', { forwards, rejects: [] })
    await agent.waitForCommit()
    assert.deepEqual(agent.rules.state, { code: 'writing' })
  }
}

/** Each flow has a new source port, so that none meets the conntrack entry of an earlier test. */
let nextPort = 2000
const listHosts = (perFamily: number) => SERVICE_IPS.flatMap((host) => Array.from({ length: perFamily }, () => host))

async function openConnections(perFamily: number): Promise<Socket[]> {
  const sockets = listHosts(perFamily).map((host) =>
    connect({ host, port: 80, localPort: nextPort++ })
      .on('error', () => {})
      .unref(),
  )
  assert.equal(await countBrokenConnections(sockets), 0)
  return sockets
}

/** Opens UDP flows. The returned function sends a datagram on each, and lists the nodes whose Pods reply. */
function openUdpFlows(perFamily: number) {
  const flows = listHosts(perFamily).map((host) => ({
    host,
    socket: createSocket(host.includes(':') ? 'udp6' : 'udp4')
      .bind(nextPort++)
      .unref(),
  }))
  return async (bytes = 1): Promise<number[]> => {
    const nodes = []
    for (const { host, socket } of flows) {
      socket.send(Buffer.alloc(bytes), UDP_PORT, host)
      nodes.push(
        Number(
          await once(socket, 'message', { signal: AbortSignal.timeout(TIMEOUT_MS) }).then(([reply]) => String(reply)),
        ),
      )
    }
    return nodes
  }
}

/** Returns how many frames that match a filter the nodes receive during `action`. */
async function countFrames(filter: string, action: () => Promise<unknown>): Promise<number> {
  const table = `table inet count { chain in { type filter hook prerouting priority -500; iifname uplink ${filter} counter; }; }`
  for (const { host } of agents) await applyNftScript(host, table)
  await action()
  let frames = 0
  for (const { host } of agents) {
    frames += Number(/packets (\d+)/.exec(await listNftObjects(host, 'table', 'inet', 'count'))?.[1])
    await applyNftScript(host, 'delete table inet count')
  }
  return frames
}

async function countSyns(sources: readonly string[]): Promise<number> {
  const syns = sources.map((source) => buildSegment({ source, sourcePort: 997, flags: TCP_FLAGS.syn }))
  return await countFrames('tcp flags syn', () => sendRawPackets('router', syns))
}

test('the balancing rules send new flows only to nodes with a weight, and leave no conntrack entry on the way', async () => {
  await balance([0, 1, 0, 1])
  const sockets = await openConnections(20)
  const counts = await Promise.all(agents.map(({ rules }) => rules.countOpenConnections()))
  assert.deepEqual(counts.map(Boolean), [false, true, false, true])
  assert.doesNotMatch(await run(buildNetnsCommand('node-1', 'conntrack', '--dump')), /dport=/)
  destroySockets(sockets)
})

test('the balancing rules keep all connections while each node has other weights', async () => {
  await balance([1, 2, 5, 1])
  const [sockets, random] = [await openConnections(100), createSeededRandom(1)]
  for (const ingress of [2, 3, 4, 1]) {
    await balance([], (node, family) => ({
      buckets: planNodeBuckets(
        node,
        family,
        NODES.map(() => Math.floor(4 * random())),
      ),
    }))
    await routeServicesToNode(ingress)
    assert.equal(await countBrokenConnections(sockets), 0)
  }
  destroySockets(sockets)
})

test('the balancing rules find all connections although one node has no rules', async () => {
  await balance([1, 1, 1, 1])
  const sockets = await openConnections(50)
  await balance([], (node, family) => ({ buckets: planNodeBuckets(node, family, [1, 0, 0, 0], 3) }))
  await agents[2].sendList({ forwards: [], rejects: [] })
  assert.equal(await countBrokenConnections(sockets), 0)
  destroySockets(sockets)
  await agents[2].sendList(buildForwardingList(3))
})

test('the balancing rules send at most 20 frames for a packet, and clients connect, if two nodes point at each other', async () => {
  await balance([], (node, family) => {
    const other = getNodeAddress(node === 1 ? 2 : 1, family)
    return { buckets: Array.from({ length: BUCKET_COUNT }, () => [other, other, other]) }
  })
  destroySockets(await openConnections(5))
  for (const source of CLIENT_IPS) {
    const frames = await countFrames('tcp sport 999', () =>
      sendRawPackets('router', [buildSegment({ source, ttl: 255 })]),
    )
    assert.ok(frames > 2 && frames <= 20, `${frames} frames`)
  }
})

test('the balancing rules leave a SYN with TTL 3 where it arrives', async () => {
  await balance([0, 0, 1, 0])
  const probes = CLIENT_IPS.map((source) => buildSegment({ source, sourcePort: 998, ttl: 3, flags: TCP_FLAGS.syn }))
  assert.equal(await countFrames('tcp flags syn', () => sendRawPackets('router', probes)), probes.length)
})

test('the balancing rules forward no SYN that fails the reverse-path check', async () => {
  await balance([0, 0, 1, 0])
  assert.deepEqual([await countSyns(CLIENT_IPS), await countSyns(['10.244.1.9', 'fd02:1::9'])], [4, 2])
})

test('the balancing rules deliver all flows if a node with a weight has one bucket, as beyond its quota', async () => {
  await balance([1, 1, 1, 1])
  await agents[2].sendList()
  destroySockets(await openConnections(20))
})

/** Makes every host forget the path MTUs that it has learned. */
const flushRouteCaches = (family: string) =>
  run(['ip', '-all', 'netns', 'exec', 'ip', family, 'route', 'flush', 'cache'])

for (const hasAffinity of [false, true]) {
  test(`the balancing rules send an ICMP error to the node of its flow ${hasAffinity ? 'with' : 'without'} affinity, also after scaling`, async () => {
    const routes = CLIENT_IPS.map((client) => `${client} dev outside mtu lock 1400`)
    for (const isScaled of [false, true]) {
      // Without a search, an error arrives only if its hash equals that of the flow.
      await balance([], (node, family) => ({
        hasAffinity,
        buckets: planNodeBuckets(node, family, [0, 1, 1, 1]).map((targets) => [undefined, undefined, targets[2]]),
      }))

      for (const socket of await openConnections(hasAffinity ? 1 : 6)) {
        if (isScaled) await balance([1, 0, 0, 0], () => ({ hasAffinity }))
        await flushRouteCaches(socket.remoteFamily === 'IPv6' ? '-6' : '-4')
        await runIpBatch(
          'router',
          routes.map((route) => `route replace ${route}`),
        )

        let missing = 20_000
        socket.on('data', ({ length }: Buffer) => (missing -= length)).write(Buffer.alloc(missing))
        await waitForCondition('the large response has arrived', () => missing === 0)
        socket.destroy()
      }

      await runIpBatch(
        'router',
        routes.map((route) => `route delete ${route}`),
      )
      for (const family of ['-4', '-6']) await flushRouteCaches(family)
    }
  })
}

test('the balancing rules send all flows of a client to one node with affinity', async () => {
  await run(['ip', '-all', 'netns', 'exec', 'conntrack', '--flush'])
  await balance([1, 1, 1, 1], () => ({ hasAffinity: true }))
  const sockets = await openConnections(20)
  const counts = await Promise.all(agents.map(({ rules }) => rules.countOpenConnections()))
  assert.match(counts.filter(Boolean).join(), /^(40|20,20)$/)
  destroySockets(sockets)
})

test('the balancing rules leave small and fragmented UDP datagrams to the node at which they arrive', async () => {
  await balance([0, 1, 1, 1])
  const ask = openUdpFlows(10)
  assert.deepEqual(new Set([...(await ask()), ...(await ask(5000))]), new Set([1]))
})

test('balanced connections survive forged SYNs, stray ACKs and flushed conntrack tables', async () => {
  await balance([1, 1, 0, 0])
  const sockets = await openConnections(100)
  await run(['ip', '-all', 'netns', 'exec', 'conntrack', '--flush'])
  assert.equal(await countBrokenConnections(sockets), 0)
  await balance([1, 1, 1, 1])
  for (const flags of [TCP_FLAGS.ack, TCP_FLAGS.syn]) {
    const packets = sockets.map(({ localAddress = '', localPort = 0 }) =>
      buildSegment({ source: localAddress, sourcePort: localPort, flags }),
    )
    await sendRawPackets('router', packets)
    assert.equal(await countBrokenConnections(sockets), 0, `after TCP flags ${flags}`)
  }
  destroySockets(sockets)
})

test('an address on hold drops the packets of a connection that the search misses, so that it survives', async () => {
  await balance([0, 1, 0, 0])
  const sockets = await openConnections(5)
  await balance([], () => ({ buckets: undefined, targets: [], isOnHold: true }))
  const broken = countBrokenConnections(sockets)
  await balance([1, 0, 0, 0])
  assert.equal(await broken, 0)
  await balance([], () => ({ buckets: undefined, targets: [] }))
  assert.equal(await countBrokenConnections(sockets), sockets.length)
})

const toRanges = (texts: readonly string[], family: IpFamily) =>
  texts.flatMap((text) => parseCidr(text) ?? []).filter((range) => range.family === family)
const ADMISSION_CASES: readonly Readonly<{ name: string; override: Overrides; node: number }>[] = [
  {
    name: 'forward flows from a source range',
    override: (_, family) => ({ sourceRanges: toRanges(['198.51.100.0/24', 'fd01::/64'], family) }),
    node: 2,
  },
  {
    name: 'leave flows from other sources to the host',
    override: (_, family) => ({ sourceRanges: toRanges(['203.0.113.0/24', 'fd03::/64'], family) }),
    node: 1,
  },
  {
    name: 'leave flows from other interfaces to the host',
    override: () => ({ links: [{ name: 'side', role: 'ingress' }] }),
    node: 1,
  },
]
for (const { name, override, node } of ADMISSION_CASES) {
  test(`the balancing rules ${name}`, async () => {
    await run(['ip', '-all', 'netns', 'exec', 'conntrack', '--flush'])
    await balance([0, 1, 0, 0], override)
    const sockets = await openConnections(2)
    assert.equal(await agents[node - 1]?.rules.countOpenConnections(), 4)
    destroySockets(sockets)
  })
}

const listElements = async (host: string) =>
  (await listNftObjects(host, 'map', 'ip', 'metallb', 'to_owner'))
    .match(/\d+ : [\d.]+/g)
    ?.toSorted()
    .join()

test('the nftables agent restores flushed buckets, and `nft` can reload their listing', async () => {
  await balance([1, 2, 3, 4])
  const before = (await listElements('node-1')) ?? assert.fail('the map is empty')
  for (const family of ['ip', 'ip6']) {
    await applyNftScript('pod-1', await listNftObjects('node-1', 'table', family, 'metallb'))
  }
  assert.equal(await listElements('pod-1'), before)
  await applyNftScript('pod-1', 'flush ruleset')
  await applyNftScript('node-1', 'flush map ip metallb to_owner')
  await waitForCondition('the buckets are back', async () => (await listElements('node-1')) === before)
  assert.doesNotMatch(agents[1].process.log, RESTORE_WARNING)
})

test('the open circuit breaker spares new flows and those that have not moved', async (t) => {
  for (const agent of agents) {
    await agent.reset(100)
    await agent.sendList()
  }
  await balance([0, 1, 0, 0])
  const sockets = await openConnections(20)
  const families = ['ipv4', 'ipv6'] as const
  // The large packets open the breaker soon, and the small ones use up the rest of its sample.
  const strays = families.flatMap((family) =>
    [1400, 0].flatMap((dataBytes) => buildStraySegments(10, family, { dataBytes })),
  )
  t.after(startFlood('router', strays, process.env['METALLB_EMULATED'] ? 40 : 1000))
  for (const family of families) {
    await waitForCondition('the breaker is open', async () => (await agents[1].countLimitedPackets(family)) > 50)
  }
  sockets.push(...(await openConnections(20)))
  assert.equal(await countBrokenConnections(sockets), 0)
  destroySockets(sockets)
})
