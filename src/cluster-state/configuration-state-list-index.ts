// SPDX-License-Identifier: Apache-2.0
/**
 * Merges a list that every speaker reports in its ConfigurationState status into a single index for the controller. See
 * lib/group-names-by-value.ts for the format of the list.
 */

import { isDeepStrictEqual } from 'node:util'
import type { ObjectWatchEvent } from '../lib/kube-object.ts'
import { getNestedList } from '../lib/unstructured.ts'

/**
 * Maximum total size of the lists that the controller caches from the speakers' ConfigurationStates, five times what
 * 10,000 Services need. Further reports are ignored, because a compromised speaker can create objects with arbitrary
 * names.
 */
export const MAX_CACHED_SPEAKER_REPORT_CHARS = 2_000_000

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

/** Merges a list that every speaker reports in its ConfigurationState status, and indexes its entries by name. */
export class ConfigurationStateListIndex<Value> {
  readonly #options: Options<Value>
  /** Non-empty reports keyed by node, ordered from least to most recently written. */
  readonly #reports = new Map<string, Readonly<{ text: string; values: ReadonlyMap<string, Value> }>>()
  #totalChars = 0

  constructor(options: Options<Value>) {
    this.#options = options
  }

  /** Handles a watch event. Ignores all objects except the ConfigurationStates of speakers. */
  onEvent({ type, object }: ObjectWatchEvent): void {
    const { namespace, path, parse, onChange } = this.#options
    if (object.kind !== 'ConfigurationState' || object.metadata.namespace !== namespace) return
    const [, node] = /^speaker-(.+)/.exec(object.metadata.name) ?? []
    if (node === undefined) return
    const groups = type === 'applied' ? getNestedList(object, 'status', ...path) : []
    const [before, text] = [this.#reports.get(node), groups.length === 0 ? '' : JSON.stringify(groups)]
    if (text === (before?.text ?? '')) return
    this.#reports.delete(node)
    this.#totalChars -= before?.text.length ?? 0
    const values = parse(this.#totalChars + text.length <= MAX_CACHED_SPEAKER_REPORT_CHARS ? groups : [])
    if (values.size > 0) {
      this.#reports.set(node, { text, values })
      this.#totalChars += text.length
    }
    for (const name of new Set([...(before?.values.keys() ?? []), ...values.keys()])) {
      if (!isDeepStrictEqual(before?.values.get(name), values.get(name))) onChange?.(name)
    }
  }

  /** Returns the most recent report about `name` from a live speaker whose node satisfies `isRunning`. */
  get(name: string, isRunning: (node: string) => boolean = () => true): Value | undefined {
    let found: Value | undefined
    for (const [node, { values }] of this.#reports) {
      if (values.has(name) && this.#options.isLive(node) && isRunning(node)) found = values.get(name)
    }
    return found
  }
}
