// SPDX-License-Identifier: Apache-2.0
/** Tests when the nftables agent adds and removes the tables and filters of redispatch, and on which interfaces. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { runIpBatch } from '../../framework/netns/ip-batch.ts'
import { eventually } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import {
  applyNftScript,
  buildNetnsCommand,
  listNftObjects,
  SERVICE_IPS,
  TIMEOUT_MS,
} from '../../framework/nftables/conn-forwarding-fixture.ts'
import {
  addTable,
  buildChain,
  choosePods,
  countTables,
  listFilters,
  listRedirectTargets,
  NODE,
  PORT,
  RedispatchNode,
  runOnNode,
  sendFlows,
} from '../../framework/nftables/redispatch-fixture.ts'

const [IPV4, IPV6] = SERVICE_IPS
const REMOVAL_DELAY_MS = 1000
const FLOOD_PACKETS = 20_000
const BURST_COPIES = 250

const node = await RedispatchNode.start()
after(() => node.stop())

async function waitForRemoval(): Promise<void> {
  await eventually(async () => {
    assert.equal(await countTables(), 0)
    assert.deepEqual(await listRedirectTargets(), [])
  }, TIMEOUT_MS)
}

/** Returns the number of packets that the node has sent on `lo`, where nothing but the copies goes. */
async function countCopies(): Promise<number> {
  return Number(await runOnNode('cat /sys/class/net/lo/statistics/tx_packets'))
}

test('the nftables agent adds no table and no qdisc until a Pod is avoided', async () => {
  await node.avoid([])

  assert.equal(await countTables(), 0)
  assert.doesNotMatch(await runOnNode('tc qdisc show dev lo'), /clsact/)
})

test('the nftables agent removes the tables and filters a second after the last Pod', async () => {
  await node.avoidRemotePod()

  const startMs = performance.now()
  await node.avoid([])
  assert.deepEqual(await sendFlows(IPV4, { count: 1 }), { remote: 1 })

  await waitForRemoval()
  assert.ok(performance.now() - startMs >= REMOVAL_DELAY_MS)
})

test('the nftables agent keeps the filters while the other IP family has a Pod', async () => {
  await node.avoidRemotePod()

  await node.avoid(['remote'], [IPV6])
  await sleep(3 * REMOVAL_DELAY_MS)

  assert.deepEqual(await sendFlows(IPV6, { count: 1 }), { local: 1 })
})

test('the nftables agent removes a table that a saved ruleset brings back', async (t) => {
  await node.avoidRemotePod()
  await addTable(t, buildChain('ingress', 'meta mark set 1'), 'netdev marker')
  await sendFlows(IPV4, { count: 1 })
  const saved = await listNftObjects(NODE, 'table', 'ip', 'metallb_redispatch')
  await node.avoid([])
  await waitForRemoval()

  await applyNftScript(NODE, saved)

  await waitForRemoval()
})

test('a new agent removes the filters that the last one has left without a table', async () => {
  await node.avoidRemotePod()
  node.agent.process.signal('SIGKILL')
  await runOnNode('nft delete table ip metallb_redispatch; nft delete table ip6 metallb_redispatch')

  node.speaker.setEntries('redispatch', 'default/web', [])
  await node.agent.restart(node.command)

  await waitForRemoval()
})

test('the nftables agent restores a deleted qdisc', async () => {
  await node.avoidRemotePod()

  await runOnNode('tc qdisc del dev lo clsact')

  await eventually(async () => assert.deepEqual(await sendFlows(IPV4, { count: 1 }), { local: 1 }), TIMEOUT_MS)
})

test('the redispatch rules expire within 10 s without their agent', async () => {
  await node.avoidRemotePod()

  const listing = await listNftObjects(NODE, 'set', 'ip', 'metallb_redispatch', 'alive')

  assert.match(listing, /timeout (10s |\ds\d*ms)/)
})

for (const qdisc of ['clsact', 'ingress']) {
  test(`the nftables agent shares another program's ${qdisc} qdisc, and leaves its filter alone`, async (t) => {
    await node.avoid([])
    await waitForRemoval()
    await runOnNode(`tc qdisc del dev lo clsact || true; tc qdisc add dev lo ${qdisc}`)
    t.after(() => runOnNode(`tc qdisc del dev lo ${qdisc}`))

    // This filter matches nothing. It has the same kind and preference as ours.
    await runOnNode("tc filter add dev lo ingress pref 109 protocol all handle 1 bpf bytecode '1,6 0 0 0'")
    const before = await listFilters()

    await node.avoidRemotePod()
    await node.avoid([])
    await waitForRemoval()

    assert.equal(await listFilters(), before)
  })
}

test('the nftables agent gives a filter only to Ethernet interfaces with an address, and none to a bridge', async (t) => {
  await node.avoidRemotePod()
  t.after(() => runIpBatch(NODE, ['link del br0', 'link del tun0', 'link del late']))

  await runIpBatch(NODE, [
    'link add br0 type bridge',
    'link add link br0 name stacked type macvlan',
    'tuntap add tun0 mode tun',
    'link add late type veth peer name unaddressed',
    ...['br0', 'stacked', 'tun0', 'late'].map((link, index) => `address add 10.9.${index}.1/24 dev ${link}`),
  ])

  await eventually(async () => assert.deepEqual(await listRedirectTargets(), ['cali1', 'late', 'uplink']), TIMEOUT_MS)
})

test('redispatch keeps working on the first interfaces of a node that has more than 32', async (t) => {
  const commands = Array.from({ length: 40 }, (_, number) => [
    `link add pod${number} group 9 type veth`,
    `address add 10.8.${number}.1/24 dev pod${number}`,
  ])
  await runIpBatch(NODE, commands.flat())
  t.after(() => runIpBatch(NODE, ['link del group 9']))

  await eventually(async () => assert.equal((await listRedirectTargets()).length, 32), TIMEOUT_MS)

  await node.avoidRemotePod()
})

test('redispatch makes at most 10,000 copies a second in a flood', async (t) => {
  // The agent rewrites its tables once the previous test's interfaces are gone, and that grants a further burst.
  await node.avoidRemotePod()
  await eventually(async () => assert.deepEqual(await listRedirectTargets(), ['cali1', 'uplink']), TIMEOUT_MS)
  await node.avoidRemotePod()
  await choosePods({ original: 'remote', copy: 'remote' })

  // No packet leaves the node, so conntrack takes each one for the first of its flow.
  await addTable(t, buildChain('postrouting', 'oif uplink udp dport 80 drop'))
  const socket = createSocket('udp4')
  t.after(() => socket.close())

  const startMs = performance.now()
  const before = await countCopies()
  for (let sent = 0; sent < FLOOD_PACKETS; sent++) await new Promise((done) => socket.send('?', PORT, IPV4, done))
  const copies = (await countCopies()) - before
  const seconds = (performance.now() - startMs) / 1000

  assert.ok(copies > 0 && copies <= 10_000 * seconds + BURST_COPIES, `${copies} copies in ${seconds} s`)
})

test('--remove stops the copies, and removes the tables and filters a second later', async () => {
  await node.avoidRemotePod()
  node.agent.process.signal('SIGKILL')

  const startMs = performance.now()
  await run(buildNetnsCommand(NODE, ...node.command, '--remove'))

  assert.ok(performance.now() - startMs >= REMOVAL_DELAY_MS)
  assert.equal(await countTables(), 0)
  assert.equal(await listFilters(), '')
  await node.agent.restart(node.command)
})
