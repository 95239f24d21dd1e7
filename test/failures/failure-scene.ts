// SPDX-License-Identifier: Apache-2.0
/**
 * Test fixture for failure scenarios: three nodes, two routers, a client and an API server. Every node runs a speaker,
 * and two also run a controller. The client reaches one Service over Layer 2 and another over BGP. Pods run only on
 * node-3, which no scenario takes down, so that only the load balancer's failover time is measured.
 */
import assert from 'node:assert/strict'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { apply, installation } from '../../lab/cluster/apply.ts'
import { createNode, endpointSlice, metallb, pool, service } from '../../lab/cluster/objects.ts'
import { createPod, variablesOf } from '../../lab/cluster/pod.ts'
import { ClusterProgram } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { run } from '../../lab/command.ts'
import { type Frontend, forwardingRules } from '../../lab/forwarding.ts'
import type { Host, HostPlan } from '../../lab/host.ts'
import { buildNetwork } from '../../lab/network.ts'
import { forwarding } from '../../lab/observe-routers.ts'
import { Program } from '../../lab/program.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { OWN_AS, UPLINK_PLANS, uplinkHost } from '../../lab/uplink-plans.ts'
import { prepareUplinks, startUplinks, type Uplink } from '../../lab/uplinks.ts'
import { until } from '../../lab/wait.ts'
import { rankingOf } from '../../src/plan/election.ts'
import { addressOf } from '../cluster/controller-stage.ts'
import { Prober } from '../lab/failover-prober.ts'

export const NODES = ['node-1', 'node-2', 'node-3'] as const
export type NodeName = (typeof NODES)[number]
type Role = 'controller' | 'speaker'

const SERVER = '192.168.1.254'
export const POD = { pod: 'web', node: 'node-3', ip: '10.244.0.10', port: 80 }
const ROUTERS = UPLINK_PLANS.filter(({ cable }) => cable !== null)
/** The first address of the Layer 2 range that node-1 owns, with node-2 as its successor. */
export const NEAR = firstFor(NODES)
export const FAR = '198.51.100.1'
const CONTROLLERS: readonly NodeName[] = ['node-1', 'node-2']
const READY_MS = 60_000
/** Timeout for the client's neighbor cache to update. An owner sends gratuitous ARP for 5 s. */
const TOLD_MS = 10_000

export class FailureScene {
  readonly server: ApiServer
  readonly client: Host
  readonly routers: readonly Uplink[]
  /** Continuously probes the Layer 2 address with ARP. */
  readonly prober: Prober
  readonly #hosts: ReadonlyMap<string, Host>
  readonly #running = new Map<string, ClusterProgram>()
  readonly #variables = new Map<string, Readonly<Record<string, string>>>()

  /** Use `create` instead. The fixture ends with the sandbox. */
  constructor(server: ApiServer, hosts: readonly Host[], routers: readonly Uplink[]) {
    this.server = server
    this.routers = routers
    this.#hosts = new Map(hosts.map((host) => [host.name, host]))
    this.client = this.host('client')
    this.prober = new Prober(this.host('onlooker'), [NEAR], 10_000)
  }

  /** Creates the fixture in the current sandbox, and resolves when both addresses are announced. */
  static async open(): Promise<FailureScene> {
    const directory = sandboxDirectory()
    assert.ok(directory, 'this file must be run in a sandbox')
    await settleIn()
    process.channel?.unref() // The IPC channel to the launcher must not keep this process alive.
    // Temporary directories are named after PIDs, which are unique only within the sandbox.
    process.env['TMPDIR'] = directory
    const hosts = await buildNetwork([...MACHINES, ...ROUTERS.map(uplinkHost)])
    await run(['ip', 'address', 'add', `${SERVER}/24`, 'dev', 'switch'])
    const nodes = hosts.filter(({ name }) => NODES.some((node) => node === name))
    const [server, routers] = await Promise.all([
      startApiServer({ address: SERVER, audit: false }),
      prepareUplinks(hosts, nodes, undefined),
    ])
    const scene = new FailureScene(server, hosts, routers)
    await startUplinks(routers, scene.client)
    await scene.#install()
    await scene.#startPods(directory)
    await scene.client.fetch(`http://${NEAR}/`, READY_MS) // This request warms up the HTTP client on that host.
    await scene.settled()
    return scene
  }

