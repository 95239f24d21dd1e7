// SPDX-License-Identifier: Apache-2.0
/** Runs the programs of one node without a kubelet: kube-proxy, the nftables agent, the speaker and the Pods. */
import { join } from 'node:path'
import { DRAIN_ANNOTATION, EXCLUDE_FROM_LB_LABEL } from '../../../src/model/node/node.ts'
import type { ApiServer } from '../apiserver/api-server.ts'
import { NAMESPACE } from '../apiserver/credentials.ts'
import { ensureKubernetesBinaries } from '../apiserver/kubernetes-binaries.ts'
import { createNode } from '../apiserver/object-builders.ts'
import { createScratchDirectory } from '../apiserver/scratch-directory.ts'
import { buildSpeakerPod, SPEAKER_LABEL_SELECTOR } from '../apiserver/speaker-memberlist-fixture.ts'
import { hasKubeProxyRules } from '../cluster/cluster-node.ts'
import { LoggedProcess } from '../netns/logged-process.ts'
import { runIp } from '../netns/network-namespace.ts'
import { waitUntil } from '../netns/poll.ts'
import { AGENT_BINARY, buildNetnsCommand } from '../nftables/conn-forwarding-fixture.ts'
import { formatAddresses, formatNodeAddresses, POD_CIDRS, POD_NUMBERS, runIn } from './network.ts'

export const POLLING = { timeoutMs: 180_000, intervalMs: 1000 }
/** The speakers run the bundle, which starts much faster than the sources. */
export const BUNDLE_DIRECTORY = createScratchDirectory('bundle')

type Program = 'pods' | 'kube-proxy' | 'agent' | 'speaker'

export class BalancingNode {
  readonly number: number
  readonly name: string
  /** The names of all Pods that the node can have. `2.5` is the fifth Pod of node 2. */
  readonly pods: readonly string[]
  isOn = false
  isDrained = false
  /** By default, the features that load balancing needs or is tested with. */
  featureFlags: readonly string[] = ['--connection-forwarding', '--return-path', '--ping', '--traffic-metrics']
  readonly #server: ApiServer
  readonly #kubeconfig: string
  readonly #logDirectory: string
  readonly #proxyMode: string
  readonly #processes = new Map<Program, LoggedProcess>()
  #runDirectory = ''
  #processCount = 0

  constructor(number: number, server: ApiServer, logDirectory: string, proxyMode: string) {
    this.number = number
    this.name = `node-${number}`
    this.pods = POD_NUMBERS.map((pod) => `${number}.${pod}`)
    this.#server = server
    this.#kubeconfig = server.createKubeconfig('speaker')
    this.#logDirectory = logDirectory
    this.#proxyMode = proxyMode
  }

  get hasAgent(): boolean {
    return this.#processes.has('agent')
  }

  get speakerLog(): string {
    return this.#processes.get('speaker')?.log ?? ''
  }

  /** Creates the Node and the Pod object of its speaker. */
  async register(): Promise<void> {
    const { client } = this.#server
    const ips = formatNodeAddresses(this.number)
    await createNode(client, this.name, { address: ips[0] })
    const addresses = ips.map((address) => ({ type: 'InternalIP', address }))
    await client.patchStatus({ apiVersion: 'v1', kind: 'Node', metadata: { name: this.name } }, { addresses })
    const pod = await client.create(buildSpeakerPod(this.name))
    await client.patchStatus(pod, { phase: 'Running', podIP: ips[0] })
  }

  /** Starts all programs, without the rules and conntrack entries of an earlier boot. */
  async boot({ hasAgent = true } = {}): Promise<void> {
    await this.bootWithoutSpeaker()
    await this.#startSpeakerPod(hasAgent)
  }

