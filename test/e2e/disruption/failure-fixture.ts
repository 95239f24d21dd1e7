// SPDX-License-Identifier: Apache-2.0
/**
 * Test fixture for failure scenarios: three nodes, two routers, a client and an API server. Every node runs a speaker,
 * and two also run a controller. The client reaches one Service over Layer 2 and another over BGP. Pods run only on
 * node-3, which no scenario takes down, so that only the load balancer's failover time is measured.
 */
import assert from 'node:assert/strict'
import { rankL2Candidates } from '../../../src/plan/l2-election.ts'
import type { Manifest } from '../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../framework/apiserver/api-server.ts'
import { applyManifests, readInstallManifests } from '../../framework/apiserver/apply-manifests.ts'
import { waitForAddress } from '../../framework/apiserver/controller-fixture.ts'
import { buildPodEnv, createPod } from '../../framework/apiserver/emulated-pod.ts'
import { MetallbProcess } from '../../framework/apiserver/metallb-process.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
  createNode,
} from '../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import { ArpProber } from '../../framework/netns/arp-prober.ts'
import { buildNetwork } from '../../framework/netns/bridge-network.ts'
import { renderKubeProxyRules, type ServiceFrontend } from '../../framework/netns/fake-kube-proxy.ts'
import { LoggedProcess } from '../../framework/netns/logged-process.ts'
import type { HostConfig, NetnsHost } from '../../framework/netns/netns-host.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { getSandboxDirectory, initSandbox } from '../../framework/netns/sandbox.ts'
import { createDemoUplinks, startUplinks, type UplinkRouter } from '../../framework/netns/uplink-router.ts'
import {
  buildUplinkHostConfig,
  CLUSTER_ASN,
  UPLINK_ROUTER_CONFIGS,
} from '../../framework/netns/uplink-router-config.ts'
import { waitForNextHops } from '../../framework/netns/wait-for-bgp.ts'

export const NODES = ['node-1', 'node-2', 'node-3'] as const
export type NodeName = (typeof NODES)[number]
type Role = 'controller' | 'speaker'

const SERVER = '192.168.1.254'
export const POD = { pod: 'web', node: 'node-3', ip: '10.244.0.10', port: 80 }
const ROUTERS = UPLINK_ROUTER_CONFIGS.filter(({ clientLink }) => clientLink !== null)
/** The first address of the Layer 2 range that node-1 owns, with node-2 as its successor. */
export const L2_SERVICE_IP = findAddressWithRanking(NODES)
export const BGP_SERVICE_IP = '198.51.100.1'
const CONTROLLERS: readonly NodeName[] = ['node-1', 'node-2']
const READY_TIMEOUT_MS = 60_000
/** Timeout for the client's neighbor cache to update. An owner sends gratuitous ARP for 5 s. */
const NEIGHBOR_UPDATE_TIMEOUT_MS = 10_000

export class FailureFixture {
  readonly server: ApiServer
  readonly client: NetnsHost
  readonly routers: readonly UplinkRouter[]
  /** Continuously probes the Layer 2 address with ARP. */
  readonly prober: ArpProber
  readonly #hosts: ReadonlyMap<string, NetnsHost>
  readonly #running = new Map<string, MetallbProcess>()
  readonly #variables = new Map<string, Readonly<Record<string, string>>>()

  /** Use `create` instead. The fixture ends with the sandbox. */
  constructor(server: ApiServer, hosts: readonly NetnsHost[], routers: readonly UplinkRouter[]) {
    this.server = server
    this.routers = routers
    this.#hosts = new Map(hosts.map((host) => [host.name, host]))
    this.client = this.getHost('client')
    this.prober = new ArpProber(this.getHost('onlooker'), [L2_SERVICE_IP], 10_000)
  }

  /** Creates the fixture in the current sandbox, and resolves when both addresses are announced. */
  static async create(): Promise<FailureFixture> {
    const directory = getSandboxDirectory()
    assert.ok(directory, 'this file must be run in a sandbox')
    initSandbox()
    process.channel?.unref() // The IPC channel to the launcher must not keep this process alive.
    // Temporary directories are named after PIDs, which are unique only within the sandbox.
    process.env['TMPDIR'] = directory
    const hosts = await buildNetwork([...HOSTS, ...ROUTERS.map(buildUplinkHostConfig)])
    await run(['ip', 'address', 'add', `${SERVER}/24`, 'dev', 'switch'])
    const nodes = hosts.filter(({ name }) => NODES.some((node) => node === name))
    const [server, routers] = await Promise.all([
      startApiServer({ address: SERVER, audit: false }),
      createDemoUplinks(hosts, nodes, undefined),
    ])
    const fixture = new FailureFixture(server, hosts, routers)
    await startUplinks(routers, fixture.client)
    await fixture.#install()
    await fixture.#startPods(directory)
    await fixture.client.fetch(`http://${L2_SERVICE_IP}/`, READY_TIMEOUT_MS) // This request warms up the HTTP client on that host.
    await fixture.waitForSteadyState()
    return fixture
  }