  host(name: string): Host {
    const host = this.#hosts.get(name)
    assert.ok(host, `there is no host ${name}`)
    return host
  }

  /** Returns a node's speaker or controller process, whether or not it is still running. */
  on(node: NodeName, role: Role = 'speaker'): ClusterProgram {
    const program = this.#running.get(`${role}-${node}`)
    assert.ok(program, `there was no ${role} on ${node}`)
    return program
  }

  /** Returns the components that run on a node. Not every node has a controller. */
  rolesOn(node: NodeName): readonly Role[] {
    return CONTROLLERS.includes(node) ? ['speaker', 'controller'] : ['speaker']
  }

  get controllers(): readonly ClusterProgram[] {
    return CONTROLLERS.map((node) => this.on(node, 'controller'))
  }

  /** Starts a node's speaker or controller as its Pod would, and resolves when it is ready. */
  async start(node: NodeName, role: Role = 'speaker'): Promise<ClusterProgram> {
    const name = `${role}-${node}`
    const own = ['--kubeconfig', this.server.kubeconfigFor(role), '--run-dir', runDirectoryOf(name)]
    const quiet = role === 'controller' ? ['--port=0', '--page-port=0', '--webhook-mode=disabled'] : []
    const ports = role === 'controller' ? ['--health-probe-port=0'] : []
    const within = ['ip', 'netns', 'exec', node]
    const program = new ClusterProgram([role, ...own, ...quiet, ...ports], {
      within,
      env: await this.#envOf(node, role),
    })
    this.#running.set(name, program)
    await program.said('ready', READY_MS)
    return program
  }

  async startControllers(): Promise<void> {
    await Promise.all(CONTROLLERS.map((node) => this.start(node, 'controller')))
  }

  /**
   * Waits for the steady state: only node-1 answers ARP, the client's neighbor cache points to it, and the routers use
   * all nodes.
   */
  async settled(): Promise<void> {
    const { mac } = this.host('node-1').plan
    await this.prober.settled(mac)
    const neighbor = async () => await this.client.run(['ip', 'neighbour', 'show', NEAR])
    await until(
      async () => ((await neighbor()).includes(mac) ? true : undefined),
      async () => `expected the client's neighbor entry to be ${mac}, but it is: ${await neighbor()}`,
      TOLD_MS,
    )
    for (const router of this.routers) await forwarding(router, `${FAR}/32`, NODES.length)
  }

  /** Creates a Service with one endpoint. It requests `address`, or otherwise gets the first free address. */
  async serve(name: string, address?: string): Promise<void> {
    const annotations = address === undefined ? {} : { 'metallb.io/loadBalancerIPs': address }
    await apply(this.server.client, [service(name, {}, { annotations }), endpointSlice(name, [POD.node])])
  }

