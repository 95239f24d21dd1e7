// SPDX-License-Identifier: Apache-2.0
/** What the speakers tell in their ConfigurationStates about the networks of the nodes, and the taken addresses in these. */
import { isDeepStrictEqual } from 'node:util'
import { type TakenAddresses, takenAddresses } from '../../ipam/taken.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import type { ObjectEvent } from '../../lib/object.ts'
import type { Model } from '../../model/model.ts'
import { type KnownNetwork, networksIn, type Surrounding, strangersIn } from '../../model/network.ts'

/** While one speaker hands over to another, or its Pod is replaced, nobody tells of a network. Its gateway is still there. */
export const LINGER_MS = 120_000
/** One speaker tells of each network. A stolen speaker can make objects with any names, and further ones are ignored. */
export const MOST_TELLERS = 256

type Options = Readonly<{ namespace: string; clock: Clock; onChange(): void }>

const NOTHING: Surrounding = { networks: [], strangers: [] }

export class KnownNetworks {
  readonly #options: Options
  /** By the name of the ConfigurationState; only of those that tell something. */
  readonly #told = new Map<string, Surrounding>()
  /** By the same name: networks that its speaker no longer tells of. */
  readonly #lingering = new Map<string, Readonly<{ networks: readonly KnownNetwork[]; timer: Timer }>>()
  #last: Readonly<{ nodes: Model['nodes'] | undefined; taken: TakenAddresses }> | null = null

  /** `onChange` is called when `taken` changes without an event. */
  constructor(options: Options) {
    this.#options = options
  }

  /** Takes an event about any object. */
  take({ type, object: { kind, metadata, status } }: ObjectEvent): void {
    const { name, namespace } = metadata
    if (kind !== 'ConfigurationState' || namespace !== this.#options.namespace) return
    const isKnown = this.#told.has(name) || this.#lingering.has(name)
    if (!isKnown && this.#told.size + this.#lingering.size >= MOST_TELLERS) return
    const before = this.#told.get(name) ?? NOTHING
    const now = type === 'applied' ? { networks: networksIn(status), strangers: strangersIn(status) } : NOTHING
    if (isDeepStrictEqual(before, now)) return
    if (isDeepStrictEqual(now, NOTHING)) this.#told.delete(name)
    else this.#told.set(name, now)
    const gone = before.networks.filter(({ prefix }) => !now.networks.some((one) => one.prefix === prefix))
    if (gone.length > 0) this.#linger(name, gone)
    this.#last = null
  }

  /** With the addresses of these Nodes. Returns the same map as long as nothing changes. */
  taken(nodes: Model['nodes'] | undefined): TakenAddresses {
    if (this.#last && this.#last.nodes === nodes) return this.#last.taken
    const told = [...this.#told.values()]
    const networks = [...told, ...this.#lingering.values()].flatMap((one) => one.networks)
    const strangers = told.flatMap((one) => one.strangers)
    this.#last = { nodes, taken: takenAddresses(nodes?.values() ?? [], networks, strangers) }
    return this.#last.taken
  }

  close(): void {
    for (const { timer } of this.#lingering.values()) timer.cancel()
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
