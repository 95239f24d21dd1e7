// SPDX-License-Identifier: Apache-2.0
/**
 * Builds a complete Kubernetes cluster for e2e tests: a control plane, three nodes with kubelets and containers, and an
 * external client, all on one switch. It consists of namespaces in a sandbox and is destroyed with it.
 */
import { mkdirSync } from 'node:fs'
import { basename, join } from 'node:path'
import type { ApiServer } from '../apiserver/api-server.ts'
import type { CaOptions } from '../apiserver/credentials.ts'
import { getNestedField } from '../apiserver/nested-field.ts'
import { type ObjectsByName, waitForObjects } from '../apiserver/wait-for-objects.ts'
import { buildNetwork } from '../netns/bridge-network.ts'
import { NeighborMonitor } from '../netns/neighbor-monitor.ts'
import type { HostConfig, NetnsHost } from '../netns/netns-host.ts'
import { run } from '../netns/run-command.ts'
import { ClusterNode } from './cluster-node.ts'
import { formatNodeUserName, KUBE_PROXY_USER, type NodeTimerOptions, startControlPlane } from './control-plane.ts'
import { createCgroup, isolateHostFiles } from './host-isolation.ts'
import { buildTestImages, type ImageVariant, prepareImageArchives } from './images.ts'
import type { ClusterNodeConfig } from './node-config.ts'

export type E2eCluster = Readonly<{
  directory: string
  server: ApiServer
  nodes: readonly ClusterNode[]
  /** A fourth machine, which has the images and joins the cluster when its kubelet is started. */
  spareNode?: ClusterNode | undefined
  client: NetnsHost
  /** Monitor of the client's neighbor table. */
  neighbors: NeighborMonitor
}>

export type E2eImageOptions = Readonly<{
  kind?: ImageVariant
  /** Archives of additional images to load. */
  archives?: readonly string[]
  /** Leaves out the project's images, so that the nodes have to pull them (see registry.ts). */
  pullsImages?: boolean
  /** If true, the hosts also get addresses in 2001:db8:1::/64, and the Pods in fd00:244::/32. */
  isDualStack?: boolean
  hasSpareNode?: boolean
}>

/** Address of the control plane, and of the test process itself. */
export const CONTROL_PLANE = '192.168.1.10'
const NODE_NUMBERS = [1, 2, 3]
const SPARE_NODE_NUMBER = 4
const READY_TIMEOUT_MS = 90_000

/**
 * Builds the cluster and resolves once all nodes are Ready. Must run inside a sandbox, with `directory` as its run
 * directory.
 */
export async function buildE2eCluster(
  directory: string,
  log: (line: string) => void,
  options: E2eImageOptions & NodeTimerOptions & CaOptions = {},
): Promise<E2eCluster> {
  const { kind = '', archives: extraArchives = [], pullsImages = false, isDualStack = false } = options
  const numbers = options.hasSpareNode ? [...NODE_NUMBERS, SPARE_NODE_NUMBER] : NODE_NUMBERS

  await isolateHostFiles(directory)
  const names = numbers.map(formatNodeName)
  const { client, hosts } = await buildClusterNetwork(numbers)
  if (isDualStack) await configureIpv6(client, hosts)

  const preloaded = pullsImages ? await buildTestImages(directory) : await prepareImageArchives(directory, kind)
  const archives = [...preloaded, ...extraArchives]

  const { server, components, createKubeconfig } = await startControlPlane(directory, CONTROL_PLANE, names, options)
  const snapshotter = await detectSnapshotter(directory)
  log('the API server is ready')

  const proxyConfig = createKubeconfig(KUBE_PROXY_USER)
  const machines = hosts.map((host, index) => {
    const config = {
      ...prepareNode(directory, index + 1),
      snapshotter,
      hasDefaultTimers: options.hasDefaultTimers ?? false,
      ...(isDualStack && { ipv6: buildNodeIpv6Config(index + 1) }),
    }
    return new ClusterNode(host, config, {
      components,
      proxyConfig,
      kubeletConfig: createKubeconfig(formatNodeUserName(host.name)),
    })
  })
  await Promise.all(machines.map((node) => node.startContainers(archives)))
  const nodes = machines.slice(0, NODE_NUMBERS.length)
  log(`images are loaded on all nodes (${snapshotter})`)

  const waitForNodes = async (what: string, holds: (found: ObjectsByName) => boolean) => {
    try {
      await waitForObjects(server.client, '/api/v1/nodes', { holds, what, deadlineMs: READY_TIMEOUT_MS })
    } catch (error) {
      throw new Error(nodes.map((node) => node.describe()).join('\n'), { cause: error })
    }
  }

  for (const node of nodes) {
    node.startKubelet()
    // Start kubelets one at a time: each clears the machine's shared device plugin directory and listens there, so
    // concurrent starts conflict.
    await waitForNodes(`${node.name} is registered`, (found) => found.has(node.name))
  }

  const neighbors = new NeighborMonitor(client)
  await neighbors.start()
  await waitForNodes('all nodes are Ready', (found) => [...found.values()].every(isNodeReady))
  return { directory, server, nodes, spareNode: machines[nodes.length], client, neighbors }
}

