// SPDX-License-Identifier: Apache-2.0
/** Applies the limits of `lib/object-limits.ts` to the fields of one object, and records which fields exceed them. */
import { LIMITS, type LimitedField } from '../lib/object-limits.ts'
import { isRecord } from '../lib/unchecked.ts'
import type { Strings } from './strings.ts'

/** Enough for any IP address, prefix, label value, port name or keyword of the Kubernetes API. */
const MAX_SCALAR_CHARS = 64

/** Use a new one for each object. */
export class Limiter {
  /** The fields that have exceeded their limits so far. */
  readonly truncated: LimitedField[] = []
  readonly strings: Strings

  constructor(strings: Strings) {
    this.strings = strings
  }

  /** Returns whether a field of this size is within its limit. If not, the field is recorded as truncated. */
  fits(field: LimitedField, { items = 0, chars = 0 }): boolean {
    const isWithin = items <= LIMITS[field].items && chars <= LIMITS[field].chars
    if (!isWithin) this.mark(field)
    return isWithin
  }

  mark(field: LimitedField): void {
    if (!this.truncated.includes(field)) this.truncated.push(field)
  }

  /**
   * Bounds a value that should be a string, number or boolean. A longer string ends in an ellipsis, so that it cannot be
   * mistaken for a valid value. A list or map loses its content and keeps its type, which the model reports.
   */
  scalar(value: unknown, maxChars = MAX_SCALAR_CHARS): unknown {
    if (typeof value !== 'string') return Array.isArray(value) ? [] : isRecord(value) ? {} : value
    return this.strings.share(value.length <= maxChars ? value : copyString(`${value.slice(0, maxChars)}…`))
  }

  /** Keeps the first items of a list, each reduced by `trim`. `limit` is a field, or a count that no decision depends on. */
  list(value: unknown, limit: LimitedField | number, trim = (item: unknown) => this.scalar(item)): unknown {
    if (!Array.isArray(value)) return this.scalar(value)
    if (typeof limit === 'string') this.fits(limit, { items: value.length })
    return value.slice(0, typeof limit === 'string' ? LIMITS[limit].items : limit).map((item) => trim(item))
  }

  /** Keeps these fields of a map, each as a scalar. */
  record(value: unknown, keys: readonly string[]): unknown {
    if (!isRecord(value)) return this.scalar(value)
    return Object.fromEntries(keys.flatMap((key) => (value[key] === undefined ? [] : [[key, this.scalar(value[key])]])))
  }

  /** Returns the entries of a map if they fit, and otherwise none: a part of the labels could match the wrong selector. */
  allOrNone<Entry extends MapEntry>(field: LimitedField, entries: readonly Entry[]): readonly Entry[] {
    const chars = entries.reduce((sum, entry) => sum + measureEntry(entry), 0)
    return this.fits(field, { items: entries.length, chars }) ? entries : []
  }

  /**
   * Returns as many items as fit into the limit of the field, in their original order. Our own items are chosen first, then the
   * shortest. The caller decides whether the loss of the others counts as truncation.
   */
  choose<Item>(field: LimitedField, items: readonly Item[], { measure, isOurs }: Ranking<Item>): readonly Item[] {
    const limit = LIMITS[field]
    if (items.length <= limit.items && items.reduce((sum, item) => sum + measure(item), 0) <= limit.chars) return items
    const ranked = items
      .map((item, index) => ({ index, rank: isOurs(item) ? 0 : 1, chars: measure(item) }))
      .toSorted((a, b) => a.rank - b.rank || a.chars - b.chars)
    const chosen = new Set<number>()
    let charsLeft: number = limit.chars
    for (const { index, chars } of ranked) {
      if (chars > charsLeft || chosen.size === limit.items) continue
      chosen.add(index)
      charsLeft -= chars
    }
    return items.filter((_, index) => chosen.has(index))
  }
}

type MapEntry = readonly [key: string, value: unknown]
type Ranking<Item> = Readonly<{ measure: (item: Item) => number; isOurs: (item: Item) => boolean }>

/** Returns the characters of the key and the value. */
export function measureEntry([key, value]: MapEntry): number {
  return key.length + (typeof value === 'string' ? value.length : measureJson(value))
}

/** Returns the characters of the value as JSON; 0 for undefined. */
export function measureJson(value: unknown): number {
  return JSON.stringify(value)?.length ?? 0
}

/** In V8, the result of `slice` or `trim` points into the original string and keeps all of it alive. A copy does not. */
export function copyString(text: string): string {
  return Buffer.from(text).toString()
}
