// SPDX-License-Identifier: Apache-2.0
/**
 * Building blocks for the schemas of what another process has written. That process may be compromised or have another
 * version, so sizes are bounded, and a missing field counts as an invalid one.
 */
import * as v from 'valibot'
import { parseObjectNameList, sanitizeStatusMessage } from '../lib/group-names-by-value.ts'
import { asRecord } from '../lib/unstructured.ts'
import { formatIp, parseIp } from '../net/ip.ts'

export type Schema<T> = v.GenericSchema<unknown, T>

/**
 * Returns a schema whose output is the result of `parse`. For a missing field, `parse` is called with null. To reject a
 * value, `parse` returns undefined.
 */
export function parsedBy<T>(parse: (value: unknown) => T | undefined) {
  return v.pipe(
    v.optional(v.unknown(), null),
    v.rawTransform<unknown, T>(({ dataset, addIssue, NEVER }) => {
      const parsed = parse(dataset.value)
      if (parsed !== undefined) return parsed

      addIssue()
      // oxlint-disable-next-line typescript/no-unsafe-never -- valibot ignores the result after an issue
      return NEVER
    }),
  )
}

/** Returns the parsed value, or null if it is invalid. */
export function parseOrNull<T>(schema: Schema<T>, value: unknown): T | null {
  const result = v.safeParse(schema, value, { abortEarly: true })
  return result.success ? result.output : null
}

/** Returns a schema that yields `fallback` for a missing or invalid value. */
export function orElse<T, const Fallback>(schema: Schema<T>, fallback: Fallback) {
  return parsedBy<T | Fallback>((value) => parseOrNull(schema, value) ?? fallback)
}

/** Returns a schema that reads the first `maxItems` items of a list and drops the invalid ones. Anything else is empty. */
export function boundedList<T>(item: Schema<T>, maxItems: number, compare?: (a: NoInfer<T>, b: NoInfer<T>) => number) {
  return parsedBy((value): readonly T[] => {
    const rawItems = Array.isArray(value) ? value.slice(0, maxItems) : []
    const valid = rawItems.map((rawItem) => parseOrNull(item, rawItem)).filter((parsed) => parsed !== null)
    return compare ? valid.toSorted(compare) : valid
  })
}

/** Returns a schema for one line of text that is safe to print, of at most 1,000 characters. Anything else is ''. */
export function boundedText(maxLength?: number) {
  return parsedBy((value) => (typeof value === 'string' ? sanitizeStatusMessage(value.slice(0, maxLength)) : ''))
}

/** A boolean. Any value other than `true` is false. */
export const Flag = parsedBy((value) => value === true)

/** The name of an object, or `namespace/name`. */
export const Name = parsedBy((value) => parseObjectNameList([value], 1)[0])

/** An IP address, in canonical text form. */
export const Address = parsedBy((value) => {
  const ip = typeof value === 'string' ? parseIp(value) : undefined
  return ip ? formatIp(ip) : undefined
})

/** Like `v.object`, but reads a value that is missing or is no object as `{}`, so that each field gets its default. */
export function lenientObject<const Entries extends v.ObjectEntries>(entries: Entries) {
  return v.pipe(v.optional(v.unknown(), null), v.transform<unknown, unknown>(asRecord), v.object(entries))
}

/**
 * A string that is neither truncated nor sanitized. The caller must do that itself, unless it only compares the string.
 * Anything else is ''.
 */
export const RawText = parsedBy((value) => (typeof value === 'string' ? value : ''))

/**
 * Returns a schema that keeps the first `maxItems` strings of a list that `parse` accepts. Unlike in `boundedList`,
 * invalid items do not count. Anything else is empty.
 */
export function firstValidStrings<T>(parse: (text: string) => T | undefined, maxItems: number) {
  return parsedBy((value): readonly T[] =>
    Iterator.from(Array.isArray(value) ? value : [])
      .map((item) => (typeof item === 'string' ? parse(item) : undefined))
      .filter((item) => item !== undefined)
      .take(maxItems)
      .toArray(),
  )
}

/** With `satisfies`, checks that the entries of an object schema are named after fields of `T`. */
export type EntriesOf<T> = Partial<Record<keyof T, unknown>>

/** Parses an object with a schema in which every field has a fallback. Anything else counts as an empty object. */
export function parseWithFallbacks<T>(schema: Schema<T>, value: unknown): T {
  return v.parse(schema, asRecord(value))
}

/** A list whose length and items are not checked yet. Anything else is empty. */
export const RawList = parsedBy((value): readonly unknown[] => (Array.isArray(value) ? value : []))

/** A positive integer. Anything else is 0. */
export const Count = orElse(v.pipe(v.number(), v.safeInteger(), v.minValue(1)), 0)

/** Returns a schema like `boundedList` for a list that is already bounded, or whose author is trusted. */
export function listOf<T>(item: Schema<T>) {
  return boundedList(item, Number.POSITIVE_INFINITY)
}

/** The strings of a list that is already bounded, or whose author is trusted. */
export const Strings = listOf(v.string())

/** An object whose fields are not checked yet. Anything else is empty. */
export const RawObject = parsedBy(asRecord)

/** A field that may be missing and is passed on or compared as it is. */
export const RawValue = v.optional(v.unknown())

/** A number, or a string that contains one. A missing value is NaN. */
export const Numeric = parsedBy((value) => (typeof value === 'object' ? Number.NaN : Number(value)))