  getHost(name: string): NetnsHost {
    const host = this.#hosts.get(name)
    assert.ok(host, `there is no host ${name}`)
    return host
  }

  /** Returns a node's speaker or controller process, whether or not it is still running. */
  getProcess(node: NodeName, role: Role = 'speaker'): MetallbProcess {
    const program = this.#running.get(`${role}-${node}`)
    assert.ok(program, `there was no ${role} on ${node}`)
    return program
  }

  /** Returns the components that run on a node. Not every node has a controller. */
  listRoles(node: NodeName): readonly Role[] {
    return CONTROLLERS.includes(node) ? ['speaker', 'controller'] : ['speaker']
  }

  get controllers(): readonly MetallbProcess[] {
    return CONTROLLERS.map((node) => this.getProcess(node, 'controller'))
  }

  /** Starts a node's speaker or controller as its Pod would, and resolves when it is ready. */
  async start(node: NodeName, role: Role = 'speaker'): Promise<MetallbProcess> {
    const name = `${role}-${node}`
    const commonArgs = ['--kubeconfig', this.server.createKubeconfig(role), '--run-dir', getRunDirectory(name)]
    const controllerArgs = role === 'controller' ? ['--port=0', '--webhook-mode=disabled'] : []
    const ports = role === 'controller' ? ['--health-probe-port=0'] : []
    const within = ['ip', 'netns', 'exec', node]
    const program = new MetallbProcess([role, ...commonArgs, ...controllerArgs, ...ports], {
      wrapperCommand: within,
      env: await this.#getEnv(node, role),
    })
    this.#running.set(name, program)
    await program.waitForLog('ready', READY_TIMEOUT_MS)
    return program
  }

  async startControllers(): Promise<void> {
    await Promise.all(CONTROLLERS.map((node) => this.start(node, 'controller')))
  }

  /**
   * Waits for the steady state: only node-1 answers ARP, the client's neighbor cache points to it, and the routers use
   * all nodes.
   */
  async waitForSteadyState(): Promise<void> {
    const { mac } = this.getHost('node-1').config
    await this.prober.waitForSoleOwner(mac)
    const neighbor = async () => await this.client.run(['ip', 'neighbor', 'show', L2_SERVICE_IP])
    await pollUntil(
      async () => ((await neighbor()).includes(mac) ? true : undefined),
      async () => `expected the client's neighbor entry to be ${mac}, but it is: ${await neighbor()}`,
      NEIGHBOR_UPDATE_TIMEOUT_MS,
    )
    for (const router of this.routers) await waitForNextHops(router, `${BGP_SERVICE_IP}/32`, NODES.length)
  }

  /** Creates a Service with one endpoint. It requests `address`, or otherwise gets the first free address. */
  async createService(name: string, address?: string): Promise<void> {
    const annotations = address === undefined ? {} : { 'metallb.io/loadBalancerIPs': address }
    await applyManifests(this.server.client, [
      buildService(name, {}, { annotations }),
      buildEndpointSlice(name, [POD.node]),
    ])
  }

