// SPDX-License-Identifier: Apache-2.0
/**
 * Duplicate address detection before allocation: reports the addresses that the controller must not allocate. Every
 * speaker reports the addresses on its node's interfaces. The first speaker by name in each network also reports its
 * gateways and name servers, and probes the next free addresses of the Layer 2 pools with ARP/NDP: in one burst when a
 * pool is new (burst-planner.ts), and afterwards under the rate limit shared by all probes.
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
  /**
   * Returns the networks that this speaker reports on, in which it is the first by name
   * (node-checks/local-networks.ts).
   */
  networks(model: Model): readonly KnownNetwork[]
  listInterfaceAddresses(model: Model): readonly InterfaceAddress[]
  /** Returns whether this speaker may send probe bursts in the network. */
  mayBurst(network: Cidr, model: Model): boolean
  stations: Pick<Stations, 'linkTo' | 'canProbe' | 'probe' | 'probeAtOnce' | 'findNode'>
  /** Called with the complete network report of the node, even if it has not changed. */
  tell(surrounding: Surrounding): void
  clock: Clock
}>

/** Number of next free addresses that are probed per pool and IP family. */
export const ASKED_AHEAD = 8
/**
 * Debounce delay before a scan, so that the scan never delays the first ARP/NDP reply for a newly allocated address.
 */
const CALM_MS = 200
/**
 * Debounce delay for configuration and link changes. It is shorter than the scan delay because the controller may be
 * waiting for a probe burst.
 */
const REVIEW_DELAY_MS = 100
/** Interval for rereading the node's gateways and name servers, because no event reports their changes. */
const TICK_MS = 60_000
/** Age after which an address is probed again, which happens at the fifth resync. */
const FRESH_MS = 270_000
/** Maximum number of consecutive probes of an address before an ambiguous result is accepted. */
const MAX_ATTEMPTS = 3
/**
 * Maximum number of reported addresses per MAC address. A proxy ARP router replies for every address and must not
 * displace real hosts from the report.
 */
export const MAX_ANSWERS_PER_MAC = 192

/** Result of probing a free address. `macs` holds the MAC addresses that replied and is empty if there was no reply. */
type Heard = Readonly<{ macs: readonly string[]; atMs: number }>

/**
 * Wraps `read` with a cache that expires after 30 s. Pod links change constantly, and kernel routing tables with a
 * route per node are expensive to read.
 */
export function kept<T>(read: () => T, clock: Pick<Clock, 'monotonicMs'>): () => T {
  let last: Readonly<{ value: T; atMs: number }> | undefined
  return () => {
    const atMs = clock.monotonicMs()
    if (!last || atMs - last.atMs >= TICK_MS / 2) last = { value: read(), atMs }
    return last.value
  }
}

/** Probes the next free addresses of Layer 2 pools and reports those that other hosts already use. */
export class Advance {
  readonly #options: AdvanceOptions
  readonly #slices = new Slices()
  #model: Model | null = null
  #networks: readonly KnownNetwork[] = []
  #prefixes: readonly Cidr[] = []
  /** The subset of `#prefixes` in which this speaker can send a probe burst. */
  #burstNetworks: readonly Cidr[] = []
  #interfaceAddresses: readonly InterfaceAddress[] = []
  readonly #bursts = new BurstPlanner()
  /** The addresses allocated to Services in the pools that this speaker scans; null if it scans no pool. */
  #ledger: Ledger | null = null
  /** Keys of the Services whose entries in the allocation table may be stale. */
  readonly #dirty = new Set<string>()
  /** Probe results by address, for the next free addresses and for free addresses that replied. */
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

  /** Reports the node's networks immediately and starts scanning. */
  start(): void {
    this.#isOpen = true
    this.#review()
  }

  /** Schedules a resync of the scanned networks and pools. Must be called when the links or the memberlist change. */
  changed(): void {
    if (this.#isOpen) this.#reviewTimer ??= this.#options.clock.after(REVIEW_DELAY_MS, () => this.#review())
  }

  /** Schedules a resync if the configuration has changed. */
  configured(): void {
    if (this.#options.model() !== this.#model) this.changed()
  }

  /** Marks the addresses of a Service as possibly changed and schedules a scan. */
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

  /**
   * Runs the scan. Each round probes only a few addresses, which leaves rate limit slots for the L2 prober and still
   * reveals proxy ARP.
   */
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

  /** Determines the networks and pools that this speaker scans. */
  #review(): void {
    const { node, networks, listInterfaceAddresses, mayBurst, services, clock } = this.#options
    const model = this.#options.model()
    this.#reviewTimer = null
    this.#model = model
    this.#networks = model ? networks(model) : []
    this.#interfaceAddresses = model ? listInterfaceAddresses(model) : []
    this.#prefixes = this.#networks.flatMap(({ prefix }) => parseCidr(prefix) ?? [])
    // The first address represents the network because it is never a probe's source address, which must differ from the
    // target.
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

  /** Probes new pools in bursts. Runs concurrently with `#run`, whose rate-limited probes can take many seconds. */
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
        // Record the result as expired, so that a rate-limited probe immediately confirms the reply and resolves its
        // MAC address.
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

  /** Returns, for each IP family, the first `count` free addresses of the pool for which no host has replied. */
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

  /** Drops obsolete probe results and returns the addresses to probe, those without a result first. */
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
   * Probes one address and records the result. Two results need confirmation: no reply for an address that replied
   * before, because a reply can be lost; and a reply only from cluster nodes, whose speaker or kube-proxy may not yet
   * have noticed a Service's deletion.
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

  /** Returns the link on which the address can be probed, or null if there is none or probes are disabled. */
  #findProbeLink(address: string): Link | null {
    const { stations } = this.#options
    const link = stations.linkTo(address)
    return link && stations.canProbe(address, link) ? link : null
  }

  #hasAnswered(address: string): boolean {
    return (this.#heard.get(address)?.macs.length ?? 0) > 0
  }

  /**
   * Records a probe result. A reply that does not fit into the report is treated as no reply, which ends the scan of
   * the pool. Results for allocated addresses are discarded: the speakers reply for them, and the Service could
   * otherwise not get its address back after a change of its pool.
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

  /**
   * Returns the responder for each free address that replied. If several MAC addresses replied, reports the one that
   * replies for the fewest addresses, because the others may be ARP proxies.
   */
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
