// SPDX-License-Identifier: Apache-2.0
/**
 * Collects the node networks that speakers report in their ConfigurationStates, and derives the addresses that are
 * excluded from allocation.
 */
import { isDeepStrictEqual } from 'node:util'
import { type ConfiguredHosts, type TakenAddresses, takenAddresses } from '../../ipam/taken.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import type { ObjectEvent } from '../../lib/object.ts'
import {
  type InterfaceAddress,
  type KnownNetwork,
  networksIn,
  parseInterfaceAddresses,
  parseProbeProgress,
  type Surrounding,
  strangersIn,
} from '../../model/network.ts'

/**
 * Time for which a network is remembered after its last report. No speaker reports it during a handover or a Pod
 * replacement, but its gateway still exists.
 */
export const LINGER_MS = 120_000
/**
 * Maximum number of speakers whose network reports are cached; one speaker reports each network. Further reports are
 * ignored, because a compromised speaker can create objects with arbitrary names.
 */
export const MOST_TELLERS = 256
/**
 * Maximum number of interface addresses cached for all nodes together. Every speaker reports its interfaces, so
 * MAX_NETWORK_REPORTERS does not apply.
 */
export const MAX_TOTAL_INTERFACE_ADDRESSES = 20_000
const SPEAKER_PREFIX = 'speaker-'

/** The report of the speaker that is elected to report a network. */
type NetworkReport = Omit<Surrounding, 'interfaceAddresses'>

/** The networks in which the speaker of `node` probes new pools, and the pools that it has probed. */
export type ProbeProgress = Pick<Surrounding, 'probedNetworks' | 'probedPools'> & Readonly<{ node: string }>

type Options = Readonly<{ namespace: string; clock: Clock; onChange(): void }>

const NOTHING: NetworkReport = { networks: [], strangers: [], probedNetworks: [], probedPools: [] }

/** Caches the networks, gateways, external hosts and interface addresses that speakers report. */
export class KnownNetworks {
  readonly #options: Options
  /** Non-empty network reports, keyed by ConfigurationState name. */
  readonly #told = new Map<string, NetworkReport>()
  /** Networks that a speaker has recently stopped reporting, keyed by ConfigurationState name. */
  readonly #lingering = new Map<string, Readonly<{ networks: readonly KnownNetwork[]; timer: Timer }>>()
  /** Interface addresses by node name, for the nodes that report any. */
  readonly #interfaces = new Map<string, readonly InterfaceAddress[]>()
  #interfaceAddressCount = 0
  #last: Readonly<{ model: ConfiguredHosts | null; taken: TakenAddresses }> | null = null

  /** Creates an empty index. `onChange` is called when the excluded addresses change without a watch event. */
  constructor(options: Options) {
    this.#options = options
  }

  /** Handles a watch event. Ignores all objects except ConfigurationStates. */
  take({ type, object: { kind, metadata, status } }: ObjectEvent): void {
    const { name, namespace } = metadata
    if (kind !== 'ConfigurationState' || namespace !== this.#options.namespace) return
    if (name.startsWith(SPEAKER_PREFIX))
      this.#setInterfaces(name.slice(SPEAKER_PREFIX.length), type === 'applied' ? parseInterfaceAddresses(status) : [])
    const isKnown = this.#told.has(name) || this.#lingering.has(name)
    if (!isKnown && this.#told.size + this.#lingering.size >= MOST_TELLERS) return
    const before = this.#told.get(name) ?? NOTHING
    const now =
      type === 'applied'
        ? { networks: networksIn(status), strangers: strangersIn(status), ...parseProbeProgress(status) }
        : NOTHING
    if (isDeepStrictEqual(before, now)) return
    if (isDeepStrictEqual(now, NOTHING)) this.#told.delete(name)
    else this.#told.set(name, now)
    const gone = before.networks.filter(({ prefix }) => !now.networks.some((one) => one.prefix === prefix))
    if (gone.length > 0) this.#linger(name, gone)
    this.#last = null
  }

  /**
   * Returns the addresses excluded from allocation, including those of the Nodes and BGPPeers in `model`. Returns the
   * same map instance until something changes.
   */
  taken(model: ConfiguredHosts | null): TakenAddresses {
    if (this.#last && this.#last.model === model) return this.#last.taken
    const told = [...this.#told.values()]
    const networks = [...told, ...this.#lingering.values()].flatMap((one) => one.networks)
    const answers = told.flatMap((one) => one.strangers)
    const interfaces = this.#interfaces.entries().filter(([node]) => model?.nodes.has(node))
    this.#last = { model, taken: takenAddresses(model, networks, { answers, interfaces }) }
    return this.#last.taken
  }

  /** Returns the probe progress of each speaker that probes new pools. */
  listProbeProgress(): readonly ProbeProgress[] {
    return [...this.#told].flatMap(([name, { probedNetworks, probedPools }]) =>
      probedNetworks.length === 0 ? [] : { node: name.slice(SPEAKER_PREFIX.length), probedNetworks, probedPools },
    )
  }

  close(): void {
    for (const { timer } of this.#lingering.values()) timer.cancel()
  }

  #setInterfaces(node: string, addresses: readonly InterfaceAddress[]): void {
    const before = this.#interfaces.get(node) ?? []
    const count = this.#interfaceAddressCount - before.length + addresses.length
    if (count > MAX_TOTAL_INTERFACE_ADDRESSES || isDeepStrictEqual(before, addresses)) return
    this.#interfaceAddressCount = count
    if (addresses.length === 0) this.#interfaces.delete(node)
    else this.#interfaces.set(node, addresses)
    this.#last = null
  }

  #linger(name: string, networks: readonly KnownNetwork[]): void {
    this.#lingering.get(name)?.timer.cancel()
    const timer = this.#options.clock.after(LINGER_MS, () => {
      this.#lingering.delete(name)
      this.#last = null
      this.#options.onChange()
    })
    this.#lingering.set(name, { networks, timer })
  }
}
