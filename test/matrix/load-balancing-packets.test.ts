// SPDX-License-Identifier: Apache-2.0
/**
 * Tests load balancing with ICMP errors, fragments and forged segments on the cluster of
 * test/integration/apiserver/load-balancing/load-balancing.long.test.ts, so that the conntrack rules of kube-proxy take
 * part.
 */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { before, type TestContext, test } from 'node:test'
import { assertFlowsSurvive } from '../framework/load-balancing/assertions.ts'
import type { FlowClient } from '../framework/load-balancing/client.ts'
import type { FlowTarget } from '../framework/load-balancing/client-process.ts'
import { type BalancingCluster, createBalancingCluster } from '../framework/load-balancing/cluster.ts'
import { addAddresses, addTable, formatAddresses, runIn, SUBNETS } from '../framework/load-balancing/network.ts'
import { type TestService, Workload } from '../framework/load-balancing/workload.ts'
import { buildSegment, sendRawPackets, TCP_FLAGS } from '../framework/nftables/conn-forwarding-forged-packets.ts'

/** The number of long TCP connections that `assertFlowsSurvive` keeps open to each Service. */
const LONG_CONNECTIONS = 100
const FORGED_SEQUENCE = 12_345

let cluster: BalancingCluster
/** A Pod remembers the path MTU of a client, so each connection has a new address. */
let nextClientHost = 100

before(async () => {
  cluster = await createBalancingCluster('load-balancing-packets')
})

/** Opens a flow to each target for one test. The returned function sends a request on each, and lists their Pods. */
async function openFlows(t: TestContext, client: FlowClient, targets: readonly FlowTarget[]) {
  await client.call('open', targets)
  t.after(() => client.call('open', []))
  return async (text = '?') => {
    const { pods, error } = await client.call('ask', text)
    assert.equal(error, undefined, `after ${pods.length} of ${targets.length} replies: ${error}`)
    return pods
  }
}

/** Returns the packets of the only counter in a host's table of `addTable`. */
async function readCounter(host: string): Promise<number> {
  return Number(/packets (\d+)/.exec(await runIn(host, 'nft list table inet test'))?.[1])
}

/** Asserts that flows survive an attack on each Service, after half of their buckets have moved to new nodes. */
async function assertMovedFlowsSurvive(t: TestContext, attack: (service: TestService) => Promise<void>) {
  const workload = await Workload.deploy(t, cluster, { podCounts: [1, 1] })
  await assertFlowsSurvive(t, workload, async () => {
    await workload.changePods({ add: ['3.1', '4.1'] })
    for (const service of workload.services) await attack(service)
  })
}

for (const { name, add } of [
  { name: 'in a steady state', add: [] },
  { name: 'after its bucket has moved', add: ['4.1', '5.1', '6.1'] },
]) {
  test(`path MTU discovery works for a balanced connection ${name}`, async (t) => {
    const workload = await Workload.deploy(t, cluster, { podCounts: [1, 1, 1] })
    const client = cluster.clients.routed
    const targets: FlowTarget[] = []
    for (const { ips } of workload.services) {
      const hosts = Array.from({ length: 25 }, () => nextClientHost++)
      await addAddresses(client.host, 'eth0', SUBNETS.remote, hosts)
      for (const sources of hosts.map((host) => formatAddresses(SUBNETS.remote, host))) {
        targets.push(...ips.map((ip, at) => ({ ip, protocol: 'TCP' as const, source: sources[at] ?? '' })))
      }
    }

    const ask = await openFlows(t, client, targets)
    const pods = await ask()
    await workload.changePods({ add })

    // The router can no longer forward a large reply, and counts the ICMP errors that it sends instead.
    await runIn('router', 'ip link set veth0 mtu 1300')
    t.after(() => runIn('router', 'ip link set veth0 mtu 1500'))
    const errors = ['icmp type destination-unreachable', 'icmpv6 type packet-too-big']
    const rules = errors.map((match) => `${match} counter name errors`).join('; ')
    await addTable(t, 'router', `counter errors {}\nchain c { type filter hook output priority 0; ${rules}; }`)

    assert.deepEqual(await ask('large'), pods)
    assert((await readCounter('router')) >= targets.length, 'some replies needed no ICMP error')
  })
}

test('balanced connections survive forged SYNs that the new owners of their buckets answer', async (t) => {
  await assertMovedFlowsSurvive(t, async ({ client, ips }) => {
    const rule = `tcp flags & (syn | ack) == syn | ack tcp ackseq ${FORGED_SEQUENCE + 1} counter`
    await addTable(t, client.host, `chain c { type filter hook input priority 0; ${rule}; }`)
    for (const [at, destination] of ips.entries()) {
      const sockets = await runIn(client.host, `ss -Htn state established dst [${destination}]`)
      const syn = { source: client.addresses[at] ?? '', destination, flags: TCP_FLAGS.syn, sequence: FORGED_SEQUENCE }
      const ports = Array.from(sockets.matchAll(/:(\d+) +\S+:80\b/g), ([, port]) => Number(port))
      await sendRawPackets(
        client.host,
        ports.map((sourcePort) => buildSegment({ ...syn, sourcePort })),
      )
    }
    await client.call('confirm')
    assert((await readCounter(client.host)) > 0, 'no Pod has answered a forged SYN')
  })
})

test('balanced connections survive an out-of-window segment with the true acknowledgment number', async (t) => {
  await assertMovedFlowsSurvive(t, async ({ client }) => {
    // This corrupts one request of each connection, so the client would accept a reset in reply (RFC 9293 §3.10.7.1).
    const flow = 'meta nfproto . tcp sport'
    await addTable(
      t,
      client.host,
      `set seen { typeof ${flow}; flags dynamic; }
      chain c {
        type filter hook postrouting priority 0
        tcp dport 80 tcp flags psh ${flow} != @seen add @seen { ${flow} } counter tcp sequence set tcp sequence ^ 0x20000000
      }`,
    )
    await client.call('confirm')
    assert((await readCounter(client.host)) >= LONG_CONNECTIONS, 'some connections were not attacked')
  })
})

test('balanced flows resume after a conntrack flush', async (t) => {
  const workload = await Workload.deploy(t, cluster, { podCounts: [1, 1, 1] })
  const flush = () => Promise.all(workload.activeNodes.map(({ name }) => runIn(name, 'conntrack -F')))
  // NAT changes the source port of a flow that clashes with one of an earlier test, and such a flow cannot resume.
  await flush()
  await assertFlowsSurvive(t, workload, () => workload.whileIdle(flush))
})
