// SPDX-License-Identifier: Apache-2.0
/**
 * Tells the controller which addresses it should not give. The first speaker by name in a network tells of its gateways and
 * name servers, and asks in advance who has the next free addresses of the pools for Layer 2. Nothing waits for either.
 */
import { isDeepStrictEqual } from 'node:util'
import { addressesOf } from '../../../ipam/address-lists.ts'
import { Ledger } from '../../../ipam/ledger.ts'
import { takenAddresses } from '../../../ipam/taken.ts'
import { Slices } from '../../../kube/slices.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import { formatIp, type Ip, parseIp } from '../../../lib/ip.ts'
import { type Cidr, contains, parseCidr } from '../../../lib/prefix.ts'
import { supervise } from '../../../lib/supervise.ts'
import type { Model } from '../../../model/model.ts'
import { type KnownNetwork, MOST_STRANGERS, type Stranger, type Surrounding } from '../../../model/network.ts'
import { isInNetwork } from '../../../model/pool.ts'
import type { Catalog } from '../catalog.ts'
import { advertisedIn } from '../ring/own-links.ts'
import type { Stations } from './stations.ts'

export type AdvanceOptions = Readonly<{
  model(): Model | null
  services: Pick<Catalog, 'get' | 'keys'>
  /** The networks in which this speaker is the first (node/own-networks.ts). */
  networks(model: Model): readonly KnownNetwork[]
  stations: Pick<Stations, 'linkTo' | 'strangerAt' | 'isNoStranger'>
  /** Gets all of it, also if nothing has changed. */
  tell(surrounding: Surrounding): void
  clock: Clock
}>

/** Of each family of each pool. */
export const ASKED_AHEAD = 8
/** Changes are collected for this time, so that the first answer for a new address never waits for this work. */
const CALM_MS = 200
/** No event says that the node has another gateway or name server. */
const TICK_MS = 60_000
/** An older answer is asked for again, which is at the fifth tick. */
const FRESH_MS = 270_000

/** `mac`: of the stranger; null: none has answered. */
type Heard = Readonly<{ mac: string | null; atMs: number }>

/**
 * Keeps the result of `read` for half a tick. The links of Pods come and go all the time, and with a route for each node
 * the kernel's tables are long.
 */
export function kept<T>(read: () => T, clock: Pick<Clock, 'monotonicMs'>): () => T {
  let last: Readonly<{ value: T; atMs: number }> | undefined
  return () => {
    const atMs = clock.monotonicMs()
    if (!last || atMs - last.atMs >= TICK_MS / 2) last = { value: read(), atMs }
    return last.value
  }
}

export class Advance {
  readonly #options: AdvanceOptions
  readonly #slices = new Slices()
  #model: Model | null = null
  #networks: readonly KnownNetwork[] = []
  #prefixes: readonly Cidr[] = []
  /** The addresses of all Services, in the pools that this speaker asks for; null: there are no such pools. */
  #ledger: Ledger | null = null
  /** Services whose addresses the ledger may lack. */
  readonly #dirty = new Set<string>()
  /** By address: the next free ones, and free ones of strangers. */
  readonly #heard = new Map<string, Heard>()
  #soon: Timer | null = null
  #tick: Timer | null = null
  #isStale = false
  #isRunning = false
  #isOpen = false

  constructor(options: AdvanceOptions) {
    this.#options = options
  }

  /** Tells of the networks at once, and begins to ask. */
  start(): void {
    this.#isOpen = true
    this.#review()
    this.#wake()
  }

  /** The links or the ring have changed. */
  changed(): void {
    this.#isStale = true
    this.#wake()
  }

