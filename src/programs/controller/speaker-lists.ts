// SPDX-License-Identifier: Apache-2.0
/** One list that speakers keep in their ConfigurationStates (../../lib/name-groups.ts), of all speakers together. */

import { isDeepStrictEqual } from 'node:util'
import type { ObjectEvent } from '../../lib/object.ts'
import { listAt } from '../../lib/unchecked.ts'

/** Five times what 10,000 Services need. A stolen speaker can make objects with any names, and further ones are ignored. */
export const MOST_CHARACTERS = 2_000_000

type Options<Value> = Readonly<{
  namespace: string
  /** The path of the list below `status`. */
  path: readonly string[]
  /** Returns the values by name from the untrusted list. */
  parse(groups: readonly unknown[]): ReadonlyMap<string, Value>
  /** Whether the words of this node's speaker count: a dead one cannot take them back. */
  isLive(node: string): boolean
  /** A speaker says something else about this name, or nothing any more. */
  onChange?(name: string): void
}>

export class SpeakerLists<Value> {
  readonly #options: Options<Value>
  /** By node, the latest writer last; only of those that list something. */
  readonly #lists = new Map<string, Readonly<{ text: string; sentences: ReadonlyMap<string, Value> }>>()
  #characters = 0

  constructor(options: Options<Value>) {
    this.#options = options
  }

  /** Takes an event about any object. */
  take({ type, object }: ObjectEvent): void {
    const { namespace, path, parse, onChange } = this.#options
    if (object.kind !== 'ConfigurationState' || object.metadata.namespace !== namespace) return
    const [, node] = /^speaker-(.+)/.exec(object.metadata.name) ?? []
    if (node === undefined) return
    const groups = type === 'applied' ? listAt(object, 'status', ...path) : []
    const [before, text] = [this.#lists.get(node), groups.length === 0 ? '' : JSON.stringify(groups)]
    if (text === (before?.text ?? '')) return
    this.#lists.delete(node)
    this.#characters -= before?.text.length ?? 0
    const sentences = parse(this.#characters + text.length <= MOST_CHARACTERS ? groups : [])
    if (sentences.size > 0) {
      this.#lists.set(node, { text, sentences })
      this.#characters += text.length
    }
    for (const name of new Set([...(before?.sentences.keys() ?? []), ...sentences.keys()])) {
      if (!isDeepStrictEqual(before?.sentences.get(name), sentences.get(name))) onChange?.(name)
    }
  }

  /** The latest sentence of a live speaker about this name, among the nodes for which `runs` holds. */
  get(name: string, runs: (node: string) => boolean = () => true): Value | undefined {
    let found: Value | undefined
    for (const [node, { sentences }] of this.#lists) {
      if (sentences.has(name) && this.#options.isLive(node) && runs(node)) found = sentences.get(name)
    }
    return found
  }

  /** The same for all names. */
  all(): ReadonlyMap<string, Value> {
    return new Map(
      [...this.#lists].flatMap(([node, { sentences }]) => (this.#options.isLive(node) ? [...sentences] : [])),
    )
  }
}
