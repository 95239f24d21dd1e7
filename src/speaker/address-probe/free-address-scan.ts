// SPDX-License-Identifier: Apache-2.0
/**
 * Duplicate address detection before allocation: reports the addresses that the controller must not allocate. Every
 * speaker reports the addresses on its node's interfaces. The first speaker by name in each network also reports its
 * gateways and name servers, and probes the next free addresses of the Layer 2 pools with ARP/NDP: in one burst when a
 * pool is new (new-pool-probe-burst-planner.ts), and afterwards under the rate limit shared by all probes.
 */

import { isDeepStrictEqual } from 'node:util'
import { Job } from '../../daemon/job.ts'
import { AllocationTable } from '../../ipam/allocation-table.ts'
import { buildExcludedAddresses } from '../../ipam/infrastructure-addresses.ts'
import { getStatusAddresses } from '../../ipam/service-address-index.ts'
import { runInBackground } from '../../lib/background-task.ts'
import type { Clock } from '../../lib/clock.ts'
import { TimeSlicer } from '../../lib/time-slicer.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import {
  type HostUsingPoolAddress,
  type InterfaceAddress,
  MAX_REPORTED_EXTERNAL_HOSTS,
  type NodeNetworkInfo,
  type ReportedNetwork,
} from '../../model/node/node-network.ts'
import { doesPoolOverlapNetwork, type Pool } from '../../model/pool/pool.ts'
import { formatIp, type Ip, parseIp } from '../../net/ip.ts'
import type { Link } from '../../net/links.ts'
import { type Cidr, formatCidr, isIpInCidrPrefix, parseCidr } from '../../net/prefix.ts'
import type { ServiceCache } from '../service-cache.ts'
import { buildL2AdvertisementScope } from '../standing/interface-metadata.ts'
import { MAX_PROBES_PER_BURST, ProbeBurstPlanner } from './new-pool-probe-burst-planner.ts'
import type { ProbeReplySenderIdentifier } from './reply-sender-identifier.ts'

export type FreeAddressScannerOptions = Readonly<{
  node: string
  model(): ConfigModel | null
  services: Pick<ServiceCache, 'get' | 'keys'>
  /**
   * Returns the networks that this speaker reports on, in which it is the first by name
   * (node-checks/local-networks.ts).
   */
  networks(model: ConfigModel): readonly ReportedNetwork[]
  listInterfaceAddresses(model: ConfigModel): readonly InterfaceAddress[]
  /** Returns whether this speaker may send probe bursts in the network. */
  mayBurst(network: Cidr, model: ConfigModel): boolean
  macResolver: Pick<ProbeReplySenderIdentifier, 'findLink' | 'canProbe' | 'probe' | 'probeImmediately' | 'findNode'>
  /** Called with the complete network report of the node, even if it has not changed. */
  report(networkInfo: NodeNetworkInfo): void
  clock: Clock
}>

/**
 * Number of next free addresses, per pool and IP family, that are checked with ARP/NDP probes before they are
 * allocated.
 */
const PROBED_FREE_ADDRESSES_PER_POOL = 8
/**
 * Debounce delay before a scan, so that the scan never delays the first ARP/NDP reply for a newly allocated address.
 */
const SCAN_DEBOUNCE_MS = 200
/**
 * Debounce delay for configuration and link changes. It is shorter than the scan delay because the controller may be
 * waiting for a probe burst.
 */
const SYNC_DEBOUNCE_MS = 100
/** Interval for rereading the node's gateways and name servers, because no event reports their changes. */
const RESYNC_INTERVAL_MS = 60_000
/** Age after which an address is probed again, which happens at the fifth resync. */
const RESULT_TTL_MS = 270_000
/** Maximum number of consecutive probes of an address before an ambiguous result is accepted. */
const MAX_ATTEMPTS = 3
/**
 * Maximum number of reported addresses per MAC address. A proxy ARP router replies for every address and must not
 * displace real hosts from the report.
 */
export const MAX_REPORTED_ADDRESSES_PER_MAC = 192

/** Result of probing a free address. `macs` holds the MAC addresses that replied and is empty if there was no reply. */
type ScanResult = Readonly<{ macs: readonly string[]; atMs: number }>

/**
 * Wraps `read`, which reads the node's network settings, with a cache that expires after 30 s. Pod interfaces change
 * constantly, and kernel routing tables with a route per node are expensive to read.
 */
export function memoizeWithExpiry<T>(read: () => T, clock: Pick<Clock, 'monotonicMs'>): () => T {
  let last: Readonly<{ value: T; atMs: number }> | undefined
  return () => {
    const atMs = clock.monotonicMs()
    if (!last || atMs - last.atMs >= RESYNC_INTERVAL_MS / 2) last = { value: read(), atMs }
    return last.value
  }
}

