// SPDX-License-Identifier: Apache-2.0
/**
 * Runs a Kubernetes node (containerd, kubelet and kube-proxy) in the network namespace of a test host. It uses nsenter,
 * because `ip netns exec` remounts /sys and hides the cgroups.
 */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Child } from '../cluster/child.ts'
import { run } from '../command.ts'
import type { Host } from '../host.ts'
import { readText } from '../read-text.ts'
import { notObserved, until } from '../wait.ts'
import { processesOf } from './machine.ts'
import { containerdConfig, kubeletConfig, type NodePlan, networkConfig } from './node-config.ts'

/** Directory of the Kubernetes binaries, and the kubeconfig paths for kubelet and kube-proxy. */
export type NodeTools = Readonly<{ components: string; kubeletConfig: string; proxyConfig: string }>

export type ProxyMode = 'nftables' | 'iptables'

const START_MS = 30_000
const KILLED_MS = 10_000
/** Conntrack settings that kube-proxy must leave unchanged, because they would affect the whole machine. */
const LEAVE_CONNTRACK = ['max-per-core', 'min', 'tcp-timeout-established', 'tcp-timeout-close-wait']

export class ClusterNode {
  readonly host: Host
  readonly plan: NodePlan
  readonly #tools: NodeTools
  #running: Child[] = []
  #proxy: Child | undefined
  #proxyMode: ProxyMode = 'nftables'

  constructor(host: Host, plan: NodePlan, tools: NodeTools) {
    this.host = host
    this.plan = plan
    this.#tools = tools
    mkdirSync(join(plan.directory, 'cni'), { recursive: true })
  }

  get name(): string {
    return this.plan.name
  }

  /** Starts containerd and loads the given image archives. */
  async startContainers(archives: readonly string[]): Promise<void> {
    writeFileSync(this.#file('containerd.toml'), containerdConfig(this.plan))
    writeFileSync(this.#file('cni/10-pods.conflist'), networkConfig(this.plan))
    const containerd = this.#start('containerd', ['containerd', '--config', this.#file('containerd.toml')])
    const answers = () =>
      this.ctr('version').then(
        () => true,
        () => undefined,
      )
    await until(answers, () => `containerd does not answer. ${containerd.lastWords()}`, START_MS)
    for (const archive of archives) await this.load(archive)
  }

  /** Imports an image archive into containerd. */
  async load(archive: string): Promise<void> {
    await this.ctr('images', 'import', '--snapshotter', this.plan.snapshotter, archive)
  }

  /** Runs `ctr` against this node's containerd, in the `k8s.io` namespace. */
  async ctr(...args: readonly string[]): Promise<string> {
    return await run(['ctr', '--address', this.#file('containerd.sock'), '--namespace', 'k8s.io', ...args])
  }

  /** Starts kubelet and kube-proxy. The kubelet then registers the Node. */
  startKubelet(): void {
    const { name, host, plan } = this
    const { components, kubeletConfig: kubeletAccess } = this.#tools
    writeFileSync(this.#file('kubelet.json'), kubeletConfig(plan))
    this.#start('kubelet', [
      join(components, 'kubelet'),
      `--config=${this.#file('kubelet.json')}`,
      `--kubeconfig=${kubeletAccess}`,
      `--root-dir=${this.#file('kubelet')}`,
      `--cert-dir=${this.#file('kubelet-pki')}`,
      `--hostname-override=${name}`,
      `--node-ip=${host.plan.address}`,
    ])
    this.#startProxy()
  }

  /** Restarts kube-proxy in another mode. It removes the rules of the previous mode. */
  async switchProxy(mode: ProxyMode): Promise<void> {
    this.#proxyMode = mode
    await this.#proxy?.end('SIGTERM')
    this.#startProxy()
  }

  #startProxy(): void {
    const { components, proxyConfig } = this.#tools
    this.#proxy = this.#start('kube-proxy', [
      join(components, 'kube-proxy'),
      `--kubeconfig=${proxyConfig}`,
      `--hostname-override=${this.name}`,
      `--proxy-mode=${this.#proxyMode}`,
      '--nodeport-addresses=primary',
      `--cluster-cidr=10.244.0.0/16`,
      ...LEAVE_CONNTRACK.map((setting) => `--conntrack-${setting}=0`),
    ])
  }

  /** Simulates a power failure: takes the link down and kills all processes, including those of Pods. */
  async powerOff(): Promise<void> {
    await run(['ip', 'link', 'set', this.name, 'down'])
    const ofPods = processesOf(this.plan.cgroup)
    if (ofPods.length === 0) throw notObserved(`no Pod runs in the control group of ${this.name}`)
    await Promise.all(this.#running.map((child) => child.end('SIGKILL')))
    for (const pid of ofPods) killQuietly(pid)
    await until(
      async () => processesOf(this.plan.cgroup).length === 0 || undefined,
      () => `processes of ${this.name} outlive its power: ${processesOf(this.plan.cgroup).join(', ')}`,
      KILLED_MS,
    )
  }

  /** Simulates a boot after `powerOff`. Images are kept, while nftables rules and conntrack entries are flushed. */
  async powerOn(): Promise<void> {
    this.#running = []
    await this.host.run(['nft', 'flush', 'ruleset'])
    await this.host.run(['conntrack', '--flush'])
    await run(['ip', 'link', 'set', this.name, 'up'])
    const log = this.#file('containerd.log')
    rmSync(log)
    await this.startContainers([])
    // containerd responds before it has recovered the old containers, and a kubelet that starts in that window exits.
    await until(
      () => readText(log)?.includes('Start streaming server') || undefined,
      () => this.describe(),
      START_MS,
    )
    this.startKubelet()
  }

  /** Returns the log tails of the node's processes, for error messages. */
  describe(): string {
    return this.#running.map((child) => child.lastWords()).join('\n')
  }

  #start(name: string, command: readonly string[]): Child {
    const inside = ['nsenter', `--net=/run/netns/${this.host.name}`, ...command]
    const child = new Child(`${name} of ${this.name}`, inside, this.#file(`${name}.log`))
    this.#running.push(child)
    return child
  }

  #file(name: string): string {
    return join(this.plan.directory, name)
  }
}

function killQuietly(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL')
  } catch {
    // The process has already exited.
  }
}
