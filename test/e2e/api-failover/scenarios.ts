// SPDX-License-Identifier: Apache-2.0
/** Defines the failures and changes that the API's clients must survive, and the longest gap that each may cause. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { KubeProxyMode } from '../../framework/cluster/cluster-node.ts'
import type { Measurement } from './client.ts'
import { API_PORT, type ApiServerSettings, type ControlPlaneNode, ETCD, VIP, waitFor } from './cluster.ts'
import type { ApiFailoverFixture } from './fixture.ts'
import type { LoadBalancer } from './load-balancers.ts'
import { measureEtcdLossWithConfig, measureEtcdLossWithToken, measurePartition } from './stacked-etcd.ts'

type Run = Readonly<{
  fixture: ApiFailoverFixture
  balancer: LoadBalancer
  proxyMode: KubeProxyMode
  /** Counts from 0. A failure of one node hits the VIP's owner in even runs, and another node in odd runs. */
  index: number
}>

export type Scenario = Readonly<{
  name: string
  /**
   * The bound of the benchmark, which follows from the timers of the health checks, the proxy's connect timeout and BFD.
   * Null if only the assertions of `measure` apply.
   */
  maxGapMs: number | null
  allowsFailedRequests: boolean
  /** Limits the runs of a scenario that only applies to the control-plane speaker. The others also run with keepalived. */
  maxRuns?: number
  measure: (run: Run) => Promise<Measurement>
}>

type NodeFailure = Readonly<{
  /** Settings that the API server of the failing node must have. */
  api?: Partial<ApiServerSettings>
  isolatesNode?: boolean
  cause(node: ControlPlaneNode): void | Promise<void>
  repair(node: ControlPlaneNode): void | Promise<void>
}>

const CRASH: NodeFailure = {
  cause: (node) => node.stop('kube-apiserver', 'SIGKILL'),
  repair: (node) => node.ensureApiServer(),
}
const HANG: NodeFailure = {
  cause: (node) => node.signal('kube-apiserver', 'SIGSTOP'),
  repair: (node) => node.signal('kube-apiserver', 'SIGCONT'),
}
const LINK_LOSS: NodeFailure = {
  isolatesNode: true,
  cause: (node) => node.setLink('down'),
  repair: (node) => node.setLink('up'),
}
/** An external IP that only kube-proxy handles. */
const CONTROL_IP = '192.168.1.30'

/** The order saves restarts: each scenario leaves the API servers with settings that suit the next one. */
export const SCENARIOS: readonly Scenario[] = [
  {
    name: 'graceful restart with a shutdown delay of 5 s',
    maxGapMs: 1000,
    allowsFailedRequests: false,
    measure: (run) => measureNodeFailure(run, defineRestart(5)),
  },
  {
    name: 'kill -9 of an API server',
    maxGapMs: 1000,
    allowsFailedRequests: true,
    measure: (run) => measureNodeFailure(run, CRASH),
  },
  {
    name: 'graceful restart without a shutdown delay',
    maxGapMs: 1000,
    allowsFailedRequests: true,
    measure: (run) => measureNodeFailure(run, defineRestart(0)),
  },
  {
    name: 'SIGSTOP of an API server',
    maxGapMs: 3000,
    allowsFailedRequests: true,
    measure: (run) => measureNodeFailure(run, HANG),
  },
  {
    name: 'a node loses its link',
    maxGapMs: 1000,
    allowsFailedRequests: true,
    measure: (run) => measureNodeFailure(run, LINK_LOSS),
  },
  {
    name: 'a Service has the VIP in externalIPs',
    maxGapMs: 1000,
    allowsFailedRequests: false,
    maxRuns: 1,
    measure: measureExternalIps,
  },
  { name: 'etcd stops', maxGapMs: 1000, allowsFailedRequests: false, maxRuns: 2, measure: measureEtcdOutage },
  {
    name: 'a node loses its link, with IPv6',
    maxGapMs: 1000,
    allowsFailedRequests: true,
    maxRuns: 4,
    measure: (run) => measureNodeFailure({ ...run, balancer: run.fixture.speakers.IPv6 }, LINK_LOSS),
  },
  {
    name: 'migration from keepalived',
    maxGapMs: 1000,
    allowsFailedRequests: true,
    maxRuns: 3,
    measure: measureMigration,
  },
  {
    name: 'all nodes lose power',
    maxGapMs: null,
    allowsFailedRequests: true,
    maxRuns: 1,
    measure: measurePowerFailure,
  },
  {
    name: 'kill -9 with --anonymous-auth=false',
    maxGapMs: 1000,
    allowsFailedRequests: true,
    maxRuns: 1,
    measure: measureCrashWithoutReadiness,
  },
  {
    name: 'the owner loses etcd, with a token',
    maxGapMs: 5000,
    allowsFailedRequests: true,
    maxRuns: 2,
    measure: measureEtcdLossWithToken,
  },
  {
    name: 'the owner loses etcd, with an AuthenticationConfiguration',
    maxGapMs: 5000,
    allowsFailedRequests: true,
    maxRuns: 2,
    measure: measureEtcdLossWithConfig,
  },
  {
    name: 'a partition splits etcd, after 10 s',
    maxGapMs: null,
    allowsFailedRequests: false,
    maxRuns: 2,
    measure: (run) => measurePartition(run, 'IPv4'),
  },
  {
    name: 'a partition splits etcd, after 10 s, with IPv6',
    maxGapMs: null,
    allowsFailedRequests: false,
    maxRuns: 2,
    measure: (run) => measurePartition(run, 'IPv6'),
  },
]