/** Probes the next free addresses of Layer 2 pools and reports those that other hosts already use. */
export class FreeAddressScanner {
  readonly #options: FreeAddressScannerOptions
  readonly #timeSlicer = new TimeSlicer()
  #model: ConfigModel | null = null
  #networks: readonly ReportedNetwork[] = []
  #prefixes: readonly Cidr[] = []
  /** The subset of `#prefixes` in which this speaker can send a probe burst. */
  #burstNetworks: readonly Cidr[] = []
  #interfaceAddresses: readonly InterfaceAddress[] = []
  readonly #bursts = new ProbeBurstPlanner()
  /** The addresses allocated to Services in the pools that this speaker scans; null if it scans no pool. */
  #allocations: AllocationTable | null = null
  /** Keys of the Services whose entries in the allocation table may be stale. */
  readonly #dirty = new Set<string>()
  /** Probe results by address, for the next free addresses and for free addresses that replied. */
  readonly #results = new Map<string, ScanResult>()
  readonly #scanJob: Job
  readonly #syncJob: Job
  #isBursting = false
  #isStarted = false

  constructor(options: FreeAddressScannerOptions) {
    const { clock } = options
    this.#options = options
    this.#scanJob = new Job({ name: 'scanning free addresses', run: () => this.#run(), clock })
    this.#syncJob = new Job({ name: 'selecting the scanned networks', run: () => this.#syncNetworks(), clock })
  }

  /** Reports the node's networks immediately and starts scanning. */
  start(): void {
    this.#isStarted = true
    this.#syncNetworks()
  }

