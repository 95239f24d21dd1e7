// SPDX-License-Identifier: Apache-2.0
/** Tests connection retry on three nodes with kube-proxy, for dual-stack Services on Layer 2 and with BGP. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { createBalancingCluster } from '../../../framework/load-balancing/cluster.ts'
import { formatNodeAddresses, occupyTable, runIn } from '../../../framework/load-balancing/network.ts'
import { type BalancingNode, POLLING } from '../../../framework/load-balancing/node.ts'
import { type TestService, Workload } from '../../../framework/load-balancing/workload.ts'
import { mention } from '../../../framework/mention.ts'
import { waitUntil } from '../../../framework/netns/poll.ts'

const REQUESTS = 60
/** Without retry, a fifth fail. */
const MAX_FAILED_REQUESTS = 3
const REQUEST_TIMEOUT_MS = 10_000
const ORDINARY = { isBalanced: false, spec: { externalTrafficPolicy: 'Cluster' } } as const

async function waitForRetriedAddresses(nodes: readonly BalancingNode[], expected: readonly string[]): Promise<void> {
  for (const { name } of nodes) {
    const hasExpected = async () => {
      const listing = await runIn(
        name,
        'for family in ip ip6; do nft list set $family metallb_retry ports || true; done',
      )
      return (listing.match(/\S+(?= \. 80\b)/g) ?? []).toSorted().join() === expected.toSorted().join()
    }
    await waitUntil(hasExpected, `retry for exactly [${expected.join()}] on ${name}`, POLLING)
  }
}

async function assertRequestsSucceed(t: TestContext, { client, targets }: TestService): Promise<void> {
  for (const target of targets.filter(({ protocol }) => protocol === 'TCP')) {
    const { length } = await client.call('sample', target, REQUESTS, REQUEST_TIMEOUT_MS)
    const summary = `${target.ip}: ${length} of ${REQUESTS} requests were answered`
    t.diagnostic(summary)
    assert(length >= REQUESTS - MAX_FAILED_REQUESTS, summary)
  }
}

/** Starts the cluster, and runs the steps as subtests of `parent`. */
export async function runRetryScenario(parent: TestContext, proxyMode: 'nftables' | 'iptables'): Promise<void> {
  const featureFlags = ['--connection-forwarding=auto']
  const cluster = await createBalancingCluster('connection-retry', { nodeCount: 3, featureFlags, proxyMode })

  // Redispatch would hide a broken retry. It leaves packets with this TTL alone.
  for (const { host } of [cluster.clients.lan, cluster.clients.routed]) {
    await runIn(host, 'sysctl net.ipv4.ip_default_ttl=32 net.ipv6.conf.eth0.hop_limit=32')
  }

  const lost = cluster.getNode(3)
  const survivors = cluster.nodes.filter((node) => node !== lost)
  const workload = await Workload.create(parent, cluster, { ...ORDINARY, podCounts: [2, 2, 1] })
  await Workload.create(parent, cluster, { ...ORDINARY, podCounts: [0, 0, 1], pools: ['lan'] })
  const [lan = assert.fail(), routed = assert.fail()] = workload.services

  await parent.test(
    'works after a reboot without an API server, and only for Services with Pods on several nodes',
    async (t) => {
      await workload.waitForNextHops(routed)
      await waitForRetriedAddresses(survivors, [...lan.ips, ...routed.ips])
      await lost.stopSpeakerPod()
      cluster.server.pause()
      t.after(() => cluster.server.resume())
      await lost.powerOff()
      await assertRequestsSucceed(t, lan)
    },
  )

  await parent.test('works on Layer 2 and with BGP after ARP and NDP for the dead node have failed', async (t) => {
    // The kernel then reports the failure of each resolution before the client retransmits.
    const settings = ['ipv4', 'ipv6'].map((family) => `sysctl net.${family}.neigh.eth0.retrans_time_ms=100`)
    const flushes = formatNodeAddresses(lost.number).map((ip) => `ip neighbor flush to ${ip}`)
    for (const { name } of survivors) await runIn(name, ...settings, ...flushes)
    await workload.waitForNextHops(routed)
    await Promise.all([lan, routed].map((service) => assertRequestsSucceed(t, service)))
  })

  await parent.test('ends for the addresses whose endpoints are removed', async () => {
    for (const family of ['ipv4', 'ipv6']) {
      const metadata = { namespace: 'default', name: `${lan.name}-${family}` }
      await cluster.api.delete({ apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', metadata })
    }
    await waitForRetriedAddresses(survivors, routed.ips)
  })

  await parent.test(
    'stays off without a warning if the kernel rejects its table, and forwarding goes on',
    async (t) => {
      const node = cluster.getNode(1)
      await occupyTable(t, node.name, 'metallb_retry')
      const rejection = mention('cannot write', 'retry rules')
      const listRejections = () => node.speakerLog.split('\n').filter((line) => rejection.test(line))
      await waitUntil(() => listRejections().length > 0, 'the rejection', POLLING)

      const { services } = await Workload.create(t, cluster, { ...ORDINARY, podCounts: [1, 1, 0], pools: ['lan'] })
      const { ips } = services[0] ?? assert.fail()
      const isForwarded = async () => (await runIn(node.name, 'nft list set ip metallb services')).includes(ips[0])
      await waitUntil(isForwarded, 'the new Service in the forwarding table', POLLING)

      assert.doesNotMatch(node.speakerLog, /"level":"(warn|error)".*nftables/)
      assert.equal(listRejections().length, 1)
      assert.match(listRejections().join(), /"level":"info"/)
      const metrics = await fetch(`http://${formatNodeAddresses(node.number)[0]}:7472/metrics`)
      assert.match(await metrics.text(), /^metallb_nftables_agent_up 1$/m)
    },
  )
}
