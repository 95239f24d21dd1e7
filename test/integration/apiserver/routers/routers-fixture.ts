// SPDX-License-Identifier: Apache-2.0
/**
 * Provides three nodes, three routers (two FRR, one BIRD) and a client in network namespaces on one link, plus an API
 * server. Each node runs a speaker with the permissions of its Pod.
 */
import assert from 'node:assert/strict'
import { chmodSync, existsSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { queryLocalDaemon } from '../../../../src/server/admin-socket-client.ts'
import { LAUNCHER, MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { buildNetwork } from '../../../framework/netns/bridge-network.ts'
import type { HostConfig, NetnsHost } from '../../../framework/netns/netns-host.ts'
import { runIp } from '../../../framework/netns/network-namespace.ts'
import { run, SEARCH_PATH } from '../../../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../../../framework/netns/sandbox.ts'
import { BirdRouter } from '../../../framework/routers/bird.ts'
import { FrrRouter } from '../../../framework/routers/frr.ts'
import type { RouterNeighborConfig, TestRouter } from '../../../framework/routers/router.ts'
import { CONTROL_PLANE_ADDRESS, type ComponentStartOptions, GuideClusterFixture } from '../guides/guide-fixture.ts'

export const NODE_NAMES = ['node-1', 'node-2', 'node-3'] as const
export const ROUTER_NAMES = ['router-1', 'router-2', 'router-3'] as const
export type NodeName = (typeof NODE_NAMES)[number]
export type RouterName = (typeof ROUTER_NAMES)[number]
export type HostName = NodeName | RouterName | 'client'
const HOSTS: readonly HostName[] = [...NODE_NAMES, ...ROUTER_NAMES, 'client']
/** Address of each host, in CIDR notation. */
export type HostAddresses = Readonly<Partial<Record<HostName, string>>>
/** BGP settings of a test router for its sessions with the cluster's nodes. */
export type RouterOptions = Readonly<
  {
    asn: number
    /** Nodes that the router peers with. Defaults to all. */
    nodes?: readonly NodeName[]
  } & Pick<RouterNeighborConfig, 'remoteAs' | 'password' | 'bfd' | 'holdS'>
>

type SpeakerOptions = Readonly<{
  capability?: string
  flags?: readonly string[]
  variables?: Readonly<Record<string, string>>
}>

/** Directory for the routers' files, in the sandbox's private /run. Some routers write there as their own users. */
const ROUTER_STATE_DIRECTORY = '/run/routers'
/** The Debian package that provides each required binary. */
const REQUIRED_PACKAGES = { vtysh: 'frr', bird: 'bird2', arping: 'arping', nc: 'netcat-openbsd', curl: 'curl' }

export class RoutersFixture {
  readonly cluster: GuideClusterFixture
  readonly controller: MetallbProcess
  readonly frr: Readonly<Record<'router-1' | 'router-2', FrrRouter>>
  readonly #hosts: ReadonlyMap<string, NetnsHost>
  readonly #routers: ReadonlyMap<RouterName, TestRouter>
  readonly #speakers = new Map<NodeName, MetallbProcess>()
  readonly #controllerDirectory: string
  #addresses: HostAddresses = {}

  constructor(
    hosts: readonly NetnsHost[],
    cluster: GuideClusterFixture,
    controller: { program: MetallbProcess; directory: string },
  ) {
    this.#hosts = new Map(hosts.map((host) => [host.name, host]))
    this.cluster = cluster
    this.controller = controller.program
    this.#controllerDirectory = controller.directory
    const buildRouterLocation = (name: RouterName) => ({
      name,
      host: this.host(name),
      directory: createRouterDirectory(name),
    })
    const createFrr = (name: RouterName) => new FrrRouter(buildRouterLocation(name), ['zebra', 'bfdd'])
    this.frr = { 'router-1': createFrr('router-1'), 'router-2': createFrr('router-2') }
    this.#routers = new Map<RouterName, TestRouter>([
      ['router-1', this.frr['router-1']],
      ['router-2', this.frr['router-2']],
      ['router-3', new BirdRouter(buildRouterLocation('router-3'))],
    ])
  }

  /**
   * Starts everything except routers and speakers, in the sandbox of this process. `options` apply to the controller.
   */
  static async start(options: ComponentStartOptions = {}): Promise<RoutersFixture> {
    const directory = getSandboxDirectory()
    assert.ok(directory, 'this file must run in a sandbox')
    for (const [tool, name] of Object.entries(REQUIRED_PACKAGES)) {
      const isInstalled = SEARCH_PATH.split(':').some((folder) => existsSync(join(folder, tool)))
      assert.ok(isInstalled, `these tests need ${tool}: apt-get install ${name}`)
    }
    // Temporary directories are named by PID, and PIDs are unique only within the sandbox.
    process.env['TMPDIR'] = directory
    // FRR writes its crash data to /var/tmp regardless of where its other files are.
    await run(['mount', '-t', 'tmpfs', 'lab', '/var/tmp'])
    const hosts = await buildNetwork(HOSTS.map(buildHostPlan))
    runIp('address', 'add', `${CONTROL_PLANE_ADDRESS}/24`, 'dev', 'switch')
    const cluster = await GuideClusterFixture.create({ isWired: true })
    const runDirectory = createScratchDirectory('run-controller')
    const program = await cluster.startController({ ...options, runDirectory })
    return new RoutersFixture(hosts, cluster, { program, directory: runDirectory })
  }

  async close(): Promise<void> {
    await Promise.all([...this.#routers.values()].map((router) => router.stop('SIGKILL')))
    await this.cluster.close()
  }

  host(name: HostName): NetnsHost {
    const host = this.#hosts.get(name)
    assert.ok(host, `there is no host ${name}`)
    return host
  }

  router(name: RouterName): TestRouter {
    const router = this.#routers.get(name)
    assert.ok(router, `there is no ${name}`)
    return router
  }

  /** Returns the assigned address of a host, or '' if it has none. */
  getAddress(name: HostName): string {
    return this.#addresses[name]?.split('/')[0] ?? ''
  }

  findNodeByAddress(address: string): NodeName | undefined {
    return NODE_NAMES.find((name) => this.getAddress(name) === address)
  }

  /** Adds the addresses to the hosts, and creates the Node objects. Call it once. */
  async assignAddresses(addresses: HostAddresses): Promise<void> {
    this.#addresses = addresses
    for (const name of HOSTS) {
      const address = addresses[name]
      if (address !== undefined) await this.host(name).run(['ip', 'address', 'add', address, 'dev', 'eth0'])
    }
    const labels = { 'kubernetes.io/os': 'linux' }
    await this.cluster.addNodes(
      Object.fromEntries(NODE_NAMES.map((name) => [name, { address: this.getAddress(name), labels }])),
    )
  }

  /** Starts or restarts a router. */
  async startRouter(name: RouterName, { asn, nodes = NODE_NAMES, ...neighborOptions }: RouterOptions): Promise<void> {
    const router = this.router(name)
    await router.stop('SIGKILL')
    const localAddress = this.getAddress(name)
    const neighbors = nodes.flatMap((node) => {
      const address = this.getAddress(node)
      return address === '' ? [] : [{ address, localAddress, families: ['ipv4' as const], ...neighborOptions }]
    })
    await router.start({ asn, routerId: localAddress, neighbors })
  }

  async stopRouter(name: RouterName): Promise<void> {
    await this.router(name).stop('SIGKILL')
  }

  /**
   * Starts a node's speaker as its DaemonSet would, and resolves when it is ready. Its run directory survives restarts.
   * `capability` is the only Linux capability that it keeps, as in a Pod that drops all others. `variables` are the
   * environment variables with which it joins a memberlist.
   */
  async startSpeaker(
    node: NodeName,
    { capability, flags = [], variables }: SpeakerOptions = {},
  ): Promise<MetallbProcess> {
    const commonFlags = [
      '--kubeconfig',
      this.cluster.server.createKubeconfig('speaker'),
      '--run-dir',
      getRunDirectory(node),
    ]
    const env = { METALLB_NODE_NAME: node, METALLB_NAMESPACE: 'metallb-system', ...variables }
    const capabilityFlags = ['--bounding-set', `-all,+${capability}`, '--inh-caps', `-all,+${capability}`]
    const within = ['ip', 'netns', 'exec', node, ...(capability === undefined ? [] : ['setpriv', ...capabilityFlags])]
    const speaker = new MetallbProcess(['speaker', '--log-level=info', ...commonFlags, ...flags], {
      env,
      wrapperCommand: within,
    })
    this.cluster.programs.push(speaker)
    this.#speakers.set(node, speaker)
    await speaker.waitForLog('ready')
    return speaker
  }

  speaker(node: NodeName): MetallbProcess {
    const speaker = this.#speakers.get(node)
    assert.ok(speaker, `no speaker was started on ${node}`)
    return speaker
  }

  /** Runs a vtysh command against a node's speaker or the controller. Asserts success, and returns the output. */
  async runVtysh(pod: NodeName | 'controller', command: string): Promise<string> {
    const directory = pod === 'controller' ? this.#controllerDirectory : getRunDirectory(pod)
    const { status, stdout, stderr } = await this.cluster.run([
      LAUNCHER,
      'vtysh',
      '--run-dir',
      directory,
      '-c',
      command,
    ])
    assert.deepEqual([status, stderr], [0, ''])
    return stdout
  }

  /** Returns the BGP peers that a node's speaker reports. */
  async getPeers(node: NodeName): Promise<readonly PeerSummary[]> {
    const command = [LAUNCHER, 'peers', '-o', 'json', '--run-dir', getRunDirectory(node)]
    const { status, stdout, stderr } = await this.cluster.run(command)
    assert.deepEqual([status, stderr], [0, ''])
    return JSON.parse(stdout).peers
  }

  /**
   * Returns why a node does not announce a Service of the default namespace over BGP, or null if it does or does not
   * know the Service.
   */
  async getSkipReason(node: NodeName, service: string): Promise<string | null> {
    const plan = await queryLocalDaemon({ component: 'speaker', runDirectory: getRunDirectory(node) }, 'plan')
    const { services }: PlanResponse = JSON.parse(plan)
    const found = services.find((one) => one.protocol === 'bgp' && one.service === `default/${service}`)
    return found?.reason ?? null
  }

  /** Returns the values of one of a speaker's metrics, keyed by the `peer` label. */
  async readPeerMetric(node: NodeName, name: string): Promise<Record<string, number>> {
    const text = await this.host(node).run(['curl', '-sf', 'http://127.0.0.1:7472/metrics'])
    const lines = text.matchAll(new RegExp(`^${name}\\{[^}]*peer="([^"]*)"[^}]*\\} (\\S+)$`, 'gm'))
    return Object.fromEntries([...lines].map(([, peer = '', value = '']) => [peer, Number(value)]))
  }
}

/** One BGP peer in the JSON output of `metallb peers`. */
export type PeerSummary = Readonly<{
  name: string
  state: string
  dialBlocker: Readonly<{ reason: string }> | null
  attempts: number
  routerId: string
}>

type PlanResponse = Readonly<{ services: readonly Readonly<{ service: string; protocol: string; reason?: string }>[] }>

const runDirectories = new Map<string, string>()

function getRunDirectory(node: NodeName): string {
  const directory = runDirectories.get(node) ?? createScratchDirectory(`run-${node}`)
  runDirectories.set(node, directory)
  return directory
}

function createRouterDirectory(name: RouterName): string {
  const directory = join(ROUTER_STATE_DIRECTORY, name)
  mkdirSync(directory, { recursive: true })
  chmodSync(directory, 0o755)
  return directory
}

/** Builds a host's network plan, with the address through which it reaches the API server. */
function buildHostPlan(name: HostName, index: number): HostConfig {
  const last = 11 + index
  // A router forwards packets back onto the same link, and must not send redirects that would take it out of the path.
  const forwarding = { ip_forward: 1, 'conf/all/send_redirects': 0, 'conf/eth0/send_redirects': 0 }
  const isRouter = name.startsWith('router')
  return {
    name,
    address: `172.31.0.${last}`,
    mac: `02:00:00:00:00:${last.toString(16).padStart(2, '0')}`,
    loopbackAddresses: [],
    routes: [],
    sysctls: isRouter ? forwarding : {},
  }
}