  async bootWithoutSpeaker(): Promise<void> {
    await runIn(this.name, 'nft flush ruleset', 'conntrack -F')
    this.setConnected(true)
    const pods = POD_NUMBERS.flatMap((pod) =>
      formatAddresses(this.number, pod).map((ip) => `${this.number}.${pod}=${ip}`),
    )
    this.#start(
      'pods',
      ['nice', process.execPath, join(import.meta.dirname, 'pods.ts'), ...pods],
      `pods-${this.number}`,
    )
    await this.startKubeProxy()
    await this.#waitForLog('pods', /ready/)
    this.isOn = true
  }

  async startKubeProxy(): Promise<void> {
    this.#start('kube-proxy', [
      join(await ensureKubernetesBinaries('node'), 'kube-proxy'),
      `--kubeconfig=${this.#server.kubeconfig}`,
      `--hostname-override=${this.name}`,
      `--proxy-mode=${this.#proxyMode}`,
      `--cluster-cidr=${POD_CIDRS}`,
      '--conntrack-max-per-core=0', // Only the host's network namespace can set this limit.
      '--v=2',
    ])
    await this.#waitForLog('kube-proxy', /SyncProxyRules complete.*IPv4/i)
    await this.#waitForLog('kube-proxy', /SyncProxyRules complete.*IPv6/i)
  }

  async killKubeProxy(): Promise<void> {
    await this.#stop(['kube-proxy'], 'SIGKILL')
  }

  /** Makes the switches forward or drop the node's frames. Its links keep their carrier. */
  setConnected(isConnected: boolean): void {
    for (const name of ['lan', 'dmz']) {
      const membership = isConnected ? ['master', name] : ['nomaster']
      runIp('link', 'set', `${name}-${this.name}`, ...membership)
    }
  }

  /** Silences the node at once. Its endpoints stay ready, as they do until Kubernetes notices. */
  async powerOff(): Promise<void> {
    this.setConnected(false)
    this.isOn = false
    await this.#stop(['speaker', 'agent', 'kube-proxy', 'pods'], 'SIGKILL')
  }

  /** Replaces the speaker and the agent, as a rollout of the DaemonSet does. */
  async replaceSpeakerPod({ hasAgent = true } = {}): Promise<void> {
    await this.stopSpeakerPod()
    await this.#startSpeakerPod(hasAgent)
  }

  async stopSpeakerPod(): Promise<void> {
    await this.#stop(['speaker', 'agent'], 'SIGTERM')
  }

  /** Kills the speaker and starts it again, with the files of its Pod. */
  async crashSpeaker(): Promise<void> {
    await this.#stop(['speaker'], 'SIGKILL')
    await this.#startSpeaker()
  }

  signalSpeaker(signal: NodeJS.Signals): void {
    this.#processes.get('speaker')?.signal(signal)
  }

  async killAgent(): Promise<void> {
    await this.#stop(['agent'], 'SIGKILL')
  }

  async setDrained(isDrained: boolean): Promise<void> {
    this.isDrained = isDrained
    const metadata = { name: this.name, annotations: { [DRAIN_ANNOTATION]: String(isDrained) } }
    await this.#server.client.apply({ apiVersion: 'v1', kind: 'Node', metadata })
  }

  /** Sets the exclude label, which counts as a drain, until the next `setDrained`. */
  async exclude(): Promise<void> {
    this.isDrained = true
    const metadata = { name: this.name, labels: { [EXCLUDE_FROM_LB_LABEL]: '' } }
    await this.#server.client.apply({ apiVersion: 'v1', kind: 'Node', metadata })
  }

  /** Waits until kube-proxy has rules for an address. */
  async waitForKubeProxy(ip: string): Promise<void> {
    const hasRules = () => hasKubeProxyRules(this.name, this.#proxyMode, ip)
    await waitUntil(hasRules, `the rules of kube-proxy for ${ip} on ${this.name}`, POLLING)
  }

  /** Reports whether the rules still drop unclaimed packets after a change. That would hide a failed search. */
  async isOnHold(): Promise<boolean> {
    if (!this.hasAgent) return false
    // With --connection-forwarding=auto, the node may have no such set.
    const listing = await runIn(this.name, 'for family in ip ip6; do nft list set $family metallb hold || true; done')
    return listing.includes('elements')
  }

  async #startSpeakerPod(hasAgent: boolean): Promise<void> {
    this.#runDirectory = createScratchDirectory(this.name)
    if (hasAgent) this.#start('agent', [AGENT_BINARY, `--socket=${this.#runDirectory}/agent`])
    await this.#startSpeaker()
  }

  async #startSpeaker(): Promise<void> {
    this.#start('speaker', [
      'env',
      `METALLB_NODE=${process.execPath}`,
      `METALLB_POD_NAME=${buildSpeakerPod(this.name).metadata.name}`,
      `METALLB_NAMESPACE=${NAMESPACE}`,
      join(BUNDLE_DIRECTORY, 'metallb'),
      'speaker',
      `--kubeconfig=${this.#kubeconfig}`,
      `--node-name=${this.name}`,
      `--run-dir=${this.#runDirectory}`,
      `--nftables-agent-socket=${this.#runDirectory}/agent`,
      `--ml-bindaddr=${formatNodeAddresses(this.number)[0]}`,
      `--ml-labels=${SPEAKER_LABEL_SELECTOR}`,
      '--connection-retry', // The chart's default.
      ...this.featureFlags,
    ])
    await this.#waitForLog('speaker', /"msg":"ready"/)
  }

  #start(program: Program, command: readonly string[], host = this.name): void {
    const name = `${this.name}-${program}-${this.#processCount++}`
    this.#processes.set(
      program,
      new LoggedProcess({ name, command: buildNetnsCommand(host, ...command) }, this.#logDirectory),
    )
  }

  async #waitForLog(program: Program, pattern: RegExp): Promise<void> {
    const child = this.#processes.get(program)
    const hasLogged = () => {
      if (child?.hasExited !== false) throw new Error(child?.describe())
      return pattern.test(child.log)
    }
    await waitUntil(hasLogged, `${pattern} in ${this.#logDirectory}/${child?.name}.log`, POLLING)
  }

  async #stop(programs: readonly Program[], signal: NodeJS.Signals): Promise<void> {
    const children = programs.flatMap((program) => this.#processes.get(program) ?? [])
    for (const program of programs) this.#processes.delete(program)
    for (const child of children) child.signal(signal)
    await Promise.all(children.map((child) => child.waitForExit()))
  }
}