function defineRestart(shutdownDelaySeconds: number): NodeFailure {
  const api = { shutdownDelaySeconds }
  return { api, cause: (node) => node.stop('kube-apiserver', 'SIGTERM'), repair: (node) => node.ensureApiServer(api) }
}

/** Measures the failure, which lasts until all clients and watches have recovered, and also the node's return. */
async function measureNodeFailure({ fixture, balancer, proxyMode, index }: Run, failure: NodeFailure) {
  const { cluster } = fixture
  const owner = await fixture.prepare(balancer, proxyMode)
  const victim = cluster.getNodeAfter(owner, index % 2)
  await victim.ensureApiServer(failure.api)
  await balancer.waitUntilSettled()
  const traffic = { writer: cluster.getNodeAfter(victim), without: failure.isolatesNode ? [victim] : [] }
  return await fixture.measure(balancer, traffic, async (waitUntilStable) => {
    await failure.cause(victim)
    await waitUntilStable()
    await failure.repair(victim)
    const nextOwner = await balancer.waitUntilSettled()
    if (!failure.isolatesNode) assert.equal(nextOwner.name, owner.name, 'the VIP moved because of an API server')
  })
}

/** Lets kube-proxy, in both modes, first reject the VIP's port for lack of endpoints, and then forward it to etcd. */
async function measureExternalIps({ fixture, balancer }: Run): Promise<Measurement> {
  const owner = await fixture.prepare(balancer, 'nftables')
  const metadata = { name: 'capture', namespace: 'default', labels: { 'kubernetes.io/service-name': 'capture' } }
  const spec = { externalIPs: [VIP.IPv4, CONTROL_IP], ports: [{ port: API_PORT }] }
  const service = { apiVersion: 'v1', kind: 'Service', metadata, spec }
  const slice = { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', metadata, addressType: 'IPv4' }
  // The Service's other external IP shows that kube-proxy's rules are in effect.
  const curl = ['curl', '--silent', '--verbose', '--max-time', '1', `http://${CONTROL_IP}:${API_PORT}/version`]
  const setEndpoints = async (addresses: readonly string[], check: readonly string[], expected: RegExp) => {
    const endpoints = addresses.map((address) => ({ addresses: [address] }))
    await owner.api.apply({ ...slice, ports: [{ name: '', port: ETCD.port }], endpoints })
    for (const node of fixture.cluster.nodes) {
      await waitFor(
        async () => expected.test(await node.host.run(check).catch(String)),
        () => `kube-proxy does not handle the external IP ${CONTROL_IP}. ${node.describe('kube-proxy')}`,
      )
    }
  }
  try {
    return await fixture.measure(balancer, { writer: owner }, async (waitUntilStable) => {
      await owner.api.apply(service)
      for (const mode of ['nftables', 'iptables'] as const) {
        await fixture.prepare(balancer, mode)
        // In iptables mode, kube-proxy does not reject the node's own connections to an external IP.
        if (mode === 'iptables') await setEndpoints([], ['iptables-save'], /capture has no endpoints/)
        else await setEndpoints([], curl, /Connection refused/)
        await waitUntilStable()
        await setEndpoints([ETCD.address], curl, /etcdserver/)
        await waitUntilStable()
      }
    })
  } finally {
    await owner.api.delete(service)
  }
}

/** Kills etcd in even runs, and suspends it in odd runs. */
async function measureEtcdOutage({ fixture, proxyMode, index }: Run): Promise<Measurement> {
  const speakers = fixture.speakers.IPv4
  const owner = await fixture.prepare(speakers, proxyMode)
  return await fixture.measure(speakers, { path: '/livez?exclude=etcd' }, async () => {
    fixture.cluster.signalEtcd(index % 2 === 0 ? 'SIGKILL' : 'SIGSTOP')
    await speakers.waitForStatus(
      `that ${owner.name} keeps the VIP, and all API servers are alive but not ready`,
      (status) => status.owner === owner.name && status.backends.every(({ state }) => state === 'Alive'),
    )
    // This outlasts the 4 s in which /readyz fails, and the time after which connections would be reset.
    await sleep(5000)
    fixture.cluster.ensureEtcd()
    assert.equal((await speakers.waitUntilSettled()).name, owner.name)
  })
}

/** Follows the documented migration from start to end. Clients keep using HAProxy's port. */
async function measureMigration({ fixture, proxyMode }: Run): Promise<Measurement> {
  const { keepalived, cluster } = fixture
  const speakers = fixture.speakers.onHaproxyPort
  const holder = await fixture.prepare(keepalived, proxyMode)
  const holderLast = [1, 2, 0].map((steps) => cluster.getNodeAfter(holder, steps))
  fixture.addRunning(speakers)
  return await fixture.measure(keepalived, { writer: holder }, async (waitUntilStable) => {
    for (const node of holderLast) {
      speakers.deleteState(node)
      speakers.start(node, ['--migrate'])
    }
    await speakers.waitForStatus('that all nodes wait for keepalived', ({ phase }) => phase === 'Standby')
    for (const node of holderLast) await node.stop('keepalived')
    await speakers.waitUntilSettled()
    await waitUntilStable()
    for (const node of holderLast) await node.stop('haproxy')
    for (const node of holderLast) {
      await speakers.stop(node)
      speakers.start(node)
      await speakers.waitUntilSettled()
    }
  })
}

/** Boots only a node that did not own the VIP, so that the client's ARP cache is wrong. The gap includes the boot. */
async function measurePowerFailure({ fixture, proxyMode }: Run): Promise<Measurement> {
  const { nodes } = fixture.cluster
  const speakers = fixture.speakers.IPv4
  const first = fixture.cluster.getNodeAfter(await fixture.prepare(speakers, proxyMode))
  const measurement = await fixture.measure(speakers, { without: nodes }, async () => {
    await Promise.all(nodes.map((node) => node.powerOff()))
    await first.powerOn()
    speakers.start(first)
    await speakers.waitForStatus('an owner without an API server', ({ owner }) => owner === first.name, [first])
    await first.ensureApiServer()
  })
  const url = `https://${VIP.IPv4}:${API_PORT}/readyz`
  assert.equal(await first.host.run(['curl', '--silent', '--cacert', fixture.cluster.caFile, url]), 'ok')
  return measurement
}

/** The probes only get status 401, so they cannot tell when the restarted server is ready. */
async function measureCrashWithoutReadiness({ fixture, proxyMode }: Run): Promise<Measurement> {
  const { cluster } = fixture
  const speakers = fixture.speakers.IPv4
  const api = { allowsAnonymous: false }
  // A speaker that starts after the API servers does not wait 30 s for them.
  await Promise.all(cluster.nodes.map((node) => speakers.stop(node)))
  const owner = await fixture.prepare(speakers, proxyMode, api)
  await speakers.waitForStatus('status 401', ({ backends }) => backends.every(({ state }) => state === 'AssumedReady'))
  return await fixture.measure(speakers, { writer: cluster.getNodeAfter(owner) }, async (waitUntilStable) => {
    await owner.stop('kube-apiserver', 'SIGKILL')
    await waitUntilStable()
    await Promise.all([
      owner.ensureApiServer(api),
      speakers.waitForStatus('that no node returns to the restarted API server at once', ({ backends }) =>
        backends.some(({ node, state, isSelected }) => node === owner.name && state === 'Alive' && !isSelected),
      ),
    ])
  })
}
