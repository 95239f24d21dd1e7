// SPDX-License-Identifier: Apache-2.0
/**
 * One member cluster of the multi-cluster test environment: an API server, the controllers, and an application on two
 * nodes. Each host is a network namespace, and nftables rules emulate kube-proxy.
 */
import { mkdirSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { type ApiServer, startApiServer } from '../apiserver/api-server.ts'
import { applyManifests, readInstallManifests } from '../apiserver/apply-manifests.ts'
import { createServiceAccountUser, NAMESPACE } from '../apiserver/credentials.ts'
import { LAUNCHER, MetallbProcess } from '../apiserver/metallb-process.ts'
import { createNode } from '../apiserver/object-builders.ts'
import { renderKubeProxyRules } from '../netns/fake-kube-proxy.ts'
import type { BalancerServer } from '../netns/haproxy.ts'
import { LoggedProcess } from '../netns/logged-process.ts'
import type { BackendPod } from '../netns/manifest-directory.ts'
import type { NetnsHost } from '../netns/netns-host.ts'
import { run, SEARCH_PATH } from '../netns/run-command.ts'
import { DnsAndBalancerServers } from './dns-and-balancer.ts'
import { BALANCER } from './fleet-manifests.ts'
import { type FleetClusterConfig, type FleetNodeConfig, NODE_PORT, POD_PORT, SITE_NODE_PORT } from './topology.ts'

const READY_TIMEOUT_MS = 60_000
const DEPLOY = join(import.meta.dirname, '../../../deploy/manifests')
const PLUGIN = join(import.meta.dirname, '../../../bin/kubectl-metallb')
/**
 * Lowers the priority of the API server, so that its startup does not starve routers and nodes, which would be
 * separate machines in production.
 */
const LOW_PRIORITY = ['nice', '-n', '10']
/** Service account of each component. */
const ACCOUNTS = { controller: 'controller', speaker: 'speaker', 'fleet-controller': 'fleet' } as const
/** Service account with which other clusters read this one. */
const READER_ACCOUNT = 'metallb-fleet-reader'
/** Webhooks are not installed, so that objects can be applied without waiting for a controller. */
const WEBHOOK_KIND = 'ValidatingWebhookConfiguration'

export class FleetCluster {
  readonly config: FleetClusterConfig
  readonly server: ApiServer
  speakers: readonly MetallbProcess[] = []
  readonly #hosts: readonly NetnsHost[]
  readonly #directory: string
  readonly #processes: MetallbProcess[] = []
  #pods: readonly LoggedProcess[] = []
  /** Arguments of the fleet controller, or null if it is not installed. */
  #fleetArgs: readonly string[] | null = null
  #fleetController: MetallbProcess | undefined
  #frontServers: DnsAndBalancerServers | undefined

  constructor(config: FleetClusterConfig, server: ApiServer, { hosts, directory }: FleetClusterOptions) {
    this.config = config
    this.server = server
    this.#hosts = hosts
    this.#directory = directory
  }

  /** Starts all components except the fleet controller on the given hosts, and waits until they are ready. */
  static async start(config: FleetClusterConfig, options: FleetClusterOptions): Promise<FleetCluster> {
    const directory = join(options.directory, `cluster-${config.name}`)
    mkdirSync(directory)

    const wrapperCommand = [...LOW_PRIORITY, ...enterNetns(config.host)]
    const users = [...Object.values(ACCOUNTS), READER_ACCOUNT].map((name) => createServiceAccountUser(name))
    const server = await startApiServer({ directory, address: config.address, users, audit: false, wrapperCommand })

    await applyManifests(
      server.client,
      readInstallManifests().filter(({ kind }) => kind !== WEBHOOK_KIND),
    )
    for (const { name, address } of config.nodes) await createNode(server.client, name, { address })

    const cluster = new FleetCluster(config, server, { ...options, directory })
    await cluster.startPods()
    await cluster.#startComponents()
    return cluster
  }

  get name(): string {
    return this.config.name
  }

  get hostNames(): readonly string[] {
    return [this.config.host, ...this.config.nodes.map(({ name }) => name)]
  }

  /** Directory that contains the fleet controller's admin socket. */
  get runDirectory(): string {
    return join(this.#directory, `run-${this.config.host}-fleet-controller`)
  }

  /**
   * Runs kubectl, or the plugin if the first argument is `metallb`, as the administrator. Throws an `OperationalError` with
   * its stderr on failure.
   */
  async kubectl(args: readonly string[], input?: string): Promise<string> {
    const { kubectl, kubeconfig } = this.server
    const path = `PATH=${dirname(kubectl)}${delimiter}${SEARCH_PATH}`
    const [plugin, ...rest] = args
    const command = plugin === 'metallb' ? [PLUGIN, ...rest] : [kubectl, ...args]
    return await run(['env', path, `KUBECONFIG=${kubeconfig}`, ...command], input)
  }

  /**
   * Installs and starts the fleet controller with additional arguments, and returns the Secret that other clusters need
   * to read this one. With `publishes`, also starts a DNS server and a balancer.
   */
  async joinFleet(args: readonly string[] = [], { publishes = false } = {}): Promise<string> {
    await applyManifests(this.server.client, join(DEPLOY, 'fleet/fleet.yaml'))
    await this.kubectl(['-n', NAMESPACE, 'set', 'env', 'deployment/fleet', `METALLB_CLUSTER=${this.name}`])
    await this.#populateTokenSecret(READER_ACCOUNT, NAMESPACE)

    if (publishes) {
      this.#frontServers = new DnsAndBalancerServers(this.config, this.#getHost(this.config.host), this.#directory)
    }

    this.#fleetArgs = [...args, ...(this.#frontServers?.flags ?? [])]
    const patch = [{ op: 'add', path: '/spec/template/spec/containers/0/args', value: this.#fleetArgs }]
    await this.kubectl(['-n', NAMESPACE, 'patch', 'deployment/fleet', '--type=json', '-p', JSON.stringify(patch)])

    await this.#frontServers?.install(this.server.client)
    await this.#startFleetController()

    return await this.kubectl(['metallb', 'fleet', 'secret', this.name])
  }

  /**
   * Writes a service account's token into the Secret of the same name. This replaces Kubernetes' token controller,
   * which does not run here.
   */
  async #populateTokenSecret(account: string, namespace: string): Promise<void> {
    const token = Buffer.from(this.server.getToken(account, namespace)).toString('base64')
    await this.kubectl(['-n', namespace, 'patch', 'secret', account, '-p', JSON.stringify({ data: { token } })])
  }

  /** Sets the switch ports of all the cluster's hosts down or up. The processes keep running. */
  async setLinks(state: 'up' | 'down'): Promise<void> {
    await run(['ip', '-batch', '-'], this.hostNames.map((name) => `link set ${name} ${state}`).join('\n'))
  }

  /** Simulates a power failure: disconnects all hosts and kills all processes without a graceful shutdown. */
  async powerOff(): Promise<void> {
    await this.setLinks('down')

    const processes = this.#processes.splice(0)
    await Promise.all([this.server.stop(), ...processes.map(async (child) => await child.kill())])

    this.killPods()
    this.#frontServers?.kill()
  }

  /** Reconnects the hosts and restarts all processes with their persisted state. */
  async powerOn(): Promise<void> {
    await this.setLinks('up')
    await Promise.all([this.server.start(), this.startPods(), this.#frontServers?.start()])
    await Promise.all([this.#startComponents(), this.#startFleetController()])
  }

  /** Restarts the fleet controller, optionally under a wrapper command, for example one that skews its clock. */
  async restartFleetController(wrapperCommand: readonly string[] = []): Promise<void> {
    await this.#fleetController?.stop()
    await this.#startFleetController(wrapperCommand)
  }

  /** Returns the output of `metallb fleet status` as run in the fleet controller's Pod. */
  async readFleetStatus(): Promise<string> {
    const command = [
      LAUNCHER,
      'fleet',
      'status',
      '--run-dir',
      this.#getRunDirectory(this.config.host, 'fleet-controller'),
    ]

    // Exit code 1 means that something is unhealthy.
    return await run(['sh', '-c', '"$@" || [ $? = 1 ]', 'sh', ...command])
  }

  /**
   * Returns the HAProxy backend servers that are not in maintenance, or an empty list if the cluster has no HAProxy.
   */
  async readBalancerServers(): Promise<readonly BalancerServer[]> {
    return (await this.#frontServers?.readBalancerServers()) ?? []
  }

  /** Toggles whether the application responds to every request with HTTP 500. */
  toggleFailure(): void {
    for (const pod of this.#pods) pod.signal('SIGUSR2')
  }

  /** Installs rules on each node that forward the given addresses and the node ports to the application. */
  async installServiceRules(...addresses: readonly string[]): Promise<void> {
    const balancer = this.#frontServers ? [this.#frontServers.balancer] : []
    await Promise.all(
      this.config.nodes.map(async (node) => {
        const backends = [this.#buildBackend(node)]
        const frontends = [
          ...addresses.map((ip) => ({ ip, protocol: 'TCP', port: 80, backends })),
          ...balancer,
          ...balancer.map((frontend) => ({ ...frontend, ip: node.address, port: BALANCER.nodePort })),
          ...[NODE_PORT, SITE_NODE_PORT].map((port) => ({ ip: node.address, protocol: 'TCP', port, backends })),
        ]

        await this.#getHost(node.name).run(['nft', '-f', '-'], renderKubeProxyRules(frontends))
      }),
    )
  }

  /** Kills the application, so that its nodes refuse connections. Its EndpointSlices do not change. */
  killPods(): void {
    for (const pod of this.#pods) pod.signal('SIGKILL')
  }

  /** Starts the application on each node, and waits until it listens. */
  async startPods(): Promise<void> {
    this.#pods = this.config.nodes.map((node) => {
      const command = [
        process.execPath,
        join(import.meta.dirname, '../netns/backend-pods.ts'),
        JSON.stringify([this.#buildBackend(node)]),
      ]
      return new LoggedProcess({ name: `pods-${node.name}`, host: this.#getHost(node.name), command }, this.#directory)
    })

    await Promise.all(this.#pods.map(async (pod) => await pod.waitForLog('ready', READY_TIMEOUT_MS)))
  }

  async #startComponents(): Promise<void> {
    this.speakers = this.config.nodes.map(({ name }) => this.#startComponent('speaker', name, ['--node-name', name]))
    const controller = this.#startComponent('controller', this.config.host, ['--webhook-mode=disabled'])

    await Promise.all([
      controller.waitForLog('leading', READY_TIMEOUT_MS),
      ...this.speakers.map((candidate) => candidate.waitForLog('ready', READY_TIMEOUT_MS)),
    ])
  }

  async #startFleetController(wrapperCommand: readonly string[] = []): Promise<void> {
    if (!this.#fleetArgs) return

    // The controller already uses the default ports on this host.
    const disabledPorts = ['--port=0', '--health-probe-port=0']
    const args = [`--cluster=${this.name}`, ...disabledPorts, ...this.#fleetArgs]

    this.#fleetController = this.#startComponent('fleet-controller', this.config.host, args, wrapperCommand)
    await this.#fleetController.waitForLog('leading', READY_TIMEOUT_MS)
  }

  /** Starts a component on one of the cluster's hosts. */
  #startComponent(
    name: keyof typeof ACCOUNTS,
    host: string,
    args: readonly string[],
    wrapperCommand: readonly string[] = [],
  ): MetallbProcess {
    const runDirectory = this.#getRunDirectory(host, name)
    const commonArgs = ['--kubeconfig', this.server.createKubeconfig(ACCOUNTS[name]), '--run-dir', runDirectory]

    const child = new MetallbProcess([name, ...commonArgs, ...args], {
      wrapperCommand: [...enterNetns(host), ...wrapperCommand],
    })

    this.#processes.push(child)
    return child
  }

  #getRunDirectory(host: string, name: keyof typeof ACCOUNTS): string {
    return join(this.#directory, `run-${host}-${name}`)
  }

  #buildBackend({ name, podAddress }: FleetNodeConfig): BackendPod {
    return { pod: `demo-app-${name}`, node: name, ip: podAddress, port: POD_PORT }
  }

  #getHost(name: string): NetnsHost {
    const host = this.#hosts.find((candidate) => candidate.name === name)
    if (!host) throw new Error(`cluster ${this.name} has no host ${name}`)
    return host
  }
}

export type FleetClusterOptions = Readonly<{ hosts: readonly NetnsHost[]; directory: string }>

function enterNetns(host: string): string[] {
  return ['ip', 'netns', 'exec', host]
}
