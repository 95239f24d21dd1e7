// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks on which interfaces this node answers for each claimed address. It *yields* an address on an interface if
 * another speaker answers in its place, and then neither answers nor announces there.
 */
import { Listeners } from '../lib/listeners.ts'
import type { LinkMonitor } from '../net/links.ts'
import type { AddressClaim } from './claimed-address-table.ts'
import { isSelected } from './interface-networks.ts'

type Interfaces = AddressClaim['interfaces']

/** The names of the interfaces on which each address is yielded. The node need not claim these addresses yet. */
export type YieldedAddresses = ReadonlyMap<string, ReadonlySet<string>>

export class AnswerTable {
  readonly #links: Pick<LinkMonitor, 'list'>
  /** What the fast path was last told. */
  readonly #answered = new Map<string, Interfaces>()
  readonly #listeners = new Listeners()
  #yielded: YieldedAddresses = new Map()

  constructor(links: Pick<LinkMonitor, 'list'>) {
    this.#links = links
  }

  /** Adds a listener that is called when a claimed address has been yielded or taken back. */
  onYieldChange(listener: () => void): void {
    this.#listeners.add(listener)
  }

  /** Records the interfaces on which the fast path answers for an address. Null means that it is not claimed. */
  record(ip: string, interfaces: Interfaces | null): void {
    if (interfaces) this.#answered.set(ip, interfaces)
    else this.#answered.delete(ip)
  }

  listAddresses(): MapIterator<string> {
    return this.#answered.keys()
  }

  isAnswered(ip: string, name: string): boolean {
    return isSelected(this.#answered.get(ip) ?? [], name)
  }

  /** Returns whether an address is yielded on any interface. */
  isYielded(ip: string): boolean {
    return this.#yielded.has(ip)
  }

  /** Replaces the yielded addresses. Returns the claimed ones for which that changes anything. */
  setYielded(yielded: YieldedAddresses): readonly string[] {
    const before = this.#yielded
    this.#yielded = yielded

    const none = new Set<string>()
    const claimed = new Set([...before.keys(), ...yielded.keys()]).intersection(this.#answered)
    const changed = [...claimed].filter(
      (ip) => (before.get(ip) ?? none).symmetricDifference(yielded.get(ip) ?? none).size > 0,
    )

    if (changed.length > 0) this.#listeners.emit()
    return changed
  }

  /** Returns the selected interfaces of an address, without those on which it is yielded. */
  omitYielded(ip: string, selected: Interfaces): Interfaces {
    const yielded = this.#yielded.get(ip)
    if (!yielded) return selected

    const names = selected === 'all' ? this.#links.list().map(({ name }) => name) : selected
    return names.filter((name) => !yielded.has(name))
  }
}
