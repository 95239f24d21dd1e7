// SPDX-License-Identifier: Apache-2.0
/**
 * Runs three control-plane nodes in network namespaces, each with kube-apiserver, kube-proxy and a FORWARD policy of
 * DROP, and a client host. By default, etcd runs on the switch, as in kubeadm's external etcd topology, so that its
 * leader elections are not part of the measurements. All addresses are dual-stack.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ApiClient } from '../../framework/apiserver/api-client.ts'
import { buildApiServerFlags, buildEtcdFlags, formatFlags, GOGC_ENV } from '../../framework/apiserver/api-server.ts'
import { ManagedChildProcess } from '../../framework/apiserver/child-process.ts'
import {
  type ApiServerUser,
  type CertificateFiles,
  createAdminUser,
  generateCertificates,
  renderTokenFile,
  writeKubeconfig,
} from '../../framework/apiserver/credentials.ts'
import { ensureKubernetesBinaries } from '../../framework/apiserver/kubernetes-binaries.ts'
import { buildKubeProxyCommand, type KubeProxyMode } from '../../framework/cluster/cluster-node.ts'
import { buildNetwork } from '../../framework/netns/bridge-network.ts'
import type { NetnsHost } from '../../framework/netns/netns-host.ts'
import { type FailureDescriber, pollUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'

export type Family = 'IPv4' | 'IPv6'
export type ApiServerSettings = Readonly<{
  shutdownDelaySeconds: number
  /** `health` uses the AuthenticationConfiguration of the documentation. */
  allowsAnonymous: boolean | 'health'
  /** Whether the server uses a member on its own node, of a second etcd cluster. */
  hasStackedEtcd: boolean
}>

export const API_PORT = 6443
export const VIP = { IPv4: '192.168.1.10', IPv6: 'fd00:1::10' } as const
export const ETCD = { address: '192.168.1.1', port: 2379 } as const
export const OUTSIDE_HOST = 'outside'
const DEFAULT_API_SETTINGS: ApiServerSettings = {
  shutdownDelaySeconds: 0,
  allowsAnonymous: true,
  hasStackedEtcd: false,
}

const ETCD_URL = `http://${ETCD.address}:${ETCD.port}`
const HOST_NUMBERS = { cp1: 11, cp2: 12, cp3: 13, [OUTSIDE_HOST]: 100 }
const TIMEOUT_MS = 90_000
/** Slower than `pollUntil`, because the polls compete with the measured requests for the CPU. */
const POLL_INTERVAL_MS = 100

type SharedFiles = Readonly<{
  directory: string
  components: string
  certificates: CertificateFiles
  tokenFile: string
  admin: ApiServerUser
}>

/** Polls until the condition holds. A condition that throws does not hold. */
export async function waitFor(condition: () => boolean | Promise<boolean>, describe: FailureDescriber): Promise<void> {
  const probe = async () => {
    try {
      return (await condition()) || undefined
    } catch {
      return undefined // The server is not listening yet.
    }
  }
  await pollUntil(probe, describe, { timeoutMs: TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS })
}

export class ControlPlaneNode {
  readonly host: NetnsHost
  readonly name: string
  readonly addresses: Readonly<Record<Family, string>>
  /** Connects to this node's API server directly. */
  readonly api: ApiClient
  readonly #files: SharedFiles
  readonly #processes = new Map<string, ManagedChildProcess>()
  #apiSettings = DEFAULT_API_SETTINGS
  #proxySettings = ''

  constructor(host: NetnsHost, files: SharedFiles) {
    this.host = host
    this.name = host.name
    this.addresses = { IPv4: host.config.address, IPv6: toIpv6(host.config.address) }
    this.#files = files
    const ca = readFileSync(files.certificates.caFile)
    this.api = new ApiClient({ url: `https://${host.config.address}:${API_PORT}`, ca, token: files.admin.token })
  }

