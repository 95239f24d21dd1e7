// SPDX-License-Identifier: Apache-2.0
/**
 * Reports the addresses that the controller should not allocate. Every speaker reports those on its node's interfaces. The
 * first speaker by name in a network also reports its gateways and name servers, and probes the next free addresses of the
 * Layer 2 pools: in one burst when a pool is new (burst-planner.ts), and from then on at the pace of all other probes.
 */
import { isDeepStrictEqual } from 'node:util'
import { addressesOf } from '../../../ipam/address-lists.ts'
import { Ledger } from '../../../ipam/ledger.ts'
import { takenAddresses } from '../../../ipam/taken.ts'
import { Slices } from '../../../kube/slices.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import { formatIp, type Ip, parseIp } from '../../../lib/ip.ts'
import type { Link } from '../../../lib/net.ts'
import { type Cidr, contains, formatCidr, parseCidr } from '../../../lib/prefix.ts'
import { supervise } from '../../../lib/supervise.ts'
import type { Model } from '../../../model/model.ts'
import {
  type InterfaceAddress,
  type KnownNetwork,
  MOST_STRANGERS,
  type Stranger,
  type Surrounding,
} from '../../../model/network.ts'
import { isInNetwork, type Pool } from '../../../model/pool.ts'
import type { Catalog } from '../catalog.ts'
import { advertisedIn } from '../ring/own-links.ts'
import { BurstPlanner, MAX_BURST_PROBES } from './burst-planner.ts'
import type { Stations } from './stations.ts'

export type AdvanceOptions = Readonly<{
  node: string
  model(): Model | null
  services: Pick<Catalog, 'get' | 'keys'>
  /** The networks in which this speaker is the first (node/own-networks.ts). */
  networks(model: Model): readonly KnownNetwork[]
  listInterfaceAddresses(model: Model): readonly InterfaceAddress[]
  /** Whether this speaker may send bursts of probes in the network. */
  mayBurst(network: Cidr, model: Model): boolean
  stations: Pick<Stations, 'linkTo' | 'canProbe' | 'probe' | 'probeAtOnce' | 'findNode'>
  /** Gets all of it, also if nothing has changed. */
  tell(surrounding: Surrounding): void
  clock: Clock
}>

/** Of each family of each pool. */
export const ASKED_AHEAD = 8
/** Changes are collected for this time, so that the first answer for a new address never waits for this work. */
const CALM_MS = 200
/** The same for the configuration and the links. It is shorter, because the controller may be waiting for a burst. */
const REVIEW_DELAY_MS = 100
/** No event says that the node has another gateway or name server. */
const TICK_MS = 60_000
/** An older answer is asked for again, which is at the fifth tick. */
const FRESH_MS = 270_000
/** How often an address is probed in a row before an ambiguous result is believed. */
const MAX_ATTEMPTS = 3
/** A router with proxy ARP answers for everything, and must leave space in the report for the answers of real hosts. */
export const MAX_ANSWERS_PER_MAC = 192