/** Builds the switch with the client and the hosts of the nodes with these numbers, by default three. */
export async function buildClusterNetwork(
  numbers: readonly number[] = NODE_NUMBERS,
): Promise<Readonly<{ client: NetnsHost; hosts: readonly NetnsHost[] }>> {
  const [client, ...hosts] = await buildNetwork([
    CLIENT,
    ...numbers.map((number) => buildNodeHostConfig(number, numbers)),
  ])
  if (!client) throw new Error('the network has no client host')

  await connectControlPlane(numbers)
  return { client, hosts }
}

/** Creates the directory and the cgroup of the node with this number, which starts at 1. */
export function prepareNode(runDirectory: string, number: number): Omit<ClusterNodeConfig, 'snapshotter'> {
  const name = formatNodeName(number)
  const directory = join(runDirectory, name)
  mkdirSync(directory)
  return { name, directory, cgroup: createCgroup(basename(runDirectory), name), podSubnet: formatPodSubnet(number) }
}

export function isNodeReady(node: unknown): boolean {
  const conditions = getNestedField(node, 'status', 'conditions')
  return (
    Array.isArray(conditions) &&
    conditions.some(
      (condition) => getNestedField(condition, 'type') === 'Ready' && getNestedField(condition, 'status') === 'True',
    )
  )
}

/** Adds the control plane's address and Pod routes to the switch, in whose network namespace the control plane runs. */
async function connectControlPlane(numbers: readonly number[]): Promise<void> {
  const routes = numbers.map((number) => `route add ${formatPodSubnet(number)} via ${formatNodeAddress(number)}`)
  // Like an uplink, the nodes' gateway silently drops what a booting node sends to a cluster IP or to a Pod.
  const dropRule = 'rule add iif switch to 10.0.0.0/8 blackhole'

  await run(['ip', '-batch', '-'], [`address add ${CONTROL_PLANE}/24 dev switch`, ...routes, dropRule].join('\n'))
}

/** Gives the client and the nodes an IPv6 address, and the nodes routes to each other's Pods. */
async function configureIpv6(client: NetnsHost, hosts: readonly NetnsHost[]): Promise<void> {
  await client.run(['ip', 'address', 'add', '2001:db8:1::100/64', 'dev', 'eth0', 'nodad'])

  const configs = hosts.map((_, index) => buildNodeIpv6Config(index + 1))
  for (const [index, host] of hosts.entries()) {
    const commands = configs.map(({ address, podSubnet }, other) =>
      other === index
        ? `address add ${address}/64 dev eth0 nodad`
        : `route add ${podSubnet} via ${address} dev eth0 onlink`,
    )
    await host.run(['ip', '-batch', '-'], commands.join('\n'))
    await host.run(['sysctl', '-w', 'net.ipv6.conf.all.forwarding=1', 'net.ipv6.conf.default.accept_dad=0'])
  }
}

/**
 * Returns overlayfs if it can be mounted, and native otherwise. overlayfs cannot be stacked on another overlay, as in a
 * container.
 */
export async function detectSnapshotter(directory: string): Promise<'overlayfs' | 'native'> {
  const folder = join(directory, 'overlay')
  for (const part of ['lower', 'upper', 'work', 'merged']) mkdirSync(join(folder, part), { recursive: true })

  const layers = `lowerdir=${folder}/lower,upperdir=${folder}/upper,workdir=${folder}/work`
  return await run(['mount', '-t', 'overlay', 'overlay', '-o', layers, `${folder}/merged`]).then(
    () => 'overlayfs',
    () => 'native',
  )
}

const formatNodeName = (number: number) => `node-${number}`
const formatNodeAddress = (number: number) => `192.168.1.${10 + number}`
const formatPodSubnet = (number: number) => `10.244.${number}.0/24`
const buildNodeIpv6Config = (number: number) => ({
  address: `2001:db8:1::${10 + number}`,
  podSubnet: `fd00:244:${number}::/64`,
})

function buildNodeHostConfig(number: number, numbers: readonly number[]): HostConfig {
  const others = numbers.filter((other) => other !== number)
  return {
    name: formatNodeName(number),
    address: formatNodeAddress(number),
    mac: `02:00:00:00:00:${10 + number}`,
    loopbackAddresses: [],
    routes: [
      // Packets to a cluster IP need a route before kube-proxy's rules can process them.
      { to: 'default', via: CONTROL_PLANE },
      ...others.map((other) => ({ to: formatPodSubnet(other), via: formatNodeAddress(other) })),
    ],
    sysctls: { ip_forward: 1, 'conf/all/send_redirects': 0, 'conf/eth0/send_redirects': 0 },
  }
}

const CLIENT: HostConfig = {
  name: 'client',
  address: '192.168.1.100',
  mac: '02:00:00:00:01:00',
  loopbackAddresses: [],
  routes: [],
  sysctls: {
    'conf/eth0/arp_accept': 1, // Accept gratuitous ARP.
    'neigh/eth0/locktime': 0, // Accept the latest reply even immediately after another one.
    'neigh/eth0/retrans_time_ms': 100, // Three ARP requests take 300 ms instead of 3 s.
  },
}
