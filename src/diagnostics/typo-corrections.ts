// SPDX-License-Identifier: Apache-2.0
/** Corrects misspelled names and labels in configuration objects. A correction never removes a condition. */
import { isDeepStrictEqual } from 'node:util'
import { findClosestMatch } from '../lib/did-you-mean.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { asRecord, getNestedList, type UnstructuredObject } from '../lib/unstructured.ts'
import type { Labels } from '../model/label-selector.ts'
import type { BGPAdvertisementSpec, IPAddressPoolSpec, LabelSelector } from '../model/resources.generated.ts'
import type { EntriesOf } from '../model/schema.ts'

type ReferringFields = EntriesOf<BGPAdvertisementSpec & IPAddressPoolSpec['serviceAllocation']>

/**
 * The fields that refer to other objects, with their kind. Labels of Services are left out, because tenants choose
 * them.
 */
const NAME_FIELDS = {
  ipAddressPools: 'IPAddressPool',
  peers: 'BGPPeer',
  namespaces: 'Namespace',
} satisfies ReferringFields
const SELECTOR_FIELDS = { ipAddressPoolSelectors: 'IPAddressPool', nodeSelectors: 'Node' } satisfies ReferringFields
/** Longer lists are not written by hand, and comparing them would be slow. */
const MAX_LIST_LENGTH = 32

/**
 * Returns a merge patch that corrects the names and labels in `object` that match nothing, or null if there is nothing
 * to correct. `objects` are all configuration objects, Nodes and Namespaces.
 */
export function buildTypoPatch(
  object: KubeObject,
  objects: readonly KubeObject[],
): Readonly<{ spec: UnstructuredObject }> | null {
  const spec: EntriesOf<IPAddressPoolSpec> = asRecord(object.spec)
  // A pool refers to other objects only in spec.serviceAllocation.
  const isPool = object.kind === 'IPAddressPool'
  const changes = correctFields(isPool ? asRecord(spec.serviceAllocation) : spec, objects)
  if (Object.keys(changes).length === 0) return null
  return { spec: isPool ? { serviceAllocation: changes } : changes }
}

/** Returns those name lists and selector lists of `section` that contain a typo, in their corrected form. */
function correctFields(section: UnstructuredObject, objects: readonly KubeObject[]): UnstructuredObject {
  const changes: Record<string, unknown> = {}
  for (const [field, kind] of Object.entries({ ...NAME_FIELDS, ...SELECTOR_FIELDS })) {
    const given = getNestedList(section, field)
    if (given.length === 0 || given.length > MAX_LIST_LENGTH) continue

    const targets = objects.filter((object) => object.kind === kind).map(({ metadata }) => metadata)
    const names = targets.map((target) => target.name)
    const labels = targets.map((target) => target.labels)
    const corrected =
      field in NAME_FIELDS
        ? correctWords(given.map(String), names)
        : given.map((selector) => correctSelector(asRecord(selector), labels))
    if (!isDeepStrictEqual(corrected, given)) changes[field] = corrected
  }
  return changes
}

/**
 * Corrects the keys and values of a selector to those that exist. `labelSets` holds the labels of each object that the
 * selector could select. Negative expressions stay as they are, because correcting one would exclude more objects.
 */
function correctSelector(selector: LabelSelector, labelSets: readonly Labels[]): LabelSelector {
  const { matchLabels, matchExpressions } = selector
  const keys = [...new Set(labelSets.flatMap(Object.keys))]
  const listValues = (key: string) => [...new Set(labelSets.flatMap((labels) => labels[key] ?? []))]

  const entries = Object.entries(matchLabels ?? {}).map(([given, value]) => {
    const key = correctWord(given, keys)
    // If the selector already has the corrected key, the correction would overwrite that condition.
    const wouldCollide = key !== given && Object.hasOwn(matchLabels ?? {}, key)
    return wouldCollide ? [given, value] : [key, correctWord(value, listValues(key))]
  })

  const expressions = matchExpressions?.map((expression) => {
    if (expression.operator !== 'In' && expression.operator !== 'Exists') return expression
    const key = correctWord(expression.key, keys)
    return {
      ...expression,
      key,
      ...(expression.values && { values: correctWords(expression.values, listValues(key)) }),
    }
  })

  return {
    ...selector,
    ...(matchLabels && { matchLabels: Object.fromEntries(entries) }),
    ...(expressions && { matchExpressions: expressions }),
  }
}

function correctWords(words: readonly string[], existing: readonly string[]): readonly string[] {
  if (words.length > MAX_LIST_LENGTH) return words
  const unused = existing.filter((word) => !words.includes(word))
  return words.map((word) => (existing.includes(word) ? word : correctWord(word, unused)))
}

/**
 * Returns the existing word that was meant, or else the word itself. `node-4` is no misspelling of `node-1`, and of two
 * equally close words neither is chosen.
 */
function correctWord(word: string, existing: readonly string[]): string {
  if (existing.includes(word)) return word

  const candidates = existing.filter((candidate) => extractNumbers(candidate) === extractNumbers(word))
  const closest = findClosestMatch(word, candidates)
  if (closest === undefined) return word

  // If two words are equally close, the search in reverse order finds the other one.
  const isUnambiguous = closest === findClosestMatch(word, candidates.toReversed())
  return isUnambiguous ? closest : word
}

function extractNumbers(word: string): string {
  return (word.match(/\d+/g) ?? []).map(Number).join()
}
