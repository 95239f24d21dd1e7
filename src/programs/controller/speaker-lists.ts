// SPDX-License-Identifier: Apache-2.0
/** Merges one list from the ConfigurationState status of all speakers (lib/name-groups.ts) into a single index. */

import { isDeepStrictEqual } from 'node:util'
import type { ObjectEvent } from '../../lib/object.ts'
import { listAt } from '../../lib/unchecked.ts'

/**
 * Maximum total size of the cached speaker reports, five times what 10,000 Services need. Further reports are ignored,
 * because a compromised speaker can create objects with arbitrary names.
 */
export const MOST_CHARACTERS = 2_000_000

type Options<Value> = Readonly<{
  namespace: string
  /** Path of the list below `status` in a ConfigurationState. */
  path: readonly string[]
  /** Parses the untrusted list into values keyed by name. */
  parse(groups: readonly unknown[]): ReadonlyMap<string, Value>
  /**
   * Returns whether the node's speaker is alive. Reports of dead speakers are ignored, because they cannot be
   * retracted.
   */
  isLive(node: string): boolean
  /** Called when a speaker changes or removes its report about `name`. */
  onChange?(name: string): void
}>

/** Indexes by name the entries of one list that speakers report in their ConfigurationState status. */
export class SpeakerLists<Value> {
  readonly #options: Options<Value>
  /** Non-empty reports keyed by node, ordered from least to most recently written. */
  readonly #lists = new Map<string, Readonly<{ text: string; sentences: ReadonlyMap<string, Value> }>>()
  #characters = 0

  constructor(options: Options<Value>) {
    this.#options = options
  }

  /** Handles a watch event. Ignores all objects except the ConfigurationStates of speakers. */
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

  /** Returns the most recent report about `name` from a live speaker whose node satisfies `isRunning`. */
  get(name: string, runs: (node: string) => boolean = () => true): Value | undefined {
    let found: Value | undefined
    for (const [node, { sentences }] of this.#lists) {
      if (sentences.has(name) && this.#options.isLive(node) && runs(node)) found = sentences.get(name)
    }
    return found
  }

  /** Returns the most recent report from a live speaker for every name. */
  all(): ReadonlyMap<string, Value> {
    return new Map(
      [...this.#lists].flatMap(([node, { sentences }]) => (this.#options.isLive(node) ? [...sentences] : [])),
    )
  }
}
