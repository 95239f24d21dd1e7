// SPDX-License-Identifier: Apache-2.0
/** Sends the connections to the VIP that reach this node to the selected API server, through the nftables agent. */
import { runInBackground } from '../../../lib/background-task.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import type { ControlPlaneSettings } from '../../../model/node/control-plane.ts'
import { formatIp, type Ip } from '../../../net/ip.ts'
import { NftablesAgentClient, type NftablesAgentClientOptions } from '../../../nftables-agent/agent-client.ts'
import { ApiServerProbe } from './api-server-probe.ts'
import { BackendMonitor, type BackendMonitorOptions } from './backend-monitor.ts'
import { listControlPlaneEntries } from './nftables-entries.ts'
import type { TcpProxy } from './tcp-proxy.ts'

/** The part of the nftables agent's client that the forwarder uses. */
export type ForwarderAgent = Pick<
  NftablesAgentClient,
  'state' | 'start' | 'setEntries' | 'waitUntilWritten' | 'countOpenConnections' | 'resetStaleConnections' | 'close'
>

/** The system dependencies of the forwarder. */
export type ForwarderDeps = Readonly<{
  createAgent(options: NftablesAgentClientOptions): ForwarderAgent
  createApiServerProbe: BackendMonitorOptions['createProbe']
}>

export type ForwarderOptions = Readonly<{
  settings: ControlPlaneSettings
  localIp: Ip
  /** The port of the first proxy. */
  proxyPort: number
  /** One listening proxy for each port of the VIP. */
  proxies: readonly TcpProxy[]
  socketPath: string
  /** Called when `isForwarding` or `agentError` may have changed. */
  onChange(): void
  /** Called when the states of the backends may have changed. */
  onStates(): void
  clock: Clock
  log: Log
  deps: ForwarderDeps | undefined
}>

const SYSTEM_DEPS: ForwarderDeps = {
  createAgent: (options) => new NftablesAgentClient(options),
  createApiServerProbe: (options) => new ApiServerProbe(options),
}

const HEARTBEAT_INTERVAL_MS = 1000
/** Heartbeats are counted instead of timed, so that a pause of this process is not mistaken for a hung agent. */
const MAX_MISSED_HEARTBEATS = 3

export class Forwarder {
  readonly backends: BackendMonitor
  readonly #options: ForwarderOptions
  readonly #agent: ForwarderAgent
  #isEnabled = false
  #hasWrittenEntries = false
  #heartbeatTimer: Timer
  #missedHeartbeats = 0

  /**
   * Starts probing the API servers. The nftables table stays empty until `enable` is called, but even the empty table
   * shows whether the agent works.
   */
  constructor(options: ForwarderOptions) {
    const { settings, localIp, socketPath, onChange, onStates, clock, log, deps = SYSTEM_DEPS } = options
    this.#options = options

    this.#agent = deps.createAgent({ socketPath, tables: ['controlPlane'], clock, onChange })
    this.#agent.start()
    this.#heartbeatTimer = clock.after(HEARTBEAT_INTERVAL_MS, () => this.#tickHeartbeat())

    this.backends = new BackendMonitor({
      localAddress: formatIp(localIp),
      port: settings.ports[0].targetPort,
      createProbe: deps.createApiServerProbe,
      onSelected: () => this.#writeEntries(),
      onStates,
      resetConnections: (address) => this.#resetConnections(address),
      clock,
      log,
    })
  }

  /** Starts to translate the VIP. Call it only when no other host is known to use the address. */
  enable(): void {
    this.#isEnabled = true
    this.#writeEntries()
  }

  /** Whether the kernel has the rules and the agent keeps them up to date. */
  get isForwarding(): boolean {
    return this.#hasWrittenEntries && this.#agent.state.code === 'writing' && !this.#isAgentHung
  }

  /** Returns the backends for the proxies. There are none before `enable`, because no rule protects their ports yet. */
  listCandidates(): readonly string[] {
    return this.#isEnabled ? this.backends.listCandidates() : []
  }

  get agentError(): string | null {
    if (this.#isAgentHung) {
      return 'The nftables agent has not answered for several seconds. Restart the container "nftables-agent".'
    }
    return 'reason' in this.#agent.state ? this.#agent.state.reason : null
  }

  get proxyConnectionCount(): number {
    return this.#options.proxies.reduce((sum, { connectionCount }) => sum + connectionCount, 0)
  }

  /**
   * The agent deletes its table when the connection to the agent closes. The proxies are closed first, because their
   * TCP resets need the NAT rules of that table.
   */
  close(): void {
    this.#heartbeatTimer.cancel()
    this.backends.close()
    for (const proxy of this.#options.proxies) proxy.close()
    setImmediate(() => this.#agent.close())
  }

  get #isAgentHung(): boolean {
    return this.#missedHeartbeats > MAX_MISSED_HEARTBEATS
  }

  /** A hung agent keeps its socket open, but neither changes the backend nor renews the rules before they expire. */
  #tickHeartbeat(): void {
    const { clock, onChange } = this.#options
    this.#heartbeatTimer = clock.after(HEARTBEAT_INTERVAL_MS, () => this.#tickHeartbeat())

    this.#missedHeartbeats++
    if (this.#missedHeartbeats === 1) runInBackground('checking the nftables agent', this.#sendHeartbeat())
    const hasJustHung = this.#missedHeartbeats === MAX_MISSED_HEARTBEATS + 1
    if (hasJustHung) onChange()
  }

  /**
   * The agent answers this request without any work, because it has no Service addresses whose connections it counts.
   */
  async #sendHeartbeat(): Promise<void> {
    await this.#agent.countOpenConnections()
    const wasHung = this.#isAgentHung
    this.#missedHeartbeats = 0
    if (wasHung) this.#options.onChange()
  }

  /**
   * Writes the rules that translate each port of the VIP to a port of this node. If this node's own API server is
   * selected, the target is the port of that server. Otherwise the target is the port of the proxy, which relays to the
   * selected server.
   */
  #writeEntries(): void {
    const { settings, localIp, proxyPort: firstProxyPort } = this.#options
    const { selected } = this.backends
    if (!this.#isEnabled || selected === null) return

    const isLocalServerSelected = selected === formatIp(localIp)
    const ports = settings.ports.map(({ port, targetPort }, index) => {
      const proxyPort = firstProxyPort + index
      return { port, proxyPort, targetPort: isLocalServerSelected ? targetPort : proxyPort }
    })

    this.#agent.setEntries('controlPlane', 'vip', listControlPlaneEntries(settings.address, localIp, ports))
    if (!this.#hasWrittenEntries) runInBackground('writing the rules of the VIP', this.#awaitFirstWrite())
  }

  async #awaitFirstWrite(): Promise<void> {
    await this.#agent.waitUntilWritten()
    // Connections that this node opened before the rules existed bypass the rules. They are reset, because they would
    // hang when the VIP moves to this node or is removed from the interface that has it.
    this.#agent.resetStaleConnections()
    this.#hasWrittenEntries = true
    this.#options.onChange()
  }

  /** Resets the connections to the API server at `address`. Returns false if that is not possible yet. */
  #resetConnections(address: string): boolean {
    const { proxies, localIp, log } = this.#options
    if (!this.#isEnabled) return false
    // Connections to this node's own API server bypass the proxies, so the agent has to reset them.
    if (address === formatIp(localIp)) {
      const isReset = this.#agent.resetStaleConnections()
      if (!isReset) return false
    }

    for (const proxy of proxies) proxy.resetConnections(address)
    log.info(`reset any connections to the failed API server at ${address}`, { event: 'backendReset', peer: address })
    return true
  }
}
