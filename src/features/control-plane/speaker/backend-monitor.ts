// SPDX-License-Identifier: Apache-2.0
/** Probes the API servers of all control-plane nodes, and selects the one to which this node sends new connections. */

import type { Clock, Timer } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import type { BackendState } from '../../../model/node/control-plane.ts'
import type { ApiServerProbe, ApiServerProbeOptions } from './api-server-probe.ts'
import {
  BackendHealth,
  isAnswering,
  PROBE_PATHS,
  PROBE_TICK_MS,
  type ProbeKind,
  rankBackends,
} from './backend-health.ts'

export type BackendMonitorOptions = Readonly<{
  /** The address of this node, in canonical text form like all others. */
  localAddress: string
  /** The port of the API servers. */
  port: number
  createProbe(options: ApiServerProbeOptions): Pick<ApiServerProbe, 'send' | 'close'>
  /** Called when `selected` changes, for the first time when the first probes have ended. */
  onSelected(address: string): void
  /** Called when `listStates` may have changed. */
  onStates(): void
  /** Resets the connections to a failed API server. If it returns false, it is called again shortly. */
  resetConnections(address: string): boolean
  clock: Clock
  log: Log
}>

type Backend = {
  readonly health: BackendHealth
  readonly probes: Record<ProbeKind, ReturnType<BackendMonitorOptions['createProbe']>>
  loggedState: BackendState
  wasReset: boolean
}

export class BackendMonitor {
  /** How often the selection has changed after the first one, and how often a backend's connections were reset. */
  readonly counters = { changes: 0, resets: 0 }
  readonly #options: BackendMonitorOptions
  readonly #backends = new Map<string, Backend>()
  #selected: string | null = null
  #timer: Timer
  #ticks = 0

  constructor(options: BackendMonitorOptions) {
    this.#options = options
    this.#timer = options.clock.after(PROBE_TICK_MS, () => this.#tick())
  }

  /** The address of the API server for new connections, or null until the first probes have ended. */
  get selected(): string | null {
    return this.#selected
  }

  /** Replaces the addresses of the other nodes' API servers. Connections to a removed one stay open. */
  setBackends(addresses: readonly string[]): void {
    const wanted = new Set([this.#options.localAddress, ...addresses])
    for (const [address, { probes }] of this.#backends) {
      if (wanted.has(address)) continue
      for (const probe of Object.values(probes)) probe.close()
      this.#backends.delete(address)
    }

    for (const address of wanted.difference(this.#backends)) this.#add(address)
    this.#select()
  }

  /**
   * Stops using an API server until it answers again. BFD detects the failure of its node sooner than the probes do.
   */
  markUnreachable(address: string): void {
    this.#backends.get(address)?.health.record('live', 'unreachable')
    this.#select()
  }

  listStates(): ReadonlyMap<string, BackendState> {
    return new Map(Array.from(this.#backends, ([address, { health }]) => [address, health.state]))
  }

  /** Returns the API servers to try for a new connection, best first. */
  listCandidates(): readonly string[] {
    const states = this.listStates()
    return this.#rank(states).filter((address, index) => index === 0 || isAnswering(states.get(address) ?? 'Unknown'))
  }

  close(): void {
    this.#timer.cancel()
    for (const { probes } of this.#backends.values()) {
      for (const probe of Object.values(probes)) probe.close()
    }
  }

  #add(host: string): void {
    const health = new BackendHealth()
    const create = (kind: ProbeKind) =>
      this.#options.createProbe({
        host,
        port: this.#options.port,
        path: PROBE_PATHS[kind],
        onOutcome: (outcome) => {
          health.record(kind, outcome)
          this.#select()
        },
      })

    const probes = { ready: create('ready'), live: create('live'), readyButForShutdown: create('readyButForShutdown') }
    this.#backends.set(host, { health, probes, loggedState: 'Unknown', wasReset: false })

    probes.ready.send()
    probes.live.send()
  }

  #tick(): void {
    this.#timer = this.#options.clock.after(PROBE_TICK_MS, () => this.#tick())

    this.#ticks++
    const isReadinessTurn = this.#ticks % 2 === 0
    for (const { health, probes } of this.#backends.values()) {
      health.tick()
      probes[isReadinessTurn ? 'ready' : 'live'].send()
      if (isReadinessTurn && health.needsShutdownProbe) probes.readyButForShutdown.send()
    }

    this.#select()
    for (const [address, backend] of this.#backends) this.#updateBackend(address, backend)
  }

  /**
   * Logs a change of the backend's state. If it has failed and the selected API server can replace it, its connections
   * are reset, once for each failure.
   */
  #updateBackend(address: string, backend: Backend): void {
    const { log, resetConnections } = this.#options
    const { state } = backend.health
    if (state !== backend.loggedState) {
      log.info(`the API server at ${address} is ${state}`, { event: 'backendStateChanged', peer: address })
    }
    backend.loggedState = state

    const selected = this.#selected === null ? undefined : this.#backends.get(this.#selected)
    const hasReplacement = selected !== undefined && address !== this.#selected
    const needsReset = hasReplacement && backend.health.shouldResetConnections(selected.health.state)
    if (!needsReset) {
      backend.wasReset = false
      return
    }
    if (backend.wasReset) return

    // If the reset is not possible yet, the next tick tries again.
    backend.wasReset = resetConnections(address)
    if (backend.wasReset) this.counters.resets++
  }

  #rank(states: ReadonlyMap<string, BackendState>): string[] {
    return rankBackends(states, { local: this.#options.localAddress, current: this.#selected ?? '' })
  }

  /**
   * Reports that the states may have changed, and then selects the best API server for new connections. `onSelected` is
   * called only if the selection changes.
   */
  #select(): void {
    const { localAddress, log, onSelected, onStates } = this.#options
    onStates()

    const states = this.listStates()
    const [best = localAddress] = this.#rank(states)
    if (best === this.#selected) return

    // The first selection waits until this node's API server is ready, or until all API servers have been probed.
    const isFirstSelection = this.#selected === null
    const isUndecided = states.get(localAddress) !== 'Ready' && states.values().some((state) => state === 'Unknown')
    if (isFirstSelection && isUndecided) return

    if (!isFirstSelection) this.counters.changes++
    this.#selected = best

    const whose = best === localAddress ? 'this node’s API server' : 'the API server'
    log.info(`new connections go to ${whose} at ${best}, which is ${states.get(best)}`, {
      event: 'backendSelected',
      peer: best,
    })
    onSelected(best)
  }
}