  /** Returns the path of a file that belongs to this node and survives a power failure. */
  resolveFile(name: string): string {
    return join(this.#files.directory, `${this.name}-${name}`)
  }

  /** Starts a program on this node, unless it is running. */
  start(program: string, command: readonly string[]): void {
    if (this.isRunning(program)) return
    const inNamespace = ['nsenter', `--net=/run/netns/${this.name}`, ...command]
    const logFile = this.resolveFile(`${program}.log`)
    this.#processes.set(program, new ManagedChildProcess(`${program} of ${this.name}`, inNamespace, logFile))
  }

  isRunning(program: string): boolean {
    return this.#processes.get(program)?.hasExited === false
  }

  signal(program: string, signal: NodeJS.Signals): void {
    this.#processes.get(program)?.signal(signal)
  }

  /** Sends the signal to a program, if it is running, and waits for it to exit. */
  async stop(program: string, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    await this.#processes.get(program)?.terminate(signal)
  }

  describe(program: string): string {
    return this.#processes.get(program)?.formatLogTail() ?? `${program} was not started on ${this.name}`
  }

  /** Starts kube-apiserver, or restarts it if one of the given settings differs, and waits until it is ready. */
  async ensureApiServer(wanted: Partial<ApiServerSettings> = {}): Promise<void> {
    const differs = Object.entries(wanted).some(([key, value]) => Reflect.get(this.#apiSettings, key) !== value)
    if (differs) await this.stop('kube-apiserver', 'SIGKILL')
    if (wanted.hasStackedEtcd) this.#startEtcdMember()
    else await this.stop('etcd', 'SIGKILL')
    if (!this.isRunning('kube-apiserver')) this.#startApiServer({ ...DEFAULT_API_SETTINGS, ...wanted })
    await waitFor(
      async () => (await this.api.send('GET', '/readyz')).status === 200,
      () => `the API server is not ready. ${this.describe('kube-apiserver')}`,
    )
  }

  /** Starts kube-proxy, or restarts it if its mode or the API server's URL differs. */
  async ensureKubeProxy(mode: KubeProxyMode, url: string): Promise<void> {
    if (this.#proxySettings !== `${mode} ${url}`) await this.stop('kube-proxy', 'SIGKILL')
    this.#proxySettings = `${mode} ${url}`
    const { components, certificates, admin } = this.#files
    const kubeconfig = this.resolveFile('kubeconfig')
    writeKubeconfig(kubeconfig, { url, caFile: certificates.caFile, user: admin })
    const settings = { components, kubeconfig, node: this.name, mode, clusterCidr: '10.244.0.0/16' }
    this.start('kube-proxy', buildKubeProxyCommand(settings))
  }

  /** Plugs in or pulls the node's cable at the switch. */
  async setLink(state: 'up' | 'down'): Promise<void> {
    await run(['ip', 'link', 'set', this.name, state])
  }

  /** Simulates a power failure: the link goes down, and the processes and the kernel's state are lost. */
  async powerOff(): Promise<void> {
    await this.setLink('down')
    await Promise.all([...this.#processes.keys()].map((program) => this.stop(program, 'SIGKILL')))
    await this.host.run(['sh', '-ec', 'nft flush ruleset; conntrack --flush; ip neighbor flush all'])
  }

  /** Brings up the link and the firewall, without starting any program. */
  async powerOn(): Promise<void> {
    await this.host.run(['sh', '-ec', 'iptables -P FORWARD DROP; ip6tables -P FORWARD DROP'])
    await this.setLink('up')
  }

  #startEtcdMember(): void {
    const members = Object.entries(HOST_NUMBERS).filter(([name]) => name !== OUTSIDE_HOST)
    const flags = {
      ...buildEtcdFlags(this.#files.directory, this.#etcdMemberUrl),
      name: this.name,
      'data-dir': this.resolveFile('etcd'),
      'initial-cluster': members.map(([name, number]) => `${name}=http://192.168.1.${number}:${ETCD.port + 1}`).join(),
    }
    this.start('etcd', [join(this.#files.components, 'etcd'), ...formatFlags(flags)])
  }

  get #etcdMemberUrl(): string {
    return `http://${this.addresses.IPv4}:${ETCD.port}`
  }

  #writeAuthenticationConfig(): string {
    const page = readFileSync(join(import.meta.dirname, '../../../docs/guides/control-plane-vip.md'), 'utf8')
    const file = this.resolveFile('authentication.yaml')
    writeFileSync(file, /^apiVersion: apiserver[^`]+/m.exec(page)?.[0] ?? '')
    return file
  }

  #startApiServer(settings: ApiServerSettings): void {
    this.#apiSettings = settings
    const etcdUrl = settings.hasStackedEtcd ? this.#etcdMemberUrl : ETCD_URL
    const flags = {
      ...buildApiServerFlags({ ...this.#files, address: this.addresses.IPv4, port: API_PORT, etcdUrl }),
      'bind-address': '::',
      ...(settings.allowsAnonymous === 'health'
        ? { 'authentication-config': this.#writeAuthenticationConfig() }
        : { 'anonymous-auth': String(settings.allowsAnonymous) }),
      'shutdown-delay-duration': `${settings.shutdownDelaySeconds}s`,
      // Otherwise, open watches keep a server that no longer listens from exiting for 60 s.
      'shutdown-watch-termination-grace-period': '1s',
    }
    this.start('kube-apiserver', [
      'env',
      GOGC_ENV,
      join(this.#files.components, 'kube-apiserver'),
      ...formatFlags(flags),
    ])
  }
}

export class ControlPlaneCluster {
  readonly nodes: readonly ControlPlaneNode[]
  readonly caFile: string
  readonly token: string
  readonly serviceAccountKeyFile: string
  readonly #files: SharedFiles
  #etcd: ManagedChildProcess | undefined

  constructor(hosts: readonly NetnsHost[], files: SharedFiles) {
    this.nodes = hosts.map((host) => new ControlPlaneNode(host, files))
    this.caFile = files.certificates.caFile
    this.serviceAccountKeyFile = files.certificates.serviceAccountKeyFile
    this.token = files.admin.token
    this.#files = files
  }

  /** Returns the node `steps` positions after the given one, wrapping around. */
  getNodeAfter(node: ControlPlaneNode | undefined, steps = 1): ControlPlaneNode {
    const found = this.nodes[(this.nodes.findIndex((one) => one === node) + steps) % this.nodes.length]
    if (!found) throw new Error('the cluster has no nodes')
    return found
  }

  /** Starts etcd, or resumes it if it is suspended. */
  ensureEtcd(): void {
    if (this.#etcd?.hasExited === false) return this.#etcd.signal('SIGCONT')
    const { directory, components } = this.#files
    const command = [join(components, 'etcd'), ...formatFlags(buildEtcdFlags(directory, ETCD_URL))]
    this.#etcd = new ManagedChildProcess('etcd', command, join(directory, 'etcd.log'))
  }

  signalEtcd(signal: NodeJS.Signals): void {
    this.#etcd?.signal(signal)
  }
}

/** Builds the network in the current sandbox and creates the certificates. It starts no program. */
export async function createControlPlaneCluster(directory: string): Promise<ControlPlaneCluster> {
  const hosts = await buildNetwork(
    Object.entries(HOST_NUMBERS).map(([name, number]) => ({
      name,
      address: `192.168.1.${number}`,
      mac: `02:00:00:00:01:${number.toString(16).padStart(2, '0')}`,
      loopbackAddresses: [],
      routes: [],
      sysctls: { ip_forward: name === OUTSIDE_HOST ? 0 : 1 },
    })),
  )
  await run(['ip', 'address', 'add', `${ETCD.address}/24`, 'dev', 'switch'])
  for (const host of hosts) {
    await host.run(['ip', 'address', 'add', `${toIpv6(host.config.address)}/64`, 'dev', 'eth0', 'nodad'])
  }
  const nodes = hosts.filter(({ name }) => name !== OUTSIDE_HOST)
  const addresses = [...Object.values(VIP), ...nodes.map(({ config }) => config.address)]
  const [admin, tokenFile] = [createAdminUser(), join(directory, 'tokens.csv')]
  writeFileSync(tokenFile, renderTokenFile([admin]), { mode: 0o600 })
  const certificates = await generateCertificates(directory, addresses)
  const components = await ensureKubernetesBinaries('node')
  return new ControlPlaneCluster(nodes, { directory, components, certificates, tokenFile, admin })
}

function toIpv6(ipv4: string): string {
  return ipv4.replace('192.168.1.', 'fd00:1::')
}
