// SPDX-License-Identifier: Apache-2.0
/**
 * Stores a value for each of many names in a status field of bounded size. Names with equal values share one list entry,
 * such as `{ reason: 'noEndpoints', services: ['default/web', 'shop/cart'] }`.
 */

import { replaceControlCharacters } from './control-characters.ts'
import { interleaveByTenant } from './tenant-fair-share.ts'
import { getNestedList, type UnstructuredObject } from './unstructured.ts'

/**
 * Maximum size, in characters of JSON, of a status list that groups Service names by a shared value. It is enough for
 * 10,000 Services, and two such lists fit into one Kubernetes object.
 */
export const MAX_GROUPED_STATUS_LIST_CHARS = 512_000
/** These limits match `maxItems` and `maxLength` in the ConfigurationState CRD. */
const MAX_GROUPS = 2000
const MAX_NAMES = 20_000
const MAX_NAME_LENGTH = 253
const MAX_MESSAGE_LENGTH = 1000
/** Characters that each name adds to a JSON list besides its text: two quotes and a comma. */
const NAME_OVERHEAD = 3
/** Characters that each group adds besides its value and the name of its list: the punctuation in `,"":[]`. */
const GROUP_OVERHEAD = 6

/**
 * Groups object names by their value, to keep a list in a status field compact. Returns one entry for each distinct
 * value, with its names in `namesField`. The order of the input does not matter. If the list would exceed its size
 * limits, names are dropped from the namespaces that have the most.
 */
export function groupNamesByValue<Value extends UnstructuredObject, Field extends string>(
  values: Iterable<readonly [name: string, value: Value]>,
  namesField: Field,
): readonly (Value & Readonly<Record<Field, readonly string[]>>)[]
/** The signature above is an overload, because TypeScript widens a computed key to `string`. */
export function groupNamesByValue(
  values: Iterable<readonly [name: string, value: UnstructuredObject]>,
  namesField: string,
): readonly UnstructuredObject[] {
  // Namespaces take turns, so the names that are dropped at the end belong to the namespaces that have the most.
  const sortedByName = [...values].toSorted(([a], [b]) => (a < b ? -1 : 1))
  const candidates = interleaveByTenant(sortedByName, ([name]) => name).slice(0, MAX_NAMES)

  const groups = new Map<string, Readonly<{ value: UnstructuredObject; names: string[] }>>()
  let totalChars = 0

  for (const [name, value] of candidates) {
    const valueJson = JSON.stringify(value)
    const existingGroup = groups.get(valueJson)

    // The first name with a given value also adds the JSON text of a new group.
    const newGroupChars = existingGroup ? 0 : valueJson.length + namesField.length + GROUP_OVERHEAD
    const addedChars = name.length + NAME_OVERHEAD + newGroupChars
    if (totalChars + addedChars > MAX_GROUPED_STATUS_LIST_CHARS) continue
    if (!existingGroup && groups.size === MAX_GROUPS) continue

    totalChars += addedChars
    if (existingGroup) existingGroup.names.push(name)
    else groups.set(valueJson, { value, names: [name] })
  }

  return Array.from(groups.values(), ({ value, names }) => ({ ...value, [namesField]: names.toSorted() }))
}

/**
 * Parses an untrusted status list in which object names are grouped by a shared value (see `groupNamesByValue`), and
 * returns the value of each name. Skips excess entries and entries for which `parse` returns null.
 */
export function parseNameGroups<Value>(
  groups: readonly unknown[],
  namesField: string,
  parse: (group: unknown) => Value | null,
): Map<string, Value> {
  const values = new Map<string, Value>()
  for (const group of groups.slice(0, MAX_GROUPS)) {
    const value = parse(group)
    if (value === null) continue

    const names = parseObjectNameList(getNestedList(group, namesField), MAX_NAMES - values.size)
    for (const name of names) values.set(name, value)
  }
  return values
}

/**
 * Filters the first `maxCount` items of an untrusted list down to strings that can be an object name, `namespace/name`
 * or an IP address.
 */
export function parseObjectNameList(items: readonly unknown[], maxCount: number): readonly string[] {
  return items.slice(0, maxCount).filter(isObjectName)
}

function isObjectName(item: unknown): item is string {
  return typeof item === 'string' && item.length <= MAX_NAME_LENGTH && /^[\w:][\w.:/-]*$/.test(item)
}

/** Truncates a status message to the length that the CRD allows, and replaces control characters with spaces. */
export function sanitizeStatusMessage(message: string): string {
  return replaceControlCharacters(message.slice(0, MAX_MESSAGE_LENGTH))
}
