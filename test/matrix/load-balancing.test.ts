// SPDX-License-Identifier: Apache-2.0
/**
 * Continues test/integration/apiserver/load-balancing/load-balancing.long.test.ts with more failures, nodes that cannot
 * take part, Services with one bucket, and the other features of the nftables agent.
 */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { before, type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { POLL_INTERVAL_MS } from '../../src/features/traffic/speaker/counter-poller.ts'
import { DATA_PATH_PROBE_ANNOTATION } from '../../src/findings/data-path-result.ts'
import { assertEvenLoad, assertFlowsSurvive } from '../framework/load-balancing/assertions.ts'
import { type BalancingCluster, createBalancingCluster } from '../framework/load-balancing/cluster.ts'
import {
  addAddresses,
  addTable,
  formatAddresses,
  formatNodeAddresses,
  runIn,
  SUBNETS,
  setEcmpHashFields,
} from '../framework/load-balancing/network.ts'
import type { BalancingNode } from '../framework/load-balancing/node.ts'
import { type TestService, Workload } from '../framework/load-balancing/workload.ts'
import { runIp } from '../framework/netns/network-namespace.ts'
import { waitUntil } from '../framework/netns/poll.ts'
import { createSeededRandom } from '../framework/seeded-random.ts'

const SEED = Number(process.env['LOAD_BALANCING_SEED'] ?? 1)
/** The Pods also count invalid packets, and late ones of earlier tests. */
const MAX_COUNTER_ERROR = 0.01
/** Longer than the grace periods of the search for a node whose speaker runs. */
const LONG_AGENT_OUTAGE_MS = 70_000

let cluster: BalancingCluster

before(async () => {
  cluster = await createBalancingCluster('load-balancing-matrix')
})

function createShuffler(): <T>(items: readonly T[]) => T[] {
  const random = createSeededRandom(SEED)
  return (items) =>
    items
      .map((item) => ({ item, rank: random() }))
      .toSorted((a, b) => a.rank - b.rank)
      .map(({ item }) => item)
}

/** Returns a node that has Pods and is not the Layer 2 announcer. */
async function findBackend(workload: Workload): Promise<BalancingNode> {
  const announcer = await workload.findAnnouncer()
  return workload.activeNodes.find((node) => node !== announcer) ?? assert.fail()
}

function listPodsWithout(workload: Workload, node: BalancingNode): readonly string[] {
  return workload.listReadyPods().filter((pod) => !node.pods.includes(pod))
}

async function drainOnly(workload: Workload, drained: readonly BalancingNode[]): Promise<void> {
  for (const node of cluster.nodes) if (!drained.includes(node)) await node.setDrained(false)
  for (const node of drained) await node.setDrained(true)
  await workload.settle()
}

/** Sets the rp_filter of the DMZ's link for one test. The default route uses the other link. */
async function setDmzRpFilter(t: TestContext, nodes: readonly BalancingNode[], mode: 1 | 2): Promise<void> {
  for (const { name } of nodes) {
    await runIn(name, `sysctl net.ipv4.conf.eth1.rp_filter=${mode}`)
    t.after(() => runIn(name, 'sysctl net.ipv4.conf.eth1.rp_filter=0'))
  }
}

/** Returns the packets of a Service in one direction, as counted by all speakers and by the Pods. */
async function countPackets({ name, pool }: TestService, direction: string) {
  const urls = cluster.nodes.map(({ number }) => `http://${formatNodeAddresses(number)[0]}:7472/metrics`)
  const pages = await Promise.all(urls.map(async (url) => await (await fetch(url)).text()))
  const series = ['metallb_service_packets_total{', `service="default/${name}"`, `direction="${direction}"`]
  const lines = pages.flatMap((page) => page.split('\n')).filter((line) => series.every((part) => line.includes(part)))
  const command = `nft list counter inet test ${pool}_${direction}`
  const counters = await Promise.all(cluster.nodes.map(({ number }) => runIn(`pods-${number}`, command)))
  return {
    speakers: lines.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0),
    pods: counters.reduce((sum, counter) => sum + Number(/packets (\d+)/.exec(counter)?.[1]), 0),
  }
}