/** `macs`: those that answered; empty if none did. */
type Heard = Readonly<{ macs: readonly string[]; atMs: number }>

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
  /** Those of `#prefixes` in which this speaker can send a burst. */
  #burstNetworks: readonly Cidr[] = []
  #interfaceAddresses: readonly InterfaceAddress[] = []
  readonly #bursts = new BurstPlanner()
  /** The addresses of all Services, in the pools that this speaker asks for; null: there are no such pools. */
  #ledger: Ledger | null = null
  /** Services whose addresses the ledger may lack. */
  readonly #dirty = new Set<string>()
  /** By address: the next free ones, and free ones that have answered. */
  readonly #heard = new Map<string, Heard>()
  #soon: Timer | null = null
  #tick: Timer | null = null
  #reviewTimer: Timer | null = null
  #isBursting = false
  #isRunning = false
  #isOpen = false

  constructor(options: AdvanceOptions) {
    this.#options = options
  }

  /** Tells of the networks at once, and begins to ask. */
  start(): void {
    this.#isOpen = true
    this.#review()
  }

  /** The links or the ring have changed. */
  changed(): void {
    if (this.#isOpen) this.#reviewTimer ??= this.#options.clock.after(REVIEW_DELAY_MS, () => this.#review())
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
    this.#reviewTimer?.cancel()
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
      await this.#book()
      const due = this.#due().slice(0, ASKED_AHEAD)
      this.#tell()
      if (due.length === 0) break
      await Promise.all(due.map((address) => this.#ask(address)))
    }
    this.#isRunning = false
    if (this.#dirty.size > 0) this.#wake()
  }

  /** Finds out which networks and pools are this speaker's. */
  #review(): void {
    const { node, networks, listInterfaceAddresses, mayBurst, services, clock } = this.#options
    const model = this.#options.model()
    this.#reviewTimer = null
    this.#model = model
    this.#networks = model ? networks(model) : []
    this.#interfaceAddresses = model ? listInterfaceAddresses(model) : []
    this.#prefixes = this.#networks.flatMap(({ prefix }) => parseCidr(prefix) ?? [])
    // The first address stands for the network: it is never the source of a probe, as the target must not be.
    this.#burstNetworks = this.#prefixes.filter(
      (one) => model && mayBurst(one, model) && this.#findProbeLink(formatIp({ family: one.family, bits: one.first })),
    )
    const advertised = model ? advertisedIn(model).pools : []
    const pools = advertised.filter((pool) => this.#prefixes.some((network) => isInNetwork(pool, network)))
    if (!isDeepStrictEqual(pools, this.#ledger?.pools ?? [])) {
      this.#ledger = pools.length === 0 ? null : new Ledger(pools)
      for (const key of this.#ledger ? services.keys() : []) this.#dirty.add(key)
    }
    this.#ledger?.setTaken(takenAddresses(model, this.#networks, { interfaces: [[node, this.#interfaceAddresses]] }))
    this.#bursts.setPools(pools.filter((pool) => this.#burstNetworks.some((network) => isInNetwork(pool, network))))
    if (this.#networks.length > 0) {
      this.#tick ??= clock.after(TICK_MS, () => {
        this.#tick = null
        this.changed()
      })
    }
    this.#tell()
    if (!this.#isBursting) supervise('probing new pools', this.#probeNewPools())
    this.#wake()
  }

  /** Runs beside `#run`, whose paced probes can take many seconds. */
  async #probeNewPools(): Promise<void> {
    const { stations, clock } = this.#options
    this.#isBursting = true
    while (this.#isOpen) {
      await this.#book()
      const burst = this.#bursts.plan(clock.monotonicMs(), (pool) => this.#listBurstCandidates(pool))
      if (!burst) break
      const probes = burst.addresses.map(async (address) => {
        const link = this.#findProbeLink(address)
        const macs = link ? await stations.probeAtOnce(address, link) : []
        // The paced probes repeat it at once, which finds out whose the MAC address is and whether the answer lasts.
        if (macs.length > 0) this.#record(address, { macs, atMs: Number.NEGATIVE_INFINITY })
      })
      await Promise.all(probes)
      this.#bursts.complete(burst)
      this.#tell()
      this.#wake()
    }
    this.#isBursting = false
  }

  #listBurstCandidates({ name }: Pool): readonly (readonly string[])[] {
    const isProbed = (ip: Ip) => this.#burstNetworks.some((network) => contains(network, ip))
    return this.#listNextFree(name, MAX_BURST_PROBES).map((ips) => ips.filter(isProbed).map(formatIp))
  }

  /** For each family, the first `count` free addresses of the pool that have not answered. */
  #listNextFree(pool: string, count: number): readonly (readonly Ip[])[] {
    return (['ipv4', 'ipv6'] as const).map((family) => {
      const free = this.#ledger?.freeIn(pool, family).filter((ip) => !this.#hasAnswered(formatIp(ip)))
      return [...(free?.take(count) ?? [])]
    })
  }

  async #book(): Promise<void> {
    for (const key of this.#dirty) {
      this.#dirty.delete(key)
      const known = this.#options.services.get(key)
      const addresses = known ? addressesOf(known.service) : []
      this.#ledger?.reserve(key, addresses)
      for (const address of addresses) this.#heard.delete(address)
      if (this.#slices.isOver) await this.#slices.nextTurn()
    }
  }

  /** Forgets answers that no longer matter. Returns the addresses to ask for, those without an answer first. */
  #due(): readonly string[] {
    const ledger = this.#ledger
    const isOurs = (ip: Ip | undefined) => ip && ledger?.poolAt(ip) && this.#prefixes.some((one) => contains(one, ip))
    const nextFree = (ledger?.pools ?? []).flatMap(({ name }) => this.#listNextFree(name, ASKED_AHEAD).flat())
    const next = nextFree.filter(isOurs).map(formatIp)
    const answered = [...this.#heard.keys()].filter((address) => this.#hasAnswered(address))
    const lasting = answered.filter((address) => isOurs(parseIp(address)) && !ledger?.reserverOf(address, ''))
    const wanted = new Set([...next, ...lasting])
    for (const address of this.#heard.keys()) if (!wanted.has(address)) this.#heard.delete(address)
    const nowMs = this.#options.clock.monotonicMs()
    const old = [...this.#heard].flatMap(([address, { atMs }]) => (nowMs - atMs >= FRESH_MS ? [address] : []))
    return [...wanted.difference(this.#heard), ...old]
  }

  /**
   * One answer is enough. Two results are confirmed first: no answer from an address that answered before, since a reply can
   * get lost; and an answer from a node only, whose speaker or kube-proxy may not have noticed yet that a Service is gone.
   */
  async #ask(address: string): Promise<void> {
    const { stations, clock } = this.#options
    const link = this.#findProbeLink(address)
    if (!link) return this.#record(address, { macs: [], atMs: clock.monotonicMs() })
    let macs: readonly string[] = []
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      macs = await stations.probe(address, link)
      await this.#book()
      const isAmbiguous = this.#hasAnswered(address)
        ? macs.length === 0
        : macs.length > 0 && macs.every((mac) => stations.findNode(mac) !== null)
      if (!isAmbiguous || this.#ledger?.reserverOf(address, '')) break
    }
    this.#record(address, { macs, atMs: clock.monotonicMs() })
  }

  /** The link on which the address can be probed; null if there is none, or if probes are off. */
  #findProbeLink(address: string): Link | null {
    const { stations } = this.#options
    const link = stations.linkTo(address)
    return link && stations.canProbe(address, link) ? link : null
  }

  #hasAnswered(address: string): boolean {
    return (this.#heard.get(address)?.macs.length ?? 0) > 0
  }

  /**
   * An answer that does not fit into the report counts as none, which ends the scan of the pool. Nothing is kept about the
   * address of a Service: our own speakers answer for it, and the Service would not get it back after a change of its pool.
   */
  #record(address: string, { macs, atMs }: Heard): void {
    if (this.#ledger?.reserverOf(address, '')) return
    const fits = () => {
      const counts = this.#countAnswersByMac()
      const answered = [...this.#heard.values()].filter((one) => one.macs.length > 0).length
      return answered < MOST_STRANGERS && macs.some((mac) => (counts.get(mac) ?? 0) < MAX_ANSWERS_PER_MAC)
    }
    this.#heard.set(address, { macs: macs.length === 0 || this.#hasAnswered(address) || fits() ? macs : [], atMs })
  }

  #countAnswersByMac(): ReadonlyMap<string, number> {
    const counts = new Map<string, number>()
    for (const { macs } of this.#heard.values()) for (const mac of macs) counts.set(mac, (counts.get(mac) ?? 0) + 1)
    return counts
  }

  /** Of several MAC addresses, the one that answers for the fewest addresses is reported: the others may be proxies. */
  #listAnswers(): readonly Stranger[] {
    const counts = this.#countAnswersByMac()
    return [...this.#heard].flatMap(([address, { macs }]) => {
      const [mac] = macs.toSorted((a, b) => (counts.get(a) ?? 0) - (counts.get(b) ?? 0))
      if (mac === undefined) return []
      const node = this.#options.stations.findNode(mac)
      return { address, mac, ...(node !== null && { node }) }
    })
  }

  #tell(): void {
    if (!this.#isOpen) return
    this.#options.tell({
      networks: this.#networks,
      strangers: this.#listAnswers().toSorted((a, b) => (a.address < b.address ? -1 : 1)),
      interfaceAddresses: this.#interfaceAddresses,
      probedNetworks: this.#burstNetworks.map(formatCidr),
      probedPools: this.#bursts.probedPools,
    })
  }
}
