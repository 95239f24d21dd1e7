// SPDX-License-Identifier: Apache-2.0
/**
 * One member cluster of the multi-cluster test environment: an API server, the controllers, and an application on two
 * nodes. Each host is a network namespace, and nftables rules emulate kube-proxy.
 */
import { mkdirSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import type { BalancerServer } from '../balancer.ts'
import { type ApiServer, startApiServer } from '../cluster/api-server.ts'
import { apply, installation } from '../cluster/apply.ts'
import { NAMESPACE, serviceAccount } from '../cluster/credentials.ts'
import { createNode } from '../cluster/objects.ts'
import { ClusterProgram, LAUNCHER } from '../cluster/program.ts'
import { run, SEARCH_PATH } from '../command.ts'
import { forwardingRules } from '../forwarding.ts'
import type { Host } from '../host.ts'
import type { Backend } from '../manifests.ts'
import { Program } from '../program.ts'
import { FrontServers } from './front-servers.ts'
import { type ClusterPlan, NODE_PORT, type NodePlan, POD_PORT, SITE_NODE_PORT } from './plans.ts'

const READY_MS = 60_000
const DEPLOY = join(import.meta.dirname, '../../deploy/manifests')
const PLUGIN = join(import.meta.dirname, '../../bin/kubectl-metallb')
/**
 * Lowers the priority of the control plane, so that its startup does not starve routers and nodes, which would be
 * separate machines in production.
 */
const PATIENTLY = ['nice', '-n', '10']
/** Service account of each component. */
const ACCOUNTS = { controller: 'controller', speaker: 'speaker', 'fleet-controller': 'fleet' } as const
/** Service account with which other clusters read this one. */
const READER = 'metallb-fleet-reader'
/** Name of both the service account and the namespace in deploy/manifests/leases.yaml. */
const LEASES = 'metallb-leases'
/** Webhooks are not installed, so that objects can be applied without waiting for a controller. */
const WEBHOOKS = 'ValidatingWebhookConfiguration'

export class FleetCluster {
  readonly plan: ClusterPlan
  readonly server: ApiServer
  readonly #hosts: readonly Host[]
  readonly #directory: string
  readonly #programs: ClusterProgram[] = []
  #pods: readonly Program[] = []
  /** Arguments of the fleet controller, or null if it is not installed. */
  #fleetArgs: readonly string[] | null = null
  #fleetController: ClusterProgram | undefined
  #front: FrontServers | undefined

  constructor(plan: ClusterPlan, server: ApiServer, { hosts, directory }: FleetPlace) {
    this.plan = plan
    this.server = server
    this.#hosts = hosts
    this.#directory = directory
  }

  /** Starts all components except the fleet controller on the given hosts, and waits until they are ready. */
  static async start(plan: ClusterPlan, place: FleetPlace): Promise<FleetCluster> {
    const directory = join(place.directory, `cluster-${plan.name}`)
    mkdirSync(directory)
    const within = [...PATIENTLY, ...inside(plan.host)]
    const users = [...Object.values(ACCOUNTS), READER].map((name) => serviceAccount(name))
    users.push(serviceAccount(LEASES, LEASES))
    const server = await startApiServer({ directory, address: plan.address, users, audit: false, within })
    await apply(
      server.client,
      installation().filter(({ kind }) => kind !== WEBHOOKS),
    )
    for (const { name, address } of plan.nodes) await createNode(server.client, name, { address })
    const cluster = new FleetCluster(plan, server, { ...place, directory })
    await cluster.#startPods()
    await cluster.#startPrograms()
    return cluster
  }

  get name(): string {
    return this.plan.name
  }

  get machines(): readonly string[] {
    return [this.plan.host, ...this.plan.nodes.map(({ name }) => name)]
  }

  /** Directory that contains the fleet controller's admin socket. */
  get runDirectory(): string {
    return join(this.#directory, `run-${this.plan.host}-fleet-controller`)
  }

  /**
   * Runs kubectl, or the plugin if the first argument is `metallb`, as the administrator. Throws a `CommandError` with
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
    await apply(this.server.client, join(DEPLOY, 'fleet/fleet.yaml'))
    await this.kubectl(['-n', NAMESPACE, 'set', 'env', 'deployment/fleet', `METALLB_CLUSTER=${this.name}`])
    await this.fillToken(READER, NAMESPACE)
    if (publishes) this.#front = new FrontServers(this.plan, this.#hostOf(this.plan.host), this.#directory)
    this.#fleetArgs = [...args, ...(this.#front?.flags ?? [])]
    const told = [{ op: 'add', path: '/spec/template/spec/containers/0/args', value: this.#fleetArgs }]
    await this.kubectl(['-n', NAMESPACE, 'patch', 'deployment/fleet', '--type=json', '-p', JSON.stringify(told)])
    await this.#front?.install(this.server.client)
    await this.#startFleetController()
    return await this.kubectl(['metallb', 'fleet', 'secret', this.name])
  }

  /**
   * Writes a service account's token into the Secret of the same name. This replaces Kubernetes' token controller,
   * which does not run here.
   */
  async fillToken(account: string, namespace: string): Promise<void> {
    const token = Buffer.from(this.server.tokenFor(account, namespace)).toString('base64')
    await this.kubectl(['-n', namespace, 'patch', 'secret', account, '-p', JSON.stringify({ data: { token } })])
  }

  /** Sets the switch ports of all the cluster's hosts down or up. The processes keep running. */
  async links(state: 'up' | 'down'): Promise<void> {
    await run(['ip', '-batch', '-'], this.machines.map((name) => `link set ${name} ${state}`).join('\n'))
  }

  /** Simulates a power failure: disconnects all hosts and kills all processes without a graceful shutdown. */
  async lose(): Promise<void> {
    await this.links('down')
    const programs = this.#programs.splice(0)
    await Promise.all([this.server.stop(), ...programs.map(async (program) => await program.kill())])
    for (const pod of this.#pods) pod.signal('SIGKILL')
    this.#front?.kill()
  }

  /** Reconnects the hosts and restarts all processes with their persisted state. */
  async comeBack(): Promise<void> {
    await this.links('up')
    await Promise.all([this.server.start(), this.#startPods(), this.#front?.start()])
    await Promise.all([this.#startPrograms(), this.#startFleetController()])
  }

  /** Restarts the fleet controller, optionally under a wrapper command, for example one that skews its clock. */
  async restartFleetController(by: readonly string[] = []): Promise<void> {
    await this.#fleetController?.stop()
    await this.#startFleetController(by)
  }

  /**
   * Kills the fleet controller with SIGKILL, as the OOM killer would. Use `restartFleetController` to start a new one.
   */
  async killFleetController(): Promise<void> {
    await this.#fleetController?.kill()
  }

  /** Returns the output of `metallb fleet status` as run in the fleet controller's Pod. */
  async fleetStatus(): Promise<string> {
    const command = [LAUNCHER, 'fleet', 'status', '--run-dir', this.#runDirectory(this.plan.host, 'fleet-controller')]
    // Exit code 1 means that something is unhealthy.
    return await run(['sh', '-c', '"$@" || [ $? = 1 ]', 'sh', ...command])
  }

  /**
   * Returns the HAProxy backend servers that are not in maintenance, or an empty list if the cluster has no HAProxy.
   */
  async readBalancerServers(): Promise<readonly BalancerServer[]> {
    return (await this.#front?.readBalancerServers()) ?? []
  }

  /** Toggles whether the application responds to every request with HTTP 500. */
  toggleFailure(): void {
    for (const pod of this.#pods) pod.signal('SIGUSR2')
  }

  /** Installs rules on each node that forward the given addresses and the node ports to the application. */
  async forward(...addresses: readonly string[]): Promise<void> {
    const balancer = this.#front ? [this.#front.balancer] : []
    await Promise.all(
      this.plan.nodes.map(async (node) => {
        const backends = [this.#podOf(node)]
        const frontends = [
          ...addresses.map((ip) => ({ ip, protocol: 'TCP', port: 80, backends })),
          ...balancer,
          ...[NODE_PORT, SITE_NODE_PORT].map((port) => ({ ip: node.address, protocol: 'TCP', port, backends })),
        ]
        await this.#hostOf(node.name).run(['nft', '-f', '-'], forwardingRules(frontends))
      }),
    )
  }

  async #startPods(): Promise<void> {
    this.#pods = this.plan.nodes.map((node) => {
      const command = [
        process.execPath,
        join(import.meta.dirname, '../backends.ts'),
        JSON.stringify([this.#podOf(node)]),
      ]
      return new Program({ name: `pods-${node.name}`, host: this.#hostOf(node.name), command }, this.#directory)
    })
    await Promise.all(this.#pods.map(async (pod) => await pod.said('ready', READY_MS)))
  }

  async #startPrograms(): Promise<void> {
    const speakers = this.plan.nodes.map(({ name }) => this.#run('speaker', name, ['--node-name', name]))
    const controller = this.#run('controller', this.plan.host, ['--webhook-mode=disabled'])
    await Promise.all([controller.said('leading', READY_MS), ...speakers.map((one) => one.said('ready', READY_MS))])
  }

  async #startFleetController(by: readonly string[] = []): Promise<void> {
    if (!this.#fleetArgs) return
    const silent = ['--port=0', '--health-probe-port=0'] // The controller already uses the default ports on this host.
    const args = [`--cluster=${this.name}`, `--pod-ip=${this.plan.address}`, ...silent, ...this.#fleetArgs]
    this.#fleetController = this.#run('fleet-controller', this.plan.host, args, by)
    await this.#fleetController.said('leading', READY_MS)
  }

  /** Starts a component on one of the cluster's hosts. */
  #run(name: keyof typeof ACCOUNTS, host: string, args: readonly string[], by: readonly string[] = []): ClusterProgram {
    const runDirectory = this.#runDirectory(host, name)
    const own = ['--kubeconfig', this.server.kubeconfigFor(ACCOUNTS[name]), '--run-dir', runDirectory]
    const within = [...(name === 'controller' ? PATIENTLY : []), ...inside(host), ...by]
    const program = new ClusterProgram([name, ...own, ...args], { within })
    this.#programs.push(program)
    return program
  }

  #runDirectory(host: string, name: keyof typeof ACCOUNTS): string {
    return join(this.#directory, `run-${host}-${name}`)
  }

  #podOf({ name, podAddress }: NodePlan): Backend {
    return { pod: `demo-app-${name}`, node: name, ip: podAddress, port: POD_PORT }
  }

  #hostOf(name: string): Host {
    const host = this.#hosts.find((one) => one.name === name)
    if (!host) throw new Error(`cluster ${this.name} has no machine ${name}`)
    return host
  }
}

export type FleetPlace = Readonly<{ hosts: readonly Host[]; directory: string }>

function inside(host: string): string[] {
  return ['ip', 'netns', 'exec', host]
}