  /** Schedules a resync of the scanned networks and pools. Must be called when the links or the memberlist change. */
  requestSync(): void {
    if (this.#isStarted) this.#syncJob.triggerAfter(SYNC_DEBOUNCE_MS)
  }

  /** Schedules a resync if the configuration has changed. */
  onConfigChange(): void {
    if (this.#options.model() !== this.#model) this.requestSync()
  }

  /** Marks the addresses of a Service as possibly changed and schedules a scan. */
  onServicePlanned(key: string): void {
    if (!this.#allocations) return

    this.#dirty.add(key)
    this.#scanJob.triggerAfter(SCAN_DEBOUNCE_MS)
  }

  close(): void {
    this.#isStarted = false
    this.#scanJob.close()
    this.#syncJob.close()
  }

  /**
   * Runs the scan. Each round probes only a few addresses, which leaves rate limit slots for the L2 prober and still
   * reveals proxy ARP.
   */
  async #run(): Promise<void> {
    while (this.#isStarted) {
      await this.#syncAllocations()

      const wanted = this.#listWantedAddresses()
      this.#dropResultsExcept(wanted)
      const due = this.#listDueAddresses(wanted).slice(0, PROBED_FREE_ADDRESSES_PER_POOL)
      this.#report()
      if (due.length === 0) break

      await Promise.all(due.map((address) => this.#probe(address)))
    }
  }

  /** Determines the networks and pools that this speaker scans, reports them, and schedules their probes. */
  #syncNetworks(): void {
    const { networks, listInterfaceAddresses } = this.#options
    const model = this.#options.model()
    this.#model = model
    this.#networks = model ? networks(model) : []
    this.#interfaceAddresses = model ? listInterfaceAddresses(model) : []
    this.#prefixes = this.#networks.flatMap(({ prefix }) => parseCidr(prefix) ?? [])
    this.#burstNetworks = model ? this.#prefixes.filter((network) => this.#canBurst(network, model)) : []

    // The scanned pools are the Layer 2 pools that overlap one of the networks on which this speaker reports.
    const advertised = model ? buildL2AdvertisementScope(model).pools : []
    const pools = selectPoolsInNetworks(advertised, this.#prefixes)
    this.#setScannedPools(pools)
    this.#updateExcludedAddresses()
    this.#bursts.setPools(selectPoolsInNetworks(pools, this.#burstNetworks))

    // No event reports a change of the gateways or name servers, so they are read again periodically.
    if (this.#networks.length > 0) this.#syncJob.triggerAfter(RESYNC_INTERVAL_MS + SYNC_DEBOUNCE_MS)
    this.#report()
    if (!this.#isBursting) runInBackground('probing new pools', this.#probeNewPools())
    this.#scanJob.triggerAfter(SCAN_DEBOUNCE_MS)
  }

  #canBurst(network: Cidr, model: ConfigModel): boolean {
    if (!this.#options.mayBurst(network, model)) return false

    // Test whether the network can be probed, with its first address as a sample target. A probe's source address must
    // differ from its target, and the first address is never used as a source.
    const firstAddress = formatIp({ family: network.family, bits: network.first })
    return this.#findProbeLink(firstAddress) !== null
  }

  /** Replaces the allocation table if the pools have changed. `#syncAllocations` then fills the new table. */
  #setScannedPools(pools: readonly Pool[]): void {
    if (isDeepStrictEqual(pools, this.#allocations?.pools ?? [])) return
    if (pools.length === 0) {
      this.#allocations = null
      return
    }

    this.#allocations = new AllocationTable(pools)
    for (const key of this.#options.services.keys()) this.#dirty.add(key)
  }

  /** Excludes the infrastructure addresses from the scan, because the controller does not allocate them. */
  #updateExcludedAddresses(): void {
    if (!this.#allocations) return

    const excluded = buildExcludedAddresses(this.#model, this.#networks, {
      interfaces: [[this.#options.node, this.#interfaceAddresses]],
    })

    // If a pool consists of only a name server's address, the controller assigns that address unless another host
    // replies. Such an address is therefore probed like a free one.
    const unprobed = excluded.entries().filter(([, { kind, isDedicated }]) => {
      const isPoolOfNameServer = isDedicated && kind === 'nameServer'
      return !isPoolOfNameServer
    })
    this.#allocations.setExcluded(new Map(unprobed))
  }

  /** Probes new pools in bursts. Runs concurrently with `#run`, whose rate-limited probes can take many seconds. */
  async #probeNewPools(): Promise<void> {
    const { macResolver, clock } = this.#options
    this.#isBursting = true

    while (this.#isStarted) {
      await this.#syncAllocations()
      const burst = this.#bursts.plan(clock.monotonicMs(), (pool) => this.#listBurstCandidates(pool))
      if (!burst) break

      const probes = burst.addresses.map(async (address) => {
        const link = this.#findProbeLink(address)
        const macs = link ? await macResolver.probeImmediately(address, link) : []
        // Record the result as expired, so that a rate-limited probe immediately confirms the reply and resolves its
        // MAC address.
        if (macs.length > 0) this.#record(address, { macs, atMs: Number.NEGATIVE_INFINITY })
      })
      await Promise.all(probes)

      this.#bursts.complete(burst)
      this.#report()
      this.#scanJob.triggerAfter(SCAN_DEBOUNCE_MS)
    }

    this.#isBursting = false
  }

  #listBurstCandidates({ name }: Pool): readonly (readonly string[])[] {
    const isProbed = (ip: Ip) => this.#burstNetworks.some((network) => isIpInCidrPrefix(network, ip))
    return this.#listNextFree(name, MAX_PROBES_PER_BURST).map((ips) => ips.filter(isProbed).map(formatIp))
  }

  /** Returns, for each IP family, the first `count` free addresses of the pool for which no host has replied. */
  #listNextFree(pool: string, count: number): readonly (readonly Ip[])[] {
    return (['ipv4', 'ipv6'] as const).map((family) => {
      const free = this.#allocations?.listFree(pool, family).filter((ip) => !this.#hasReplied(formatIp(ip)))
      return [...(free?.take(count) ?? [])]
    })
  }

  /**
   * Copies the addresses of the changed Services into the allocation table, and drops the probe results of these
   * addresses, which are no longer free. To the table they are all "unmanaged", because a speaker allocates nothing.
   */
  async #syncAllocations(): Promise<void> {
    for (const key of this.#dirty) {
      this.#dirty.delete(key)

      const cached = this.#options.services.get(key)
      const addresses = cached ? getStatusAddresses(cached.service) : []
      this.#allocations?.setUnmanagedAddresses(key, addresses)
      for (const address of addresses) this.#results.delete(address)

      if (this.#timeSlicer.isExhausted) await this.#timeSlicer.waitForNextSlice()
    }
  }

  /** Returns the addresses that need a probe result: the next free ones, and the free ones that have replied. */
  #listWantedAddresses(): ReadonlySet<string> {
    const pools = this.#allocations?.pools ?? []
    const nextFree = pools.flatMap(({ name }) => this.#listNextFree(name, PROBED_FREE_ADDRESSES_PER_POOL).flat())
    const nextScanned = nextFree.filter((ip) => this.#isScanned(ip)).map(formatIp)

    const replied = [...this.#results.keys()].filter((address) => this.#hasReplied(address))
    const stillFree = replied.filter((address) => this.#isScanned(parseIp(address)) && !this.#isAllocated(address))

    return new Set([...nextScanned, ...stillFree])
  }

  #dropResultsExcept(wanted: ReadonlySet<string>): void {
    for (const address of this.#results.keys()) {
      if (!wanted.has(address)) this.#results.delete(address)
    }
  }

  /** Returns the addresses to probe: first the wanted ones without a result, then those whose result has expired. */
  #listDueAddresses(wanted: ReadonlySet<string>): readonly string[] {
    const nowMs = this.#options.clock.monotonicMs()
    const expired = [...this.#results].filter(([, { atMs }]) => nowMs - atMs >= RESULT_TTL_MS)
    return [...wanted.difference(this.#results), ...expired.map(([address]) => address)]
  }

  #isScanned(ip: Ip | undefined): boolean {
    if (!ip || !this.#allocations?.findPool(ip)) return false
    return this.#prefixes.some((network) => isIpInCidrPrefix(network, ip))
  }

  #isAllocated(address: string): boolean {
    // The lookup skips the Service with the given key. No Service has the empty key, so all of them count.
    return Boolean(this.#allocations?.findUnmanagedUser(address, ''))
  }

  /**
   * Probes one address and records the result. The probe is repeated to confirm two kinds of results.
   *
   * The first is no reply for an address that replied before, because a reply can be lost. The second is a reply only
   * from cluster nodes, because their speaker or kube-proxy might not yet have noticed the deletion of a Service.
   */
  async #probe(address: string): Promise<void> {
    const { macResolver, clock } = this.#options
    const link = this.#findProbeLink(address)
    if (!link) {
      // An address that cannot be probed is recorded as unanswered, so that the scan moves on.
      this.#record(address, { macs: [], atMs: clock.monotonicMs() })
      return
    }

    const areAllFromNodes = (replies: readonly string[]) =>
      replies.length > 0 && replies.every((mac) => macResolver.findNode(mac) !== null)

    let macs: readonly string[] = []
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      macs = await macResolver.probe(address, link)
      // The address may have been allocated during the probe.
      await this.#syncAllocations()

      const hasRepliedBefore = this.#hasReplied(address)
      const needsConfirmation = hasRepliedBefore ? macs.length === 0 : areAllFromNodes(macs)
      if (!needsConfirmation || this.#isAllocated(address)) break
    }

    this.#record(address, { macs, atMs: clock.monotonicMs() })
  }

  /** Returns the link on which the address can be probed, or null if there is none or probes are disabled. */
  #findProbeLink(address: string): Link | null {
    const { macResolver } = this.#options
    const link = macResolver.findLink(address)
    return link && macResolver.canProbe(address, link) ? link : null
  }

  #hasReplied(address: string): boolean {
    return (this.#results.get(address)?.macs.length ?? 0) > 0
  }

  /**
   * Records a probe result. A reply that does not fit into the report is treated as no reply, which ends the scan of
   * the pool.
   *
   * The result for an allocated address is discarded, because the speakers themselves reply for that address. If it
   * were reported as in use, its Service could not get the address back after a change of the pool.
   */
  #record(address: string, { macs, atMs }: ScanResult): void {
    if (this.#isAllocated(address)) return

    const isKept = macs.length === 0 || this.#hasReplied(address) || this.#fitsIntoReport(macs)
    this.#results.set(address, { macs: isKept ? macs : [], atMs })
  }

  /** Returns whether the report has room for one more address, to which these MAC addresses have replied. */
  #fitsIntoReport(macs: readonly string[]): boolean {
    const replied = [...this.#results.values()].filter((result) => result.macs.length > 0)
    if (replied.length >= MAX_REPORTED_EXTERNAL_HOSTS) return false

    const counts = this.#countRepliesByMac()
    return macs.some((mac) => (counts.get(mac) ?? 0) < MAX_REPORTED_ADDRESSES_PER_MAC)
  }

  #countRepliesByMac(): ReadonlyMap<string, number> {
    const counts = new Map<string, number>()
    for (const { macs } of this.#results.values()) {
      for (const mac of macs) counts.set(mac, (counts.get(mac) ?? 0) + 1)
    }
    return counts
  }

  /**
   * Returns the responder for each free address that replied. If several MAC addresses replied, reports the one that
   * replies for the fewest addresses, because the others may be ARP proxies.
   */
  #listResponders(): readonly HostUsingPoolAddress[] {
    const counts = this.#countRepliesByMac()

    return [...this.#results].flatMap(([address, { macs }]): HostUsingPoolAddress | [] => {
      const [mac] = macs.toSorted((a, b) => (counts.get(a) ?? 0) - (counts.get(b) ?? 0))
      if (mac === undefined) return []

      const node = this.#options.macResolver.findNode(mac)
      return node === null ? { address, mac } : { address, mac, node }
    })
  }

  #report(): void {
    if (!this.#isStarted) return
    this.#options.report({
      networks: this.#networks,
      externalHosts: this.#listResponders().toSorted((a, b) => (a.address < b.address ? -1 : 1)),
      interfaceAddresses: this.#interfaceAddresses,
      probedNetworks: this.#burstNetworks.map(formatCidr),
      probedPools: this.#bursts.probedPools,
    })
  }
}

function selectPoolsInNetworks(pools: readonly Pool[], networks: readonly Cidr[]): readonly Pool[] {
  return pools.filter((pool) => networks.some((network) => doesPoolOverlapNetwork(pool, network)))
}
