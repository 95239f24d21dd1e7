// SPDX-License-Identifier: Apache-2.0
/**
 * Health gates of Services. Chooses the ports that this node probes, tells the ring about them, and warns about a port
 * that never answered anywhere. The ring has room for a limited number of gates, of which each namespace has its share;
 * only these are probed. The prober is loaded with the first Service that asks for it.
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
  /** --health-check-annotation: Services name any port. False: only kube-proxy's port is probed, if they name it. */
  probesAnyPort: boolean
  /** The address of our Node; null while it is not known. */
  address(): string | null
  /** Tells other members our states. */
  onStates(states: GateStates): void
  event(event: EventWrite): void
  /** Gets the finding `healthCheckNeverPassed` when it changes, or none when it is over. */
  found?(findings: readonly Finding[]): void
  /** Unset: probes use HTTP. */
  openProbe?(at: Pick<HealthGatesOptions, 'address'>): GatesOptions['probe']
}>

type Wish = Readonly<{ gate: GateKey; announces: boolean; uid: string }>

/** Changes within this time are told together, so that ports that come and go do not flood the ring. */
const TOGETHER_MS = 100

/** A condition has room for so many Services. The others are named when these are mended. */
const MOST_NAMED = 3

/** What members tell about gates. */
type Heard = Pick<GateTally, 'isPassed' | 'takeChanged'>

export class HealthGates {
  readonly #options: HealthGatesOptions
  /** Service → what it asks for. */
  readonly #wishes = new Map<string, Wish>()
  /** Service → a gate that this node may not probe. Others may, while the flag is rolled out, and their states count in plans. */
  readonly #unprobed = new Map<string, GateKey>()
  readonly #shares = new GateShares()
  /** The gates that are probed and told to the ring. */
  #chosen: readonly GateKey[] = []
  /** Gates that others passed before this node announced. It reports them as failing until its first probe ends. */
  readonly #awaited = new Set<GateKey>()
  /** Gates that some node has passed since this speaker knows them. */
  readonly #everPassed = new Set<GateKey>()
  /** Services that have had their warning. */
  readonly #warned = new Set<string>()
  /** Those of them that this node announces, and whose gate still has not passed. */
  readonly #ignored = new Set<string>()
  /** Services whose gate has had another result since they were planned. */
  readonly #rechecked = new Set<string>()
  #tally: Heard | null = null
  #gates: Gates | null = null
  #loading = false
  #stale = false
  #closed = false
  #announces = false
  #isFull = false
  /** Runs for TOGETHER_MS after something was told. */
  #pause: Timer | null = null
  #untold = false

  constructor(options: HealthGatesOptions) {
    this.#options = options
  }

  /** This node announces from now on. A gate that comes up later is new to all members. */
  announces(): void {
    this.#announces = true
  }

  /** Takes a Service after it was planned. */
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

  /** Takes the current tally of the members. */
  heard(tally: Heard): void {
    this.#tally = tally
    for (const gate of this.#chosen) if (tally.isPassed(gate)) this.#everPassed.add(gate)
    for (const service of this.#ignored) this.#warn(service)
    const changed = new Set(tally.takeChanged())
    if (changed.size === 0) return
    for (const gate of changed) for (const service of this.#shares.servicesOf(gate)) this.#rechecked.add(service)
    for (const [service, gate] of this.#unprobed) if (changed.has(gate)) this.#rechecked.add(service)
  }

  /** Services whose gate has had another result since the last call. */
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

  /** Runs once for all Services of this turn. */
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
    // Other members must hear what this node waits for before they count on it.
    if (this.#announces) this.#tellSoon()
    else this.#tell()
    if (this.#gates) this.#setGates(this.#gates)
    else if (!this.#loading) supervise('loading the prober', this.#load())
  }

  #setGates(gates: Gates): void {
    gates.set(this.#chosen.map((gate) => ({ ...gateOfKey(gate), askers: this.#shares.namespacesOf(gate) })))
  }

  /** Logs once when gates are left out. */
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

  /** Warns once per Service, from the node that announces it nevertheless. */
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
