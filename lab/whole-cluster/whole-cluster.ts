// SPDX-License-Identifier: Apache-2.0
/**
 * Builds a complete Kubernetes cluster for e2e tests: a control plane, three nodes with kubelets and containers, and an
 * external client, all on one switch. It consists of namespaces in a sandbox and is destroyed with it.
 */
import { mkdirSync } from 'node:fs'
import { basename, join } from 'node:path'
import type { ApiServer } from '../cluster/api-server.ts'
import { fieldAt } from '../cluster/field.ts'
import { type Objects, observedAll } from '../cluster/observe.ts'
import { run } from '../command.ts'
import type { Host, HostPlan } from '../host.ts'
import { Neighbors } from '../neighbors.ts'
import { buildNetwork } from '../network.ts'
import { ClusterNode } from './cluster-node.ts'
import { nodeUser, PROXY, startControlPlane } from './control-plane.ts'
import { type ImageKind, imageArchives } from './images.ts'
import { createCgroup, shieldMachine } from './machine.ts'

export type WholeCluster = Readonly<{
  directory: string
  server: ApiServer
  nodes: readonly ClusterNode[]
  client: Host
  /** Monitor of the client's neighbor table. */
  neighbors: Neighbors
}>

export type ClusterImages = Readonly<{
  kind?: ImageKind
  /** Archives of additional images to load. */
  archives?: readonly string[]
}>

const CONTROL_PLANE = '192.168.1.10'
const NUMBERS = [1, 2, 3]
const READY_MS = 90_000

/**
 * Builds the cluster and resolves once all nodes are Ready. Must run inside a sandbox, with `directory` as its run
 * directory.
 */
export async function buildWholeCluster(
  directory: string,
  tell: (line: string) => void,
  { kind = '', archives: more = [] }: ClusterImages = {},
): Promise<WholeCluster> {
  await shieldMachine(directory)
  const names = NUMBERS.map(nameOf)
  const [client, ...hosts] = await buildNetwork([CLIENT, ...NUMBERS.map(nodePlan)])
  if (!client) throw new Error('the network has a client')
  await joinNetwork()
  const archives = [...(await imageArchives(directory, kind)), ...more]
  const [controlPlane, snapshotter] = [
    await startControlPlane(directory, CONTROL_PLANE, names),
    await bestSnapshotter(directory),
  ]
  const { server, components, kubeconfigOf } = controlPlane
  tell('the API server is ready')
  const proxyConfig = kubeconfigOf(PROXY)
  const nodes = hosts.map((host, index) => {
    const own = join(directory, host.name)
    mkdirSync(own)
    const plan = {
      name: host.name,
      directory: own,
      cgroup: createCgroup(basename(directory), host.name),
      podSubnet: podSubnet(NUMBERS[index] ?? 0),
      snapshotter,
    }
    return new ClusterNode(host, plan, { components, proxyConfig, kubeletConfig: kubeconfigOf(nodeUser(host.name)) })
  })
  await Promise.all(nodes.map((node) => node.startContainers(archives)))
  tell(`the images are on all nodes (${snapshotter})`)
  const seen = async (what: string, holds: (found: Objects) => boolean) => {
    await observedAll(server.client, '/api/v1/nodes', { holds, what, deadlineMs: READY_MS }).catch((error: unknown) => {
      throw new Error(nodes.map((node) => node.describe()).join('\n'), { cause: error })
    })
  }
  for (const node of nodes) {
    node.startKubelet()
    // Start kubelets one at a time: each clears the machine's shared device plugin directory and listens there, so
    // concurrent starts conflict.
    await seen(`${node.name} is there`, (found) => found.has(node.name))
  }
  const neighbors = new Neighbors(client)
  await neighbors.start()
  await seen('all nodes are Ready', (found) => [...found.values()].every(isReady))
  return { directory, server, nodes, client, neighbors }
}

export function isReady(node: unknown): boolean {
  const conditions = fieldAt(node, 'status', 'conditions')
  return (
    Array.isArray(conditions) &&
    conditions.some((one) => fieldAt(one, 'type') === 'Ready' && fieldAt(one, 'status') === 'True')
  )
}

/** Adds the control plane's address and Pod routes to the switch, in whose network namespace the control plane runs. */
async function joinNetwork(): Promise<void> {
  const routes = NUMBERS.map((number) => `route add ${podSubnet(number)} via ${addressOf(number)}`)
  await run(['ip', '-batch', '-'], [`address add ${CONTROL_PLANE}/24 dev switch`, ...routes].join('\n'))
}

/**
 * Returns overlayfs if it can be mounted, and native otherwise. overlayfs cannot be stacked on another overlay, as in a
 * container.
 */
async function bestSnapshotter(directory: string): Promise<'overlayfs' | 'native'> {
  const folder = join(directory, 'overlay')
  for (const part of ['lower', 'upper', 'work', 'merged']) mkdirSync(join(folder, part), { recursive: true })
  const layers = `lowerdir=${folder}/lower,upperdir=${folder}/upper,workdir=${folder}/work`
  return await run(['mount', '-t', 'overlay', 'overlay', '-o', layers, `${folder}/merged`]).then(
    () => 'overlayfs',
    () => 'native',
  )
}

const nameOf = (number: number) => `node-${number}`
const addressOf = (number: number) => `192.168.1.${10 + number}`
const podSubnet = (number: number) => `10.244.${number}.0/24`

function nodePlan(number: number): HostPlan {
  const others = NUMBERS.filter((other) => other !== number)
  return {
    name: nameOf(number),
    address: addressOf(number),
    mac: `02:00:00:00:00:${10 + number}`,
    ownAddresses: [],
    routes: [
      // Packets to a cluster IP need a route before kube-proxy's rules can process them.
      { to: 'default', via: CONTROL_PLANE },
      ...others.map((other) => ({ to: podSubnet(other), via: addressOf(other) })),
    ],
    settings: { ip_forward: 1, 'conf/all/send_redirects': 0, 'conf/eth0/send_redirects': 0 },
  }
}

const CLIENT: HostPlan = {
  name: 'client',
  address: '192.168.1.100',
  mac: '02:00:00:00:01:00',
  ownAddresses: [],
  routes: [],
  settings: {
    'conf/eth0/arp_accept': 1, // Accept gratuitous ARP.
    'neigh/eth0/locktime': 0, // Accept the latest reply even immediately after another one.
    'neigh/eth0/retrans_time_ms': 100, // Three ARP requests take 300 ms instead of 3 s.
  },
}