test('balanced flows to other nodes survive when a node that is not the announcer loses power', async (t) => {
  const workload = await Workload.deploy(t, cluster, { podCounts: [2, 1, 2, 5] })
  const backend = await findBackend(workload)
  await assertFlowsSurvive(t, workload, () => workload.powerOff(backend), { failed: 0.01 })
})

test('balanced connections survive a link flap that the other speakers detect', async (t) => {
  const workload = await Workload.deploy(t, cluster, { podCounts: [2, 1, 2, 5] })
  const { name } = await findBackend(workload)
  // Only the first speaker to finish its check may log the verdict. The others can learn it by gossip.
  const countVerdicts = () =>
    cluster.nodes.flatMap(({ speakerLog }) => speakerLog.split(`${name} is unresponsive`)).length
  const flap = async () => {
    const earlier = countVerdicts()
    runIp('link', 'set', `lan-${name}`, 'down')
    try {
      await waitUntil(() => countVerdicts() > earlier, `the failure of ${name}`)
    } finally {
      runIp('link', 'set', `lan-${name}`, 'up')
    }
    await workload.settle()
  }
  await assertFlowsSurvive(t, workload, flap, { failed: 0.01 })
})

test('load balancing keeps each client of a Service with session affinity on one Pod', async (t) => {
  const workload = await Workload.create(t, cluster, { podCounts: [1, 2, 5], spec: { sessionAffinity: 'ClientIP' } })
  await workload.settle(() => null)
  const hosts = Array.from({ length: 25 }, (_, at) => 30 + at)

  for (const { client, ips, pool, targets } of workload.services) {
    const subnet = pool === 'lan' ? SUBNETS.lan : SUBNETS.remote
    await addAddresses(client.host, 'eth0', subnet, hosts)

    for (const target of targets) {
      const used = new Set<string>()
      for (const source of hosts.map((host) => formatAddresses(subnet, host)[ips.indexOf(target.ip)] ?? '')) {
        const replies = await client.call('sample', { ...target, source }, 10)
        const pod = replies[0]?.pod ?? ''
        assert.deepEqual(
          replies,
          Array.from({ length: 10 }, () => ({ pod, client: source })),
        )
        used.add(pod)
      }

      t.diagnostic(`${target.protocol} to ${target.ip}: ${hosts.length} clients use ${used.size} Pods`)
      assert(
        cluster.nodes.filter(({ pods }) => pods.some((pod) => used.has(pod))).length > 1,
        'one node has all clients',
      )
    }
  }
})

test('connection forwarding keeps the connections of a Cluster Service on six nodes through eight moves', async (t) => {
  const spec = { externalTrafficPolicy: 'Cluster' } as const
  const workload = await Workload.deploy(t, cluster, { podCounts: [1, 1, 1, 1, 1, 1], spec, isBalanced: false })
  const shuffle = createShuffler()
  const move = async () => {
    for (let i = 0; i < 8; i++) {
      await drainOnly(workload, [await workload.findAnnouncer(), ...shuffle(cluster.nodes).slice(0, i % 5)])
    }
  }
  await assertFlowsSurvive(t, workload, move)
})

test('connection forwarding lets the connections of an unbalanced Service resume after a conntrack flush', async (t) => {
  const workload = await Workload.deploy(t, cluster, { podCounts: [1, 1, 1], isBalanced: false })
  const flush = () => Promise.all(workload.activeNodes.map(({ name }) => runIn(name, 'conntrack -F')))
  // NAT changes the source port of a flow that clashes with one of an earlier test, and such a flow cannot resume.
  await flush()
  // A Pod that sends first is reset by the client, because nothing translates its address.
  await assertFlowsSurvive(t, workload, () => workload.whileIdle(flush))
})

test('load balancing gives no weight to a node that has booted without the agent', async (t) => {
  const workload = await Workload.deploy(t, cluster, { podCounts: [1, 2, 2, 3] })
  const backend = await findBackend(workload)
  t.after(() => backend.replaceSpeakerPod())
  await workload.powerOff(backend)
  const pods = workload.listReadyPods()
  await backend.boot({ hasAgent: false })
  await workload.settle()
  await assertEvenLoad(t, workload.services, pods)
})

