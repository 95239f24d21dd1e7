// SPDX-License-Identifier: Apache-2.0
/** Brings the cluster into the state that a scenario needs, and measures what its clients notice. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Manifest } from '../../framework/apiserver/api-client.ts'
import type { KubeProxyMode } from '../../framework/cluster/cluster-node.ts'
import { getSandboxDirectory, initSandbox } from '../../framework/netns/sandbox.ts'
import { type Measurement, MeasuringClient, mergeMeasurements } from './client.ts'
import { readClockMs } from './client-process.ts'
import {
  type ApiServerSettings,
  type ControlPlaneCluster,
  type ControlPlaneNode,
  createControlPlaneCluster,
  OUTSIDE_HOST,
  waitFor,
} from './cluster.ts'
import { ControlPlaneSpeakers, HAPROXY_PORT, KeepalivedWithHaproxy, type LoadBalancer } from './load-balancers.ts'

export type TrafficOptions = Readonly<{
  /** Defaults to /readyz. */
  path?: string
  /** The node whose API server receives the changes that the watches wait for. Without it, there are no watches. */
  writer?: ControlPlaneNode
  /** Hosts whose clients take no part, because they lose their link or their power. */
  without?: readonly ControlPlaneNode[]
  /** The time at the start of the action that is not measured. */
  graceMs?: number
}>

/** Waits until all clients have succeeded for a second, starting now, and their watches receive events. */
type StabilityWaiter = () => Promise<void>

const WATCHED: Manifest = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'watched', namespace: 'default' } }
const WATCH_PATH = '/api/v1/namespaces/default/configmaps?watch=true&fieldSelector=metadata.name%3Dwatched'
const WRITE_INTERVAL_MS = 100

export class ApiFailoverFixture {
  readonly cluster: ControlPlaneCluster
  readonly speakers: Readonly<Record<'IPv4' | 'IPv6' | 'onHaproxyPort', ControlPlaneSpeakers>>
  readonly keepalived: KeepalivedWithHaproxy
  readonly #clients: readonly MeasuringClient[]
  #running: LoadBalancer[] = []

  constructor(cluster: ControlPlaneCluster) {
    const { nodes, caFile, token } = cluster
    this.cluster = cluster
    this.speakers = {
      IPv4: new ControlPlaneSpeakers(nodes, 'IPv4'),
      IPv6: new ControlPlaneSpeakers(nodes, 'IPv6'),
      onHaproxyPort: new ControlPlaneSpeakers(nodes, 'IPv4', HAPROXY_PORT),
    }
    this.keepalived = new KeepalivedWithHaproxy(nodes)
    const hosts = [OUTSIDE_HOST, ...nodes.map(({ name }) => name)]
    this.#clients = hosts.map((host) => new MeasuringClient(host, caFile, token))
  }

  /** Repairs whatever an earlier scenario left broken, replaces the load balancer if it differs, and returns the VIP's owner. */
  async prepare(
    balancer: LoadBalancer,
    proxyMode: KubeProxyMode,
    api: Partial<ApiServerSettings> = { allowsAnonymous: true },
  ): Promise<ControlPlaneNode> {
    const { nodes } = this.cluster
    await this.ensureApiServers(api)
    for (const other of this.#running.filter((one) => one !== balancer)) {
      await Promise.all(nodes.map((node) => other.stop(node)))
    }
    this.#running = [balancer]
    for (const node of nodes) balancer.start(node)
    await balancer.waitUntilSettled()
    const host = balancer.address.includes(':') ? `[${balancer.address}]` : balancer.address
    await Promise.all(nodes.map((node) => node.ensureKubeProxy(proxyMode, `https://${host}:${balancer.port}`)))
    await Promise.all(nodes.map((node) => waitForKubeProxy(node)))
    return await balancer.waitUntilSettled()
  }

  /** Powers the nodes on, and starts etcd and the API servers, as far as necessary. */
  async ensureApiServers(api: Partial<ApiServerSettings>): Promise<void> {
    this.cluster.ensureEtcd()
    await Promise.all(
      this.cluster.nodes.map(async (node) => {
        await node.powerOn()
        node.signal('kube-apiserver', 'SIGCONT')
        await node.ensureApiServer({ hasStackedEtcd: false, ...api })
        await registerNode(node)
      }),
    )
  }

  /** Records that a scenario starts a second load balancer, so that the next `prepare` stops it. */
  addRunning(balancer: LoadBalancer): void {
    this.#running.push(balancer)
  }

  /** Runs the action while all clients use the VIP, and returns the worst that any of them noticed until they are stable again. */
  async measure(
    { address, port }: LoadBalancer,
    { path = '/readyz', writer, without = [], graceMs = 0 }: TrafficOptions,
    action: (waitUntilStable: StabilityWaiter) => Promise<void>,
  ): Promise<Measurement> {
    const clients = this.#clients.filter(({ host }) => !without.some(({ name }) => name === host))
    const waitUntilStable = async () => {
      const sinceMs = readClockMs()
      await waitFor(
        () => clients.every((client) => client.isStableSince(sinceMs)),
        () => `the clients do not reach the API through the VIP:\n${clients.map((one) => one.describe()).join('\n')}`,
      )
    }
    const writes = new AbortController()
    const writing = writer && keepWriting(writer, writes.signal)
    for (const client of clients) client.start({ address, port, path, watchPath: writer ? WATCH_PATH : null })
    let [fromMs, toMs] = [0, 0]
    try {
      await waitUntilStable()
      // The delay keeps the failure from always having the same phase relative to the health checks.
      await sleep(Math.random() * 500)
      fromMs = readClockMs() + graceMs
      await action(waitUntilStable)
      await waitUntilStable()
      toMs = readClockMs()
    } finally {
      writes.abort()
      await Promise.all([writing, ...clients.map((client) => client.stop())])
    }
    return mergeMeasurements(clients.map((client) => client.measure(fromMs, toMs)))
  }
}

/** Initializes the sandbox in which this process runs, and builds the network. */
export async function createApiFailoverFixture(): Promise<ApiFailoverFixture> {
  const directory = getSandboxDirectory()
  if (directory === undefined) throw new Error('run this file with test/framework/netns/run-script-in-sandbox.ts')
  initSandbox()
  return new ApiFailoverFixture(await createControlPlaneCluster(directory))
}

/** Creates the Node object, without which kube-proxy does not start. */
async function registerNode({ api, name, addresses }: ControlPlaneNode): Promise<void> {
  const node = await api.apply({ apiVersion: 'v1', kind: 'Node', metadata: { name } })
  await api.patchStatus(node, { addresses: [{ type: 'InternalIP', address: addresses.IPv4 }] })
}

/** Waits until kube-proxy has written its rules, which it can only do after it has reached the API through the VIP. */
async function waitForKubeProxy(node: ControlPlaneNode): Promise<void> {
  const lastSync = /^kubeproxy_sync_proxy_rules_last_timestamp_seconds\{ip_family="IPv4"\} [1-9]/m
  await waitFor(
    async () => lastSync.test(await node.host.run(['curl', '--silent', 'http://127.0.0.1:10249/metrics'])),
    () => `kube-proxy has not written its rules. ${node.describe('kube-proxy')}`,
  )
}

async function keepWriting({ api }: ControlPlaneNode, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    // A failed write shows as a gap in the watches.
    const write = api.apply({ ...WATCHED, data: { time: String(readClockMs()) } }).catch(() => {})
    await Promise.all([write, sleep(WRITE_INTERVAL_MS)])
  }
}
