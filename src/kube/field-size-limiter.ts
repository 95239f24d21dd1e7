// SPDX-License-Identifier: Apache-2.0
/**
 * Applies the size limits of `lib/cached-field-size-limits.ts` to the fields of one Kubernetes object, and records
 * which fields exceed them.
 */
import { CACHED_FIELD_SIZE_LIMITS, type SizeLimitedField } from '../lib/cached-field-size-limits.ts'
import { isRecord } from '../lib/unstructured.ts'
import type { StringInterner } from './string-interner.ts'

/**
 * Default length limit of a string field. It fits any IP address, prefix, label value, port name or enum value of the
 * Kubernetes API.
 */
const MAX_SCALAR_CHARS = 64

/**
 * Enforces the per-field size limits on one Kubernetes object and records the truncated fields. Create a new instance
 * for each object.
 */
export class FieldSizeLimiter {
  /** The fields that have exceeded their limits so far. */
  readonly truncated: SizeLimitedField[] = []
  readonly interner: StringInterner

  constructor(interner: StringInterner) {
    this.interner = interner
  }

  /** Reports whether a field of the given size is within its limit. If not, the field is recorded as truncated. */
  fits(field: SizeLimitedField, { items = 0, chars = 0 }): boolean {
    const isWithin = items <= CACHED_FIELD_SIZE_LIMITS[field].items && chars <= CACHED_FIELD_SIZE_LIMITS[field].chars
    if (!isWithin) this.markTruncated(field)
    return isWithin
  }

  markTruncated(field: SizeLimitedField): void {
    if (!this.truncated.includes(field)) this.truncated.push(field)
  }

  /**
   * Bounds a value that should be a string, number or boolean. An overlong string is cut and ends in an ellipsis, so
   * that it cannot be mistaken for a valid value. An array or object is emptied but keeps its type, so that validation
   * can report it.
   */
  limitScalar(value: unknown, maxChars = MAX_SCALAR_CHARS): unknown {
    if (typeof value === 'string') {
      const bounded = value.length <= maxChars ? value : copyStringToReleaseParent(`${value.slice(0, maxChars)}…`)
      return this.interner.intern(bounded)
    }
    if (Array.isArray(value)) return []
    if (isRecord(value)) return {}
    return value
  }

  /**
   * Returns the first items of an array, each reduced by `trim`. `limit` is a field with a defined limit, or a plain
   * count if truncation need not be recorded.
   */
  limitList(
    value: unknown,
    limit: SizeLimitedField | number,
    trim = (item: unknown) => this.limitScalar(item),
  ): unknown {
    if (!Array.isArray(value)) return this.limitScalar(value)

    const maxItems = typeof limit === 'string' ? CACHED_FIELD_SIZE_LIMITS[limit].items : limit
    if (typeof limit === 'string' && value.length > maxItems) this.markTruncated(limit)
    return value.slice(0, maxItems).map((item) => trim(item))
  }

  /** Returns the given keys of an object, each bounded as a scalar. */
  limitRecord(value: unknown, keys: readonly string[]): unknown {
    if (!isRecord(value)) return this.limitScalar(value)
    return Object.fromEntries(
      keys.flatMap((key) => (value[key] === undefined ? [] : [[key, this.limitScalar(value[key])]])),
    )
  }

  /**
   * Returns all entries of a map if they fit the limit, and otherwise none, because a subset of labels could match the
   * wrong selector.
   */
  keepAllOrNone<Entry extends MapEntry>(field: SizeLimitedField, entries: readonly Entry[]): readonly Entry[] {
    const chars = entries.reduce((sum, entry) => sum + measureMapEntryChars(entry), 0)
    return this.fits(field, { items: entries.length, chars }) ? entries : []
  }

  /**
   * Returns as many items as fit the field's limit, in their original order. Preferred (MetalLB's) items are selected
   * first, then the shortest. The caller decides whether dropping the rest is recorded as truncation.
   */
  selectWithinLimit<Item>(
    field: SizeLimitedField,
    items: readonly Item[],
    { measure, isPreferred }: ItemRanking<Item>,
  ): readonly Item[] {
    const limit = CACHED_FIELD_SIZE_LIMITS[field]
    const isWithinLimit =
      items.length <= limit.items && items.reduce((sum, item) => sum + measure(item), 0) <= limit.chars
    if (isWithinLimit) return items

    const ranked = items
      .map((item, index) => ({ index, preference: isPreferred(item) ? 1 : 0, chars: measure(item) }))
      .toSorted((a, b) => b.preference - a.preference || a.chars - b.chars)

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
type ItemRanking<Item> = Readonly<{ measure: (item: Item) => number; isPreferred: (item: Item) => boolean }>

/** Returns the combined length of a map entry's key and value, in characters. */
export function measureMapEntryChars([key, value]: MapEntry): number {
  return key.length + (typeof value === 'string' ? value.length : measureJsonChars(value))
}

/** Returns the length of a value serialized as JSON, or 0 for undefined. */
export function measureJsonChars(value: unknown): number {
  return JSON.stringify(value)?.length ?? 0
}

/**
 * Returns an independent copy of a string. In V8, the result of `slice` or `trim` references the original string and
 * keeps all of it in memory.
 */
export function copyStringToReleaseParent(text: string): string {
  return Buffer.from(text).toString()
}
