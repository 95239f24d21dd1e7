// SPDX-License-Identifier: Apache-2.0
/** Manages the Pods and Services of one test, in place of our controller and those of Kubernetes. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { getNestedField } from '../apiserver/nested-field.ts'
import { buildEndpointSlice, buildMetallbObject, buildService } from '../apiserver/object-builders.ts'
import { pollUntil, waitUntil } from '../netns/poll.ts'
import type { FlowClient } from './client.ts'
import type { FlowTarget } from './client-process.ts'
import type { BalancingCluster, PoolName } from './cluster.ts'
import { formatAddresses, GATEWAY, runIn, SUBNETS } from './network.ts'
import { type BalancingNode, POLLING } from './node.ts'

export type WorkloadOptions = Readonly<{
  /** The number of Pods on each node, from node 1 on. */
  podCounts: readonly number[]
  /** The pools in which the Pods have a Service. The default is `lan` and `routed`. */
  pools?: readonly PoolName[]
  /** Whether the pools have spec.loadBalancing at first. The default is true. */
  isBalanced?: boolean
  /** Whether the pools name the router in spec.gateways. */
  hasGateways?: boolean
  spec?: Readonly<{
    externalTrafficPolicy?: 'Cluster'
    sessionAffinity?: 'ClientIP'
    loadBalancerSourceRanges?: readonly string[]
  }>
}>

/** A dual-stack Service. It has a TCP target for each IP family, and also serves UDP. */
export type TestService = Readonly<{
  name: string
  pool: PoolName
  ips: readonly [string, string]
  client: FlowClient
  targets: readonly FlowTarget[]
}>

const PROTOCOLS = ['TCP', 'UDP'] as const
const L2_STATUSES = '/apis/metallb.io/v1beta1/servicel2statuses'
const POOL_HOSTS = { first: 100, last: 199 }
/** A sample misses a Pod that has its share with a probability of 0.03 %. */
const SAMPLED_FLOWS_PER_POD = 8
const SAMPLE_TIMEOUT_MS = 5000

/** Each workload has new addresses, so that it meets no conntrack entry of an earlier test. */
let nextHost = POOL_HOSTS.first

export class Workload {
  readonly services: readonly TestService[]
  readonly readyPods: Set<string>
  readonly #terminatingPods = new Set<string>()
  readonly #cluster: BalancingCluster
  readonly #options: WorkloadOptions
  #isBalanced = false

  /** Use `deploy` or `create`. */
  constructor(cluster: BalancingCluster, options: WorkloadOptions) {
    this.#cluster = cluster
    this.#options = options
    const { podCounts, pools = ['lan', 'routed'] } = options
    this.readyPods = new Set(cluster.nodes.flatMap(({ pods }, at) => pods.slice(0, podCounts[at] ?? 0)))
    const host = nextHost++
    this.services = pools.map((pool) => {
      const [client, ips] = [cluster.clients[pool], formatAddresses(SUBNETS[pool], host)]
      const targets = ips.map((ip, at) => ({ ip, protocol: 'TCP' as const, source: client.addresses[at] ?? '' }))
      return { name: `${pool}-${host}`, pool, ips, client, targets }
    })
  }

