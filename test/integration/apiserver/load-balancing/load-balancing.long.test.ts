// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the promises of `spec.loadBalancing: DirectServerReturn` on six nodes with kube-proxy, on Layer 2 and with BGP.
 * test/matrix/load-balancing*.test.ts have the rarer cases.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { before, test } from 'node:test'
import { assertEvenLoad, assertFlowsSurvive } from '../../../framework/load-balancing/assertions.ts'
import { type BalancingCluster, createBalancingCluster } from '../../../framework/load-balancing/cluster.ts'
import { runIn } from '../../../framework/load-balancing/network.ts'
import { Workload } from '../../../framework/load-balancing/workload.ts'
import { run } from '../../../framework/netns/run-command.ts'

/** Slow enough that the links limit the throughput even on a busy machine. */
const LINK_SPEED = '10mbit'
const DOWNLOADS = 36

let cluster: BalancingCluster

before(async () => {
  cluster = await createBalancingCluster('load-balancing')
})

test("load balancing gives an even load and the client's address to 1, 2 and 5 Pods on three nodes", async (t) => {
  const workload = await Workload.deploy(t, cluster, { podCounts: [1, 2, 5] })
  await assertEvenLoad(t, workload.services, workload.listReadyPods())
})

test('load balancing on Layer 2 lets three nodes reply with 2.5 times the throughput of one', async (t) => {
  const workload = await Workload.deploy(t, cluster, { podCounts: [1], pools: ['lan'] })
  for (const { name } of cluster.nodes) {
    await runIn(name, `tc qdisc add dev eth0 root tbf rate ${LINK_SPEED} burst 32k latency 100ms`)
    t.after(() => runIn(name, 'tc qdisc del dev eth0 root'))
  }
  const { client, ips } = workload.services[0] ?? assert.fail()
  const one = await client.call('download', ips[0], DOWNLOADS / 3)
  await workload.changePods({ add: ['2.1', '3.1'] })
  for (const ip of ips) {
    const three = await client.call('download', ip, DOWNLOADS)
    const summary = `${ip}: ${three.toFixed(1)} Mbit/s with three nodes, ${one.toFixed(1)} with one`
    t.diagnostic(summary)
    assert(one > 0 && three >= 2.5 * one, summary)
  }
})

test('balanced flows to other nodes survive when the announcer loses power', async (t) => {
  const workload = await Workload.deploy(t, cluster, { podCounts: [2, 1, 2, 5] })
  const announcer = await workload.findAnnouncer()
  await assertFlowsSurvive(t, workload, () => workload.powerOff(announcer), { failed: 0.01 })
})

test("UDP to a balanced address goes to the announcer's own Pods, whatever its size", async (t) => {
  const workload = await Workload.deploy(t, cluster, { podCounts: [1, 1, 1], pools: ['lan'] })
  const { client, targets } = workload.services[0] ?? assert.fail()
  const udp = targets.map(({ ip, source }) => ({ ip, source, protocol: 'UDP' as const }))
  await client.call('open', Array.from({ length: 20 }, () => udp).flat())
  t.after(() => client.call('open', []))
  const [pod] = workload.listReadyPods([await workload.findAnnouncer()])
  for (const bytes of [1, 5000]) {
    assert.deepEqual(await client.call('ask', '?'.repeat(bytes)), { pods: Array.from({ length: 40 }, () => pod) })
  }
})

test('balanced connections survive a second link of the announcer on the same LAN', async (t) => {
  const workload = await Workload.deploy(t, cluster, { podCounts: [1, 1, 1], pools: ['lan'] })
  const { name } = await workload.findAnnouncer()
  const { client, ips } = workload.services[0] ?? assert.fail()
  await assertFlowsSurvive(t, workload, async () => {
    await run(`ip link add spare up master lan type veth peer name spare netns ${name}`.split(' '))
    t.after(() => run('ip link delete spare'.split(' ')))
    await runIn(name, 'ip link set spare up')
    await workload.settle()
    const mac = /ether (\S+)/.exec(await runIn(name, 'ip link show eth0'))?.[1]
    for (const ip of ips) {
      assert.equal(/lladdr (\S+)/.exec(await runIn(client.host, `ip neighbor show ${ip}`))?.[1], mac)
    }
  })
})

test('an announcer whose agent dies yields the address, and keeps its connections while Pods move', async (t) => {
  const workload = await Workload.deploy(t, cluster, { podCounts: [1, 1, 1] })
  const announcer = await workload.findAnnouncer()
  t.after(() => announcer.replaceSpeakerPod())
  await assertFlowsSurvive(t, workload, async () => {
    await announcer.killAgent()
    await workload.settle()
    await workload.changePods({ remove: workload.listReadyPods().slice(0, 1) })
    await announcer.replaceSpeakerPod({ hasAgent: false })
    await workload.settle()
  })
})

test('balanced flows survive scaling from three to six nodes and back, and no new flow fails', async (t) => {
  const workload = await Workload.deploy(t, cluster, { podCounts: [1, 1, 1] })
  const pods = ['4.1', '5.1', '6.1']
  await assertFlowsSurvive(t, workload, () => workload.changePods({ add: pods }))
  await assertFlowsSurvive(t, workload, () => workload.changePods({ remove: pods }))
})

test('balanced connections survive a rolling update', async (t) => {
  const workload = await Workload.deploy(t, cluster, { podCounts: [1, 2, 1] })
  const successors = { '1.1': '4.1', '2.1': '1.2', '2.2': '5.1', '3.1': '4.2' }
  const update = async () => {
    for (const [old, next] of Object.entries(successors)) await workload.changePods({ add: [next], remove: [old] })
  }
  await assertFlowsSurvive(t, workload, update)
})

test('connections survive when load balancing is turned on and off', async (t) => {
  const workload = await Workload.deploy(t, cluster, { podCounts: [1, 2, 5], isBalanced: false })
  const announcer = await workload.findAnnouncer()
  await assertFlowsSurvive(t, workload, async () => {
    await workload.setBalanced(true)
    await workload.settle()
  })
  const turnOff = async () => {
    await workload.setBalanced(false)
    await workload.settle(({ pool }) => (pool === 'lan' ? workload.listReadyPods([announcer]) : null))
  }
  await assertFlowsSurvive(t, workload, turnOff)
})

test('balanced connections survive a rollout of the speakers', async (t) => {
  const workload = await Workload.deploy(t, cluster, { podCounts: [1, 2, 1, 1, 2, 1] })
  await assertFlowsSurvive(t, workload, async () => {
    for (const node of cluster.nodes) await node.replaceSpeakerPod()
    await workload.settle()
  })
})

for (const { name, restart } of [
  { name: 'crash', restart: 'crashSpeaker' },
  { name: 'are replaced', restart: 'replaceSpeakerPod' },
] as const) {
  test(`balanced connections survive when all speakers ${name} at once`, async (t) => {
    const workload = await Workload.deploy(t, cluster, { podCounts: [1, 2, 1, 1, 2, 1] })
    const restartAll = async () => {
      await Promise.all(cluster.nodes.map((node) => node[restart]()))
      await workload.settle()
    }
    // Meanwhile, nothing announces the addresses.
    await assertFlowsSurvive(t, workload, restartAll, { failed: 1 })
  })
}
