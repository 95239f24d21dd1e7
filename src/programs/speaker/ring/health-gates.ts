// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the per-Service health checks on this node. It selects the ports to probe, publishes the results to the
 * memberlist, and warns about a port that has never passed on any node. The memberlist metadata holds a limited number
 * of checks, shared fairly between namespaces, and only those are probed. The prober is loaded lazily with the first
 * Service that needs it.
 */
import type { Finding } from '../../../advice/finding.ts'
import type { Gates, GatesOptions } from '../../../health/gates.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import type { EventWrite } from '../../../lib/object.ts'
import { supervise } from '../../../lib/supervise.ts'
import { type GateKey, gateKey, gateOfKey } from '../../../plan/gate.ts'
import type { Planned } from '../planned.ts'
import { GateShares } from './gate-shares.ts'
import { type GateState, type GateStates, gatesThatFit } from './gate-states.ts'
import type { GateTally } from './gate-tally.ts'
import { GATE_BYTES } from './ring-metadata.ts'

export type HealthGatesOptions = Readonly<{
  clock: Clock
  log: Log
  /**
   * Value of --health-check-annotation, which lets Services name any port. If false, only kube-proxy's health check
   * port is probed, when a Service names it.
   */
  probesAnyPort: boolean
  /** Returns the address of the local Node, or null while it is unknown. */
  address(): string | null
  /** Publishes this node's health check results to the other members. */
  onStates(states: GateStates): void
  event(event: EventWrite): void
  /** Receives the `healthCheckNeverPassed` finding when it changes, and an empty list when it is resolved. */
  found?(findings: readonly Finding[]): void
  /** Creates the probe function. Defaults to an HTTP probe. */
  openProbe?(at: Pick<HealthGatesOptions, 'address'>): GatesOptions['probe']
}>

type Wish = Readonly<{ gate: GateKey; announces: boolean; uid: string }>

/** Minimum interval between publications of results, so that flapping ports do not flood the memberlist. */
const TOGETHER_MS = 100

/** Maximum number of Services named in the condition. The others are named once these are fixed. */
const MOST_NAMED = 3

/** The aggregated health check results of all members. */
type Heard = Pick<GateTally, 'isPassed' | 'takeChanged'>

/** Probes the health check ports that Services request on this node, and publishes the results to peer speakers. */
export class HealthGates {
  readonly #options: HealthGatesOptions
  /** The requested health check, by Service key. */
  readonly #wishes = new Map<string, Wish>()
  /**
   * Health checks that this node is not allowed to probe, by Service key. Other nodes may probe them during a rollout
   * of the flag, and their results affect plans.
   */
  readonly #unprobed = new Map<string, GateKey>()
  readonly #shares = new GateShares()
  /** The health checks that are probed and published to the memberlist. */
  #chosen: readonly GateKey[] = []
  /**
   * Health checks that peers passed before this node started announcing. They are published as failing until the first
   * local result is available.
   */
  readonly #awaited = new Set<GateKey>()
  /** Health checks that have passed on some node since this speaker learned of them. */
  readonly #everPassed = new Set<GateKey>()
  /** Services for which the warning Event has been recorded. */
  readonly #warned = new Set<string>()
  /** The warned Services that this node announces and whose health check has still not passed. */
  readonly #ignored = new Set<string>()
  /** Services whose health check results have changed since they were planned. */
  readonly #rechecked = new Set<string>()
  #tally: Heard | null = null
  #gates: Gates | null = null
  #loading = false
  #stale = false
  #closed = false
  #announces = false
  #isFull = false
  /** Runs for `PUBLISH_INTERVAL_MS` after each publication. */
  #pause: Timer | null = null
  #untold = false

  constructor(options: HealthGatesOptions) {
    this.#options = options
  }

  /** Marks this node as announcing. Any health check that is requested later is new to all members. */
  announces(): void {
    this.#announces = true
  }