test('an announcer that has booted without the agent leaves the address to the others', async (t) => {
  const workload = await Workload.deploy(t, cluster, { podCounts: [2, 2, 2], pools: ['lan'] })
  const announcer = await workload.findAnnouncer()
  const pods = listPodsWithout(workload, announcer)
  t.after(() => announcer.replaceSpeakerPod())
  await announcer.powerOff()
  await announcer.boot({ hasAgent: false })
  await workload.settle(() => pods)
  await assertEvenLoad(t, workload.services, pods)
})

test('load balancing gives no weight to a node whose agent has died, and its flows continue', async (t) => {
  const workload = await Workload.deploy(t, cluster, { podCounts: [1, 2, 2, 3] })
  const backend = await findBackend(workload)
  const pods = listPodsWithout(workload, backend)
  t.after(() => backend.replaceSpeakerPod())
  await assertFlowsSurvive(t, workload, async () => {
    await backend.killAgent()
    await workload.settle()
    await sleep(LONG_AGENT_OUTAGE_MS)
  })
  await assertEvenLoad(t, workload.services, pods)
})

for (const { dataPlane, link } of [
  { dataPlane: 'IPVS', link: 'kube-ipvs0' },
  { dataPlane: 'eBPF', link: 'cilium_host' },
]) {
  test(`load balancing gives no weight to a node that has the interface of ${dataPlane}`, async (t) => {
    const workload = await Workload.deploy(t, cluster, { podCounts: [1, 2, 2, 3], pools: ['lan'] })
    const backend = await findBackend(workload)
    const pods = listPodsWithout(workload, backend)
    await runIn(backend.name, `ip link add ${link} type bridge`)
    t.after(() => runIn(backend.name, `ip link delete ${link}`))
    await workload.settle(() => pods)
    await assertEvenLoad(t, workload.services, pods)
  })
}

test('load balancing gives no weight to a node whose rp_filter drops the clients', async (t) => {
  await setDmzRpFilter(t, cluster.nodes, 2)
  const workload = await Workload.deploy(t, cluster, { podCounts: [1, 2, 2, 3], pools: ['dmz'] })
  const backend = await findBackend(workload)
  const pods = listPodsWithout(workload, backend)
  await setDmzRpFilter(t, [backend], 1)
  await workload.settle(() => pods)
  await assertEvenLoad(t, workload.services, pods)
})

for (const rpFilter of [1, 2] as const) {
  test(`load balancing sends all replies by the return path, with rp_filter=${rpFilter}`, async (t) => {
    await setDmzRpFilter(t, cluster.nodes, rpFilter)
    await addTable(
      t,
      'router',
      'chain c { type filter hook prerouting priority 0; fib daddr oifname veth0 fib saddr . iif oif missing drop; }',
    )
    const workload = await Workload.deploy(t, cluster, { podCounts: [1, 2, 5], pools: ['dmz'], hasGateways: true })
    await assertEvenLoad(t, workload.services, workload.listReadyPods())
    await assertFlowsSurvive(t, workload, async () => {
      await workload.changePods({ add: ['4.1', '5.1', '6.1'] })
      await drainOnly(workload, [await workload.findAnnouncer()])
    })
  })
}

test('a balanced address answers each ping once', async (t) => {
  const { services } = await Workload.deploy(t, cluster, { podCounts: [1, 2, 5] })
  for (const { client, ips } of services) {
    const rules = [`ip saddr ${ips[0]} icmp`, `ip6 saddr ${ips[1]} icmpv6`].map(
      (match) => `${match} type echo-reply counter`,
    )
    await addTable(t, client.host, `chain c { type filter hook input priority 0; ${rules.join('; ')}; }`)
    const pings = ips.map((ip) => `for i in 1 2 3 4 5; do ping -c 1 ${ip} >/dev/null; done`)
    const table = await runIn(client.host, ...pings, 'nft list table inet test')
    assert.deepEqual(table.match(/packets \d+/g), ['packets 5', 'packets 5'])
  }
})