  /** The most recent process for each node and role. */
  get processes(): readonly MetallbProcess[] {
    return [...this.#running.values()]
  }

  async #install(): Promise<void> {
    const { client } = this.server
    // The scenarios do not use webhooks.
    await applyManifests(
      client,
      readInstallManifests().filter(({ metadata }) => !metadata.name.startsWith('metallb-webhook-')),
    )
    await applyManifests(client, CONFIGURATION)
    for (const node of NODES) await createNode(client, node, { address: this.getHost(node).config.address })
    for (const node of CONTROLLERS) await createPod(this.server, this.#buildPodSpec(node, 'controller'))
    for (const node of NODES) await createPod(this.server, this.#buildPodSpec(node, 'speaker'))
    await this.startControllers()
    await Promise.all(NODES.map((node) => this.start(node)))
    await this.createService('near', L2_SERVICE_IP)
    await this.createService('far', BGP_SERVICE_IP)
    await Promise.all(['near', 'far'].map((name) => waitForAddress(this.server, name)))
  }

  /** Starts the backend Pod, and installs on each node the forwarding rules that kube-proxy would. */
  async #startPods(directory: string): Promise<void> {
    const command = [process.execPath, BACKENDS, JSON.stringify([POD])]
    await new LoggedProcess({ name: 'pods', host: this.getHost(POD.node), command }, directory).waitForLog(
      'ready',
      READY_TIMEOUT_MS,
    )
    const frontend = (ip: string): ServiceFrontend => ({ ip, protocol: 'TCP', port: 80, backends: [POD] })
    const rules = renderKubeProxyRules([L2_SERVICE_IP, BGP_SERVICE_IP].map(frontend))
    await Promise.all(NODES.map((node) => this.getHost(node).run(['nft', '-f', '-'], rules)))
  }

  #buildPodSpec(node: NodeName, program: Role) {
    return { component: program, name: `${program}-of-${node}`, node, address: this.getHost(node).config.address }
  }

  /**
   * Returns a Pod's environment variables. They are cached so that a restart works while the API server is unavailable.
   */
  async #getEnv(node: NodeName, role: Role): Promise<Readonly<Record<string, string>>> {
    const name = `${role}-${node}`
    const known = this.#variables.get(name) ?? (await buildPodEnv(this.server, this.#buildPodSpec(node, role)))
    this.#variables.set(name, known)
    return known
  }
}

const BACKENDS = new URL('../../framework/netns/backend-pods.ts', import.meta.url).pathname

const runDirectories = new Map<string, string>()

function getRunDirectory(name: string): string {
  const directory = runDirectories.get(name) ?? createScratchDirectory(`run-${name}`)
  runDirectories.set(name, directory)
  return directory
}

function findAddressWithRanking(order: readonly string[]): string {
  const all = Array.from({ length: 11 }, (_, index) => `192.168.1.${240 + index}`)
  const found = all.find((ip) => rankL2Candidates({ candidates: NODES, ads: [], ip }).join() === order.join())
  assert.ok(found, `no address has the election order ${order.join(', ')}`)
  return found
}

const buildHostPlan = (name: string, last: number, more: Partial<HostConfig> = {}): HostConfig => ({
  name,
  address: `192.168.1.${last}`,
  mac: `02:00:00:00:00:${last.toString(16).padStart(2, '0')}`,
  loopbackAddresses: [],
  routes: [],
  sysctls: {},
  ...more,
})

const HOSTS: readonly HostConfig[] = [
  buildHostPlan('client', 100),
  buildHostPlan('onlooker', 101),
  ...NODES.map((name, index) => {
    const hostsPod = name === POD.node
    const returnRoutes = ROUTERS.flatMap(({ address, clientLink }) =>
      clientLink ? [{ to: clientLink.range, via: address }] : [],
    )
    return buildHostPlan(name, 11 + index, {
      loopbackAddresses: hostsPod ? [POD.ip] : [],
      routes: hostsPod
        ? returnRoutes
        : [...returnRoutes, { to: POD.ip, via: `192.168.1.${11 + NODES.indexOf('node-3')}` }],
      sysctls: { ip_forward: 1, 'conf/all/send_redirects': 0, 'conf/eth0/send_redirects': 0 },
    })
  }),
]

/** Builds a BGPPeer for each router, with the given additional spec fields. */
export function buildBgpPeers(fields: object): readonly Manifest[] {
  return ROUTERS.map(({ name, asn, address }) =>
    buildMetallbObject(
      'BGPPeer',
      name,
      { myASN: CLUSTER_ASN, peerASN: asn, peerAddress: address, ...fields },
      'v1beta2',
    ),
  )
}

const CONFIGURATION = [
  buildPool('near', '192.168.1.240-192.168.1.250'),
  buildPool('far', '198.51.100.0/24'),
  buildMetallbObject('L2Advertisement', 'near', { ipAddressPools: ['near'] }),
  buildMetallbObject('BGPAdvertisement', 'far', { ipAddressPools: ['far'] }),
  buildMetallbObject('BFDProfile', 'fast', { receiveInterval: 300, transmitInterval: 300, detectMultiplier: 3 }),
  ...buildBgpPeers({ bfdProfile: 'fast' }),
]
