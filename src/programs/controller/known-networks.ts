// SPDX-License-Identifier: Apache-2.0
/** What the speakers tell in their ConfigurationStates about the networks of the nodes, and the taken addresses in these. */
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

/** While one speaker hands over to another, or its Pod is replaced, nobody tells of a network. Its gateway is still there. */
export const LINGER_MS = 120_000
/** One speaker tells of each network. A stolen speaker can make objects with any names, and further ones are ignored. */
export const MOST_TELLERS = 256
/** Of all nodes together. Every speaker reports its interfaces, so these do not count towards MOST_TELLERS. */
export const MAX_TOTAL_INTERFACE_ADDRESSES = 20_000
const SPEAKER_PREFIX = 'speaker-'

/** What a speaker reports if it is the first of a network. */
type NetworkReport = Omit<Surrounding, 'interfaceAddresses'>

/** The networks in which the speaker of `node` probes new pools, and the pools that it has probed. */
export type ProbeProgress = Pick<Surrounding, 'probedNetworks' | 'probedPools'> & Readonly<{ node: string }>

type Options = Readonly<{ namespace: string; clock: Clock; onChange(): void }>

const NOTHING: NetworkReport = { networks: [], strangers: [], probedNetworks: [], probedPools: [] }

export class KnownNetworks {
  readonly #options: Options
  /** By the name of the ConfigurationState; only of those that tell something. */
  readonly #told = new Map<string, NetworkReport>()
  /** By the same name: networks that its speaker no longer tells of. */
  readonly #lingering = new Map<string, Readonly<{ networks: readonly KnownNetwork[]; timer: Timer }>>()
  /** By the name of the node; only of those that report some. */
  readonly #interfaces = new Map<string, readonly InterfaceAddress[]>()
  #interfaceAddressCount = 0
  #last: Readonly<{ model: ConfiguredHosts | null; taken: TakenAddresses }> | null = null

  /** `onChange` is called when `taken` changes without an event. */
  constructor(options: Options) {
    this.#options = options
  }

  /** Takes an event about any object. */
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

  /** With the addresses of the Nodes and BGPPeers of `model`. Returns the same map as long as nothing changes. */
  taken(model: ConfiguredHosts | null): TakenAddresses {
    if (this.#last && this.#last.model === model) return this.#last.taken
    const told = [...this.#told.values()]
    const networks = [...told, ...this.#lingering.values()].flatMap((one) => one.networks)
    const answers = told.flatMap((one) => one.strangers)
    const interfaces = this.#interfaces.entries().filter(([node]) => model?.nodes.has(node))
    this.#last = { model, taken: takenAddresses(model, networks, { answers, interfaces }) }
    return this.#last.taken
  }

  /** Lists the speakers that probe new pools. */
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