  /** The configuration may have changed. */
  configured(): void {
    if (this.#options.model() !== this.#model) this.changed()
  }

  /** The Service may have other addresses now. */
  planned(key: string): void {
    if (!this.#ledger) return
    this.#dirty.add(key)
    this.#wake()
  }

  close(): void {
    this.#isOpen = false
    this.#soon?.cancel()
    this.#tick?.cancel()
  }

  #wake(): void {
    if (!this.#isOpen || this.#isRunning) return
    this.#soon ??= this.#options.clock.after(CALM_MS, () => supervise('asking in advance', this.#run()))
  }

  /** Each round asks for a few addresses together: the second look gets its turns, and proxy ARP shows. */
  async #run(): Promise<void> {
    this.#soon = null
    this.#isRunning = true
    while (this.#isOpen) {
      if (this.#isStale) this.#review()
      await this.#book()
      const due = this.#due().slice(0, ASKED_AHEAD)
      this.#tell()
      if (due.length === 0) break
      await Promise.all(due.map((address) => this.#ask(address)))
    }
    this.#isRunning = false
    if (this.#isStale || this.#dirty.size > 0) this.#wake()
  }

  /** Finds out which networks and pools are this speaker's. */
  #review(): void {
    const { model, networks, services, clock } = this.#options
    this.#isStale = false
    this.#model = model()
    this.#networks = this.#model ? networks(this.#model) : []
    this.#prefixes = this.#networks.flatMap(({ prefix }) => parseCidr(prefix) ?? [])
    const advertised = this.#model ? advertisedIn(this.#model).pools : []
    const pools = advertised.filter((pool) => this.#prefixes.some((network) => isInNetwork(pool, network)))
    if (!isDeepStrictEqual(pools, this.#ledger?.pools ?? [])) {
      this.#ledger = pools.length === 0 ? null : new Ledger(pools)
      for (const key of this.#ledger ? services.keys() : []) this.#dirty.add(key)
    }
    this.#ledger?.setTaken(takenAddresses(this.#model?.nodes.values() ?? [], this.#networks))
    if (this.#networks.length > 0) {
      this.#tick ??= clock.after(TICK_MS, () => {
        this.#tick = null
        this.changed()
      })
    }
    this.#tell()
  }

  async #book(): Promise<void> {
    for (const key of this.#dirty) {
      this.#dirty.delete(key)
      const known = this.#options.services.get(key)
      this.#ledger?.reserve(key, known ? addressesOf(known.service) : [])
      if (this.#slices.isOver) await this.#slices.nextTurn()
    }
  }

  /** Forgets answers that no longer matter. Returns the addresses to ask for, those without an answer first. */
  #due(): readonly string[] {
    const ledger = this.#ledger
    const isOurs = (ip: Ip | undefined) => ip && ledger?.poolAt(ip) && this.#prefixes.some((one) => contains(one, ip))
    const strangers = new Set(this.#strangers().map(({ address }) => address))
    const next = (ledger?.pools ?? []).flatMap(({ name }) =>
      (['ipv4', 'ipv6'] as const).flatMap((family) => {
        const free = ledger?.freeIn(name, family).filter((ip) => !strangers.has(formatIp(ip)))
        return [...(free?.take(ASKED_AHEAD).filter(isOurs).map(formatIp) ?? [])]
      }),
    )
    const lasting = [...strangers].filter((address) => isOurs(parseIp(address)) && !ledger?.reserverOf(address, ''))
    const wanted = new Set([...next, ...lasting])
    for (const address of this.#heard.keys()) if (!wanted.has(address)) this.#heard.delete(address)
    const nowMs = this.#options.clock.monotonicMs()
    const old = [...this.#heard].flatMap(([address, { atMs }]) => (nowMs - atMs >= FRESH_MS ? [address] : []))
    return [...wanted.difference(this.#heard), ...old]
  }

  async #ask(address: string): Promise<void> {
    const { stations, clock } = this.#options
    const link = stations.linkTo(address)
    const mac = link && (await stations.strangerAt(address, link))
    const hasRoom = this.#heard.get(address)?.mac || this.#strangers().length < MOST_STRANGERS
    this.#heard.set(address, { mac: hasRoom ? mac : null, atMs: clock.monotonicMs() })
  }

  #strangers(): readonly Stranger[] {
    return [...this.#heard].flatMap(([address, { mac }]) => {
      return mac === null || this.#options.stations.isNoStranger(mac) ? [] : { address, mac }
    })
  }

  #tell(): void {
    const strangers = this.#strangers().toSorted((a, b) => (a.address < b.address ? -1 : 1))
    if (this.#isOpen) this.#options.tell({ networks: this.#networks, strangers })
  }
}