  /** The most recent process for each node and role. */
  get programs(): readonly ClusterProgram[] {
    return [...this.#running.values()]
  }

  async #install(): Promise<void> {
    const { client } = this.server
    // The scenarios do not use webhooks.
    await apply(
      client,
      installation().filter(({ metadata }) => !metadata.name.startsWith('metallb-webhook-')),
    )
    await apply(client, CONFIGURATION)
    for (const node of NODES) await createNode(client, node, { address: this.host(node).plan.address })
    for (const node of CONTROLLERS) await createPod(this.server, this.#podOf(node, 'controller'))
    for (const node of NODES) await createPod(this.server, this.#podOf(node, 'speaker'))
    await this.startControllers()
    await Promise.all(NODES.map((node) => this.start(node)))
    await this.serve('near', NEAR)
    await this.serve('far', FAR)
    await Promise.all(['near', 'far'].map((name) => addressOf(this.server, name)))
  }

  /** Starts the backend Pod, and installs on each node the forwarding rules that kube-proxy would. */
  async #startPods(directory: string): Promise<void> {
    const command = [process.execPath, BACKENDS, JSON.stringify([POD])]
    await new Program({ name: 'pods', host: this.host(POD.node), command }, directory).said('ready', READY_MS)
    const frontend = (ip: string): Frontend => ({ ip, protocol: 'TCP', port: 80, backends: [POD] })
    const rules = forwardingRules([NEAR, FAR].map(frontend))
    await Promise.all(NODES.map((node) => this.host(node).run(['nft', '-f', '-'], rules)))
  }

  #podOf(node: NodeName, program: Role) {
    return { program, name: `${program}-of-${node}`, node, address: this.host(node).plan.address }
  }

  /**
   * Returns a Pod's environment variables. They are cached so that a restart works while the API server is unavailable.
   */
  async #envOf(node: NodeName, role: Role): Promise<Readonly<Record<string, string>>> {
    const name = `${role}-${node}`
    const known = this.#variables.get(name) ?? (await variablesOf(this.server, this.#podOf(node, role)))
    this.#variables.set(name, known)
    return known
  }
}

const BACKENDS = new URL('../../lab/backends.ts', import.meta.url).pathname

const runDirectories = new Map<string, string>()

function runDirectoryOf(name: string): string {
  const directory = runDirectories.get(name) ?? scratchDirectory(`run-${name}`)
  runDirectories.set(name, directory)
  return directory
}

function firstFor(order: readonly string[]): string {
  const all = Array.from({ length: 11 }, (_, index) => `192.168.1.${240 + index}`)
  const found = all.find((ip) => rankingOf({ candidates: NODES, ads: [], ip }).join() === order.join())
  assert.ok(found, `no address has the election order ${order.join(', ')}`)
  return found
}

const machine = (name: string, last: number, more: Partial<HostPlan> = {}): HostPlan => ({
  name,
  address: `192.168.1.${last}`,
  mac: `02:00:00:00:00:${last.toString(16).padStart(2, '0')}`,
  ownAddresses: [],
  routes: [],
  settings: {},
  ...more,
})

const MACHINES: readonly HostPlan[] = [
  machine('client', 100),
  machine('onlooker', 101),
  ...NODES.map((name, index) => {
    const isHome = name === POD.node
    const back = ROUTERS.flatMap(({ address, cable }) => (cable ? [{ to: cable.range, via: address }] : []))
    return machine(name, 11 + index, {
      ownAddresses: isHome ? [POD.ip] : [],
      routes: isHome ? back : [...back, { to: POD.ip, via: `192.168.1.${11 + NODES.indexOf('node-3')}` }],
      settings: { ip_forward: 1, 'conf/all/send_redirects': 0, 'conf/eth0/send_redirects': 0 },
    })
  }),
]

/** Builds a BGPPeer for each router, with the given additional spec fields. */
export function peersWith(fields: object): readonly Manifest[] {
  return ROUTERS.map(({ name, asn, address }) =>
    metallb('BGPPeer', name, { myASN: OWN_AS, peerASN: asn, peerAddress: address, ...fields }, 'v1beta2'),
  )
}

const CONFIGURATION = [
  pool('near', '192.168.1.240-192.168.1.250'),
  pool('far', '198.51.100.0/24'),
  metallb('L2Advertisement', 'near', { ipAddressPools: ['near'] }),
  metallb('BGPAdvertisement', 'far', { ipAddressPools: ['far'] }),
  metallb('BFDProfile', 'fast', { receiveInterval: 300, transmitInterval: 300, detectMultiplier: 3 }),
  ...peersWith({ bfdProfile: 'fast' }),
]