test('traffic metrics count each packet of a balanced Service once, also if it is searched for', async (t) => {
  const workload = await Workload.deploy(t, cluster, { podCounts: [1, 1, 1] })
  // The speakers would count the packets of data path probes, which the Pods' counters below leave out.
  for (const { name } of workload.services) {
    const metadata = { name, namespace: 'default', annotations: { [DATA_PATH_PROBE_ANNOTATION]: 'false' } }
    await cluster.api.apply({ apiVersion: 'v1', kind: 'Service', metadata })
  }

  // The clients send more packets than arrive, because a search that fails during the hold drops its packet.
  const rules = workload.services.flatMap(({ pool, client }) => {
    const count = (name: string, hook: string, address: string, port: string) => `counter ${name} {}
      chain ${name} {
        type filter hook ${hook} priority 0
        ip ${address} ${client.addresses[0]} meta l4proto { tcp, udp } th ${port} 8080 counter name ${name}
        ip6 ${address} ${client.addresses[1]} meta l4proto { tcp, udp } th ${port} 8080 counter name ${name}
      }`
    return [count(`${pool}_in`, 'input', 'saddr', 'dport'), count(`${pool}_out`, 'output', 'daddr', 'sport')]
  })
  for (const { number } of cluster.nodes) await addTable(t, `pods-${number}`, rules.join('\n'))

  const series = workload.services.flatMap((service) => ['in', 'out'].map((direction) => ({ service, direction })))
  const countAll = async () => {
    await sleep(2 * POLL_INTERVAL_MS)
    return await Promise.all(series.map(({ service, direction }) => countPackets(service, direction)))
  }

  const start = await countAll()
  await assertFlowsSurvive(t, workload, () => workload.changePods({ add: ['4.1', '5.1', '6.1'] }))
  const end = await countAll()

  for (const [at, { service, direction }] of series.entries()) {
    const getIncrease = (by: 'speakers' | 'pods') => Number(end[at]?.[by]) - Number(start[at]?.[by])
    const summary = `${service.pool}, ${direction}: ${getIncrease('speakers')} of ${getIncrease('pods')} packets`
    t.diagnostic(summary)
    assert(Math.abs(getIncrease('speakers') / getIncrease('pods') - 1) <= MAX_COUNTER_ERROR, summary)
  }
})

test(`balanced flows survive 20 random events, of which four are power losses (seed ${SEED})`, async (t) => {
  const workload = await Workload.deploy(t, cluster, { podCounts: [1, 2, 5, 1] })
  const shuffle = createShuffler()
  const listAbsentPods = () => cluster.nodes.flatMap(({ pods }) => pods).filter((pod) => !workload.readyPods.has(pod))

  let hashFields = 0x37
  const events = {
    add: () => workload.changePods({ add: shuffle(listAbsentPods()).slice(0, 2) }),
    remove() {
      // Two nodes keep a Pod, so that one can fail.
      const removable = workload.listReadyPods().filter((pod) => pod !== '2.1' && pod !== '3.1')
      return workload.changePods({ remove: shuffle(removable).slice(0, 1) })
    },
    async move() {
      await setEcmpHashFields(--hashFields)
      await drainOnly(workload, [await workload.findAnnouncer()])
      await drainOnly(workload, [])
    },
    async drain() {
      await drainOnly(workload, shuffle(workload.activeNodes).slice(0, 1))
      await drainOnly(workload, [])
    },
    async power() {
      const announcer = await workload.findAnnouncer()
      await workload.powerOff(announcer)
      await announcer.boot()
      await workload.settle()
    },
  }

  const runEvents = async () => {
    for (const [name, runEvent] of shuffle([1, 2, 3, 4].flatMap(() => Object.entries(events)))) {
      t.diagnostic(`${new Date().toISOString()} ${name}`)
      await runEvent()
    }
  }

  await assertFlowsSurvive(t, workload, runEvents, { failed: 0.01 })
})