  /** Creates the objects for the duration of a test, after it has brought back the nodes that are off or drained. */
  static async create(t: TestContext, cluster: BalancingCluster, options: WorkloadOptions): Promise<Workload> {
    for (const node of cluster.nodes) {
      if (node.isDrained) await node.setDrained(false)
      if (!node.isOn) await node.boot()
    }
    const workload = new Workload(cluster, options)
    await workload.setBalanced(options.isBalanced ?? true)
    await workload.#writeEndpoints()
    const spec = { externalTrafficPolicy: 'Local', ipFamilyPolicy: 'RequireDualStack', ports: listPorts(80) }
    for (const { name, ips } of workload.services) {
      const service = await cluster.api.create(buildService(name, { ...spec, ...options.spec }))
      t.after(() => cluster.api.delete(service))
      await cluster.api.patchStatus(service, { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } })
    }
    // An earlier SYN would leave a conntrack entry without NAT, which fails later connections from its port for 2 minutes.
    for (const ip of workload.services.flatMap(({ ips }) => ips)) {
      await Promise.all(cluster.nodes.map((node) => node.waitForKubeProxy(ip)))
    }
    return workload
  }

  /** Calls `create` and `settle`. */
  static async deploy(t: TestContext, cluster: BalancingCluster, options: WorkloadOptions): Promise<Workload> {
    const workload = await Workload.create(t, cluster, options)
    await workload.settle()
    return workload
  }

  /** The nodes that have a ready Pod and may announce. */
  get activeNodes(): readonly BalancingNode[] {
    const nodes = this.#cluster.nodes.filter(
      (node) => node.isOn && !node.isDrained && (node.hasAgent || !this.#isBalanced),
    )
    return nodes.filter((node) => this.listReadyPods([node]).length > 0)
  }

  listReadyPods(nodes: readonly BalancingNode[] = this.activeNodes): readonly string[] {
    return nodes.flatMap(({ pods }) => pods).filter((pod) => this.readyPods.has(pod))
  }

  /** Turns spec.loadBalancing of the pools on or off. */
  async setBalanced(isBalanced: boolean): Promise<void> {
    this.#isBalanced = isBalanced
    for (const { pool } of this.services) {
      const last = formatAddresses(SUBNETS[pool], POOL_HOSTS.last)
      const spec = {
        addresses: formatAddresses(SUBNETS[pool], POOL_HOSTS.first).map((first, at) => `${first}-${last[at]}`),
        loadBalancing: isBalanced ? 'DirectServerReturn' : 'None',
        ...(this.#options.hasGateways && { gateways: formatAddresses(SUBNETS[pool], GATEWAY) }),
      }
      await this.#cluster.api.apply(buildMetallbObject('IPAddressPool', pool, spec))
    }
  }

  /** Makes the Pods in `add` ready, and lets those in `remove` terminate. These serve their flows until they are deleted. */
  async changePods({ add = [], remove = [] }: Readonly<{ add?: readonly string[]; remove?: readonly string[] }>) {
    for (const pod of add) this.readyPods.add(pod)
    for (const pod of remove) {
      this.readyPods.delete(pod)
      this.#terminatingPods.add(pod)
    }
    await this.#writeEndpoints()
    await this.settle()
    if (remove.length === 0) return
    await this.#releaseFlows(remove)
    this.#terminatingPods.clear()
    await this.#writeEndpoints()
    await this.settle()
  }

  /** Cuts the power of a node, and gives up the flows of its Pods. */
  async powerOff(node: BalancingNode): Promise<void> {
    await node.powerOff()
    await this.#releaseFlows(node.pods)
    await this.settle()
  }

  /** Runs `action` while no request is on its way. */
  async whileIdle(action: () => Promise<unknown>): Promise<void> {
    await Promise.all(this.services.map(({ client }) => client.call('setPaused', true)))
    try {
      await action()
    } finally {
      await Promise.all(this.services.map(({ client }) => client.call('setPaused', false)))
    }
  }

  /** Returns the node that announces the first Service on Layer 2. */
  async findAnnouncer(): Promise<BalancingNode> {
    const { name } = this.services[0] ?? assert.fail()
    const find = async () => {
      const { items } = await this.#cluster.api.list(`${L2_STATUSES}?labelSelector=metallb.io/service-name%3D${name}`)
      const names = new Set(items.map((item) => getNestedField(item, 'status', 'node')))
      const nodes = this.activeNodes.filter((node) => names.has(node.name))
      return nodes.length === 1 ? nodes[0] : undefined
    }
    return await pollUntil(find, () => `${name} does not have exactly one announcer`, POLLING)
  }

  /**
   * Waits until the last change has taken full effect, and each open flow has been used since. New flows must reach
   * exactly the Pods that `listPods` returns, or any Pod if it returns null.
   */
  async settle(listPods = (_service: TestService) => (this.#isBalanced ? this.listReadyPods() : null)): Promise<void> {
    for (const service of this.services) {
      if (service.pool === 'routed') await this.waitForNextHops(service)
      else await this.findAnnouncer()
      for (const target of service.targets) await this.#waitForPods(service.client, target, listPods(service))
    }
    for (const node of this.#cluster.nodes) {
      await waitUntil(async () => !(await node.isOnHold()), `the end of the hold on ${node.name}`, POLLING)
    }
    await Promise.all(this.services.map(({ client }) => client.call('confirm')))
  }

  /** Waits until the router has a path through each active node. */
  async waitForNextHops({ ips }: TestService): Promise<void> {
    const { length } = this.activeNodes
    const hasAll = async () => {
      const routes = await runIn('router', `ip route show ${ips[0]}`, `ip -6 route show ${ips[1]}`)
      return routes.match(/via/g)?.length === ips.length * length
    }
    await waitUntil(hasAll, `${length} next hops for ${ips.join(' and ')}`, POLLING)
  }

  async #waitForPods(client: FlowClient, target: FlowTarget, expected: readonly string[] | null): Promise<void> {
    const count = SAMPLED_FLOWS_PER_POD * this.readyPods.size
    let seen = ''
    const check = async () => {
      const replies = await client.call('sample', target, count, SAMPLE_TIMEOUT_MS)
      const pods = [...new Set(replies.map(({ pod }) => pod))].toSorted().join()
      seen = `${replies.length} of ${count} ${target.protocol} flows to ${target.ip} were answered, by ${pods}`
      return (replies.length === count && (expected === null || pods === expected.join())) || undefined
    }
    await pollUntil(check, () => `${seen}; expected all, by ${expected?.join() ?? 'any Pod'}`, POLLING)
  }

  async #releaseFlows(pods: readonly string[]): Promise<void> {
    await Promise.all(this.services.map(({ client }) => client.call('release', pods)))
  }

  async #writeEndpoints(): Promise<void> {
    for (const [at, addressType] of ['IPv4', 'IPv6'].entries()) {
      const endpoints = [...this.readyPods, ...this.#terminatingPods].map((pod) => {
        const [node = 0, host = 0] = pod.split('.').map(Number)
        const ready = this.readyPods.has(pod)
        const conditions = { ready, serving: true, terminating: !ready }
        return { addresses: [formatAddresses(node, host)[at]], nodeName: `node-${node}`, conditions }
      })
      for (const { name } of this.services) {
        const slice = buildEndpointSlice(name, [])
        const metadata = { ...slice.metadata, name: `${name}-${addressType.toLowerCase()}` }
        await this.#cluster.api.apply({ ...slice, metadata, addressType, endpoints, ports: listPorts(8080) })
      }
    }
  }
}

function listPorts(port: number): readonly object[] {
  return PROTOCOLS.map((protocol) => ({ name: protocol.toLowerCase(), protocol, port }))
}
