// SPDX-License-Identifier: Apache-2.0
/**
 * Collects the node networks that speakers report in their ConfigurationStates, and derives the addresses that are
 * excluded from allocation.
 */

import { isDeepStrictEqual } from 'node:util'
import {
  buildExcludedAddresses,
  type ControlPlaneAddress,
  type ExcludedAddresses,
  type NodesAndBgpPeers,
} from '../ipam/infrastructure-addresses.ts'
import type { Clock, Timer } from '../lib/clock.ts'
import type { ObjectWatchEvent } from '../lib/kube-object.ts'
import {
  type InterfaceAddress,
  type NodeNetworkInfo,
  parseExternalHosts,
  parseInterfaceAddresses,
  parseNewPoolProbeProgress,
  parseReportedNetworks,
  type ReportedNetwork,
} from '../model/node/node-network.ts'
import { type Cidr, parseCidr } from '../net/prefix.ts'

/**
 * Time for which the controller remembers a node network after a speaker last reported it. During a speaker handover or
 * a Pod replacement, no speaker reports the network, but its gateway still exists.
 */
export const NODE_NETWORK_RETENTION_MS = 120_000
/**
 * Maximum number of speakers whose network reports are cached; one speaker reports each network. Further reports are
 * ignored, because a compromised speaker can create objects with arbitrary names.
 */
export const MAX_CACHED_SPEAKER_NETWORK_REPORTS = 256
/**
 * Maximum number of interface addresses that the controller caches for all nodes together. Every speaker reports its
 * interfaces, so the limit on the number of reporting speakers (MAX_CACHED_SPEAKER_NETWORK_REPORTS) does not apply.
 */
export const MAX_TOTAL_INTERFACE_ADDRESSES = 20_000
const SPEAKER_PREFIX = 'speaker-'

/** The report of the speaker that is elected to report a network. */
type NetworkReport = Omit<NodeNetworkInfo, 'interfaceAddresses'>

/** How far the speaker of `node` has got with probing the addresses of new pools with ARP or NDP. */
export type NewPoolProbeProgress = Readonly<{
  node: string
  /** The networks in which this speaker probes new pools, whether or not it has begun (status.probedNetworks). */
  coveredNetworks: NodeNetworkInfo['probedNetworks']
  /** The IDs of the pools that this speaker has finished probing (status.probedPools). */
  finishedPools: NodeNetworkInfo['probedPools']
}>

type Options = Readonly<{ namespace: string; clock: Clock; onChange(): void }>

const EMPTY_REPORT: NetworkReport = { networks: [], externalHosts: [], probedNetworks: [], probedPools: [] }

function parseNetworkReport(status: ObjectWatchEvent['object']['status']): NetworkReport {
  return {
    networks: parseReportedNetworks(status),
    externalHosts: parseExternalHosts(status),
    ...parseNewPoolProbeProgress(status),
  }
}

/** Caches the networks, gateways, external hosts and interface addresses that speakers report. */
export class NodeNetworkIndex {
  readonly #options: Options
  /** Non-empty network reports, keyed by ConfigurationState name. */
  readonly #reports = new Map<string, NetworkReport>()
  /** Networks that a speaker has recently stopped reporting, keyed by ConfigurationState name. */
  readonly #retained = new Map<string, Readonly<{ networks: readonly ReportedNetwork[]; timer: Timer }>>()
  /** Interface addresses by node name, for the nodes that report any. */
  readonly #interfaces = new Map<string, readonly InterfaceAddress[]>()
  #interfaceAddressCount = 0
  #cached: Readonly<{ model: NodesAndBgpPeers | null; vips: unknown; excluded: ExcludedAddresses }> | null = null

  /** Creates an empty index. `onChange` is called when the excluded addresses change without a watch event. */
  constructor(options: Options) {
    this.#options = options
  }