  /** Updates the requested health checks from a Service's plan. */
  planned({ key, uid, gate: asked, l2 }: Planned): void {
    const gate = asked && (this.#options.probesAnyPort || asked.path === '/healthz') ? gateKey(asked) : null
    if (asked && !gate) this.#unprobed.set(key, gateKey(asked))
    else this.#unprobed.delete(key)
    const before = this.#wishes.get(key)
    if (!gate && !before) return
    if (gate) this.#wishes.set(key, { gate, announces: l2?.announce ?? false, uid })
    else this.#wishes.delete(key)
    if (gate !== before?.gate) {
      if (before) this.#forget(before.gate, key)
      if (gate) this.#want(gate, key)
      this.#warned.delete(key)
      this.#probeSoon()
    }
    this.#warn(key)
  }

  /** Applies the aggregated health check results of all members, and records the Services that they affect. */
  heard(tally: Heard): void {
    this.#tally = tally
    for (const gate of this.#chosen) if (tally.isPassed(gate)) this.#everPassed.add(gate)
    for (const service of this.#ignored) this.#warn(service)
    const changed = new Set(tally.takeChanged())
    if (changed.size === 0) return
    for (const gate of changed) for (const service of this.#shares.servicesOf(gate)) this.#rechecked.add(service)
    for (const [service, gate] of this.#unprobed) if (changed.has(gate)) this.#rechecked.add(service)
  }

  /** Returns and clears the Services whose health check results have changed since the last call. */
  takeRechecked(): readonly string[] {
    const services = [...this.#rechecked]
    this.#rechecked.clear()
    return services
  }

  close(): void {
    this.#closed = true
    this.#pause?.cancel()
    this.#gates?.close()
  }

  #want(gate: GateKey, service: string): void {
    const isPassed = this.#tally?.isPassed(gate) ?? false
    if (isPassed) this.#everPassed.add(gate)
    if (isPassed && !this.#announces) this.#awaited.add(gate)
    this.#shares.add(gate, service)
  }

  #forget(gate: GateKey, service: string): void {
    this.#shares.remove(gate, service)
    if (this.#shares.has(gate)) return
    this.#everPassed.delete(gate)
    this.#awaited.delete(gate)
  }

  /**
   * Schedules one update of the probed checks for all Services that are planned in the current event loop iteration.
   */
  #probeSoon(): void {
    if (this.#stale) return
    this.#stale = true
    queueMicrotask(() => {
      this.#stale = false
      if (!this.#closed) this.#probe()
    })
  }

  #probe(): void {
    this.#chosen = gatesThatFit(this.#shares.inTurns(), GATE_BYTES)
    this.#sayFull()
    // Peers must learn which checks this node is waiting for before they include it in elections.
    if (this.#announces) this.#tellSoon()
    else this.#tell()
    if (this.#gates) this.#setGates(this.#gates)
    else if (!this.#loading) supervise('loading the prober', this.#load())
  }

  #setGates(gates: Gates): void {
    gates.set(this.#chosen.map((gate) => ({ ...gateOfKey(gate), askers: this.#shares.namespacesOf(gate) })))
  }

  /** Logs a warning once when some health checks do not fit into the metadata. */
  #sayFull(): void {
    const probed = this.#chosen.length
    const ignored = this.#shares.size - probed
    if (ignored > 0 && !this.#isFull) {
      const msg =
        'Services ask for more health checks than speakers can tell each other of; each namespace has its share'
      this.#options.log.warn(msg, { details: { probed, ignored } })
    }
    this.#isFull = ignored > 0
  }

  async #load(): Promise<void> {
    this.#loading = true
    const [{ Gates }, { openHttpProbe }] = await Promise.all([
      import('../../../health/gates.ts'),
      import('../../../health/probe.ts'),
    ])
    if (this.#closed) return
    const { clock, log, address, openProbe = openHttpProbe } = this.#options
    this.#gates = new Gates({
      probe: openProbe({ address }),
      clock,
      onChange: (gate, state, why) => {
        const { port, path } = gate
        const about = { event: 'healthCheck', details: { port, path } }
        if (state === 'failing') log.warn(`the health check on port ${port} fails here: ${why}`, about)
        else log.info(`the health check on port ${port} is ${state}`, about)
        this.#tellSoon()
        const key = gateKey({ port, path: path === '/healthz' ? path : '/' })
        for (const service of this.#shares.servicesOf(key)) this.#warn(service)
      },
    })
    this.#setGates(this.#gates)
  }

  #tellSoon(): void {
    this.#untold = true
    if (this.#pause) return
    this.#tell()
    this.#pause = this.#options.clock.after(TOGETHER_MS, () => {
      this.#pause = null
      if (this.#untold) this.#tellSoon()
    })
  }

  #tell(): void {
    this.#untold = false
    const states = new Map<GateKey, GateState>()
    for (const gate of this.#chosen) {
      const state = this.#gates?.stateOf(gateOfKey(gate)) ?? 'unknown'
      if (state === 'passing') this.#everPassed.add(gate)
      if (state !== 'unknown') this.#awaited.delete(gate)
      states.set(gate, state !== 'unknown' ? state : this.#awaited.has(gate) ? 'failing' : 'pending')
    }
    this.#options.onStates(states)
  }

  #noteIgnored(service: string, isIgnored: boolean): void {
    if (isIgnored === this.#ignored.has(service)) return
    if (isIgnored) this.#ignored.add(service)
    else this.#ignored.delete(service)
    const services = this.#ignored.values().take(MOST_NAMED).toArray()
    const message =
      `the health check of ${services.join(', ')} has passed on no node, so it ` +
      'is ignored; let the port of the annotation healthCheckNodePort answer 200, or remove the annotation'
    const concerns = services.map((key) => `Service ${key}`)
    const finding = { code: 'healthCheckNeverPassed', severity: 'warning', message, fix: '', concerns } as const
    this.#options.found?.(this.#ignored.size > 0 ? [finding] : [])
  }

  /**
   * Records a warning Event, once per Service, if this node announces the Service although its health check has never
   * passed on any node.
   */
  #warn(service: string): void {
    const wish = this.#wishes.get(service)
    const isIgnored =
      wish?.announces === true &&
      !this.#everPassed.has(wish.gate) &&
      this.#gates?.stateOf(gateOfKey(wish.gate)) === 'failing'
    this.#noteIgnored(service, isIgnored)
    if (!isIgnored || this.#warned.has(service)) return
    const { port, path } = gateOfKey(wish.gate)
    this.#warned.add(service)
    const [namespace = '', name = ''] = service.split('/')
    const message =
      `port ${port} (annotation healthCheckNodePort) has answered 200 on no node, so it is ignored; ` +
      `let something answer GET http://<node>:${port}${path}, or remove the annotation`
    const about = { type: 'Warning', reason: 'healthCheckNeverPassed', message } as const
    const uid = wish.uid === '' ? {} : { uid: wish.uid }
    this.#options.event({ object: { kind: 'Service', namespace, name }, ...about, ...uid })
  }
}