  /** Handles a watch event. Ignores all objects except ConfigurationStates. */
  onEvent({ type, object: { kind, metadata, status } }: ObjectWatchEvent): void {
    const { name, namespace } = metadata
    if (kind !== 'ConfigurationState' || namespace !== this.#options.namespace) return

    if (name.startsWith(SPEAKER_PREFIX)) {
      const addresses = type === 'applied' ? parseInterfaceAddresses(status) : []
      this.#setInterfaces(name.slice(SPEAKER_PREFIX.length), addresses)
    }

    const isKnown = this.#reports.has(name) || this.#retained.has(name)
    if (!isKnown && this.#reports.size + this.#retained.size >= MAX_CACHED_SPEAKER_NETWORK_REPORTS) return

    const before = this.#reports.get(name) ?? EMPTY_REPORT
    const current = type === 'applied' ? parseNetworkReport(status) : EMPTY_REPORT
    if (isDeepStrictEqual(before, current)) return

    if (isDeepStrictEqual(current, EMPTY_REPORT)) this.#reports.delete(name)
    else this.#reports.set(name, current)

    const removed = before.networks.filter(({ prefix }) => !current.networks.some((kept) => kept.prefix === prefix))
    if (removed.length > 0) this.#retain(name, removed)
    this.#cached = null
  }

  /**
   * Returns the addresses excluded from allocation, including those of the Nodes and BGPPeers in `model`. Returns the
   * same map instance until something changes.
   */
  getExcludedAddresses(model: NodesAndBgpPeers | null, vips?: readonly ControlPlaneAddress[]): ExcludedAddresses {
    if (this.#cached && this.#cached.model === model && this.#cached.vips === vips) return this.#cached.excluded

    const reports = [...this.#reports.values()]
    const networks = [...reports, ...this.#retained.values()].flatMap((report) => report.networks)
    const replies = reports.flatMap((report) => report.externalHosts)
    const interfaces = this.#interfaces.entries().filter(([node]) => model?.nodes.has(node))
    const excluded = buildExcludedAddresses(model, networks, { replies, interfaces }, vips)

    this.#cached = { model, vips, excluded }
    return excluded
  }

  /** Returns the networks that the speakers currently report, each once. */
  listNetworks(): readonly Cidr[] {
    const prefixes = this.#reports.values().flatMap(({ networks }) => networks.map(({ prefix }) => prefix))
    return [...new Set(prefixes)].flatMap((prefix) => parseCidr(prefix) ?? [])
  }

  /** Returns the probe progress of each speaker that probes new pools. */
  listProbeProgress(): readonly NewPoolProbeProgress[] {
    return [...this.#reports].flatMap(([name, { probedNetworks, probedPools }]) => {
      if (probedNetworks.length === 0) return []
      return { node: name.slice(SPEAKER_PREFIX.length), coveredNetworks: probedNetworks, finishedPools: probedPools }
    })
  }

  close(): void {
    for (const { timer } of this.#retained.values()) timer.cancel()
  }

  #setInterfaces(node: string, addresses: readonly InterfaceAddress[]): void {
    const before = this.#interfaces.get(node) ?? []
    const count = this.#interfaceAddressCount - before.length + addresses.length
    if (count > MAX_TOTAL_INTERFACE_ADDRESSES || isDeepStrictEqual(before, addresses)) return

    this.#interfaceAddressCount = count
    if (addresses.length === 0) this.#interfaces.delete(node)
    else this.#interfaces.set(node, addresses)
    this.#cached = null
  }

  /** Keeps the networks that a speaker has stopped reporting for `NODE_NETWORK_RETENTION_MS`. */
  #retain(name: string, networks: readonly ReportedNetwork[]): void {
    this.#retained.get(name)?.timer.cancel()

    const timer = this.#options.clock.after(NODE_NETWORK_RETENTION_MS, () => {
      this.#retained.delete(name)
      this.#cached = null
      this.#options.onChange()
    })
    this.#retained.set(name, { networks, timer })
  }
}
