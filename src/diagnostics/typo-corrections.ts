// SPDX-License-Identifier: Apache-2.0
/** Corrects misspelled names and labels in configuration objects. A correction never removes a condition. */
import { isDeepStrictEqual } from 'node:util'
import { findClosestMatch } from '../lib/did-you-mean.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { asRecord, getNestedList, type UnstructuredObject } from '../lib/unstructured.ts'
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

    const vocabulary = getVocabulary(kind, objects)
    const corrected =
      field in NAME_FIELDS
        ? correctWords(given.map(String), vocabulary.names)
        : given.map((selector) => correctSelector(asRecord(selector), vocabulary))
    if (!isDeepStrictEqual(corrected, given)) changes[field] = corrected
  }
  return changes
}

/** Existing words, grouped by the numbers in them, because `node-4` is no misspelling of `node-1`. */
type Words = ReadonlyMap<string, ReadonlySet<string>>

/** The names, the label keys, and the label values by key, of all objects of one kind. */
type Vocabulary = Readonly<{ names: Words; keys: Words; values: ReadonlyMap<string, Words> }>

/** Caches the vocabularies by kind, because the callers look for typos in each of thousands of objects. */
const VOCABULARIES = new WeakMap<readonly KubeObject[], Map<string, Vocabulary>>()

function getVocabulary(kind: string, objects: readonly KubeObject[]): Vocabulary {
  const byKind = VOCABULARIES.get(objects) ?? new Map<string, Vocabulary>()
  const vocabulary = byKind.get(kind) ?? buildVocabulary(objects.filter((object) => object.kind === kind))
  VOCABULARIES.set(objects, byKind.set(kind, vocabulary))
  return vocabulary
}

function buildVocabulary(objects: readonly KubeObject[]): Vocabulary {
  const labels = objects.flatMap(({ metadata }) => Object.entries(metadata.labels))
  const labelsByKey = [...Map.groupBy(labels, ([key]) => key)]
  return {
    names: groupWords(objects.map(({ metadata }) => metadata.name)),
    keys: groupWords(labelsByKey.map(([key]) => key)),
    values: new Map(labelsByKey.map(([key, entries]) => [key, groupWords(entries.map(([, value]) => value))])),
  }
}

function groupWords(words: readonly string[]): Words {
  const groups = [...Map.groupBy(words, extractNumbers)]
  return new Map(groups.map(([numbers, group]) => [numbers, new Set(group)]))
}

/**
 * Corrects the keys and values of a selector to those of the objects that it could select. Negative expressions stay as
 * they are, because correcting one would exclude more objects.
 */
function correctSelector(selector: LabelSelector, { keys, values }: Vocabulary): LabelSelector {
  const { matchLabels, matchExpressions } = selector

  const entries = Object.entries(matchLabels ?? {}).map(([given, value]) => {
    const key = correctWord(given, keys)
    // If the selector already has the corrected key, the correction would overwrite that condition.
    const wouldCollide = key !== given && Object.hasOwn(matchLabels ?? {}, key)
    return wouldCollide ? [given, value] : [key, correctWord(value, values.get(key))]
  })

  const expressions = matchExpressions?.map((expression) => {
    if (expression.operator !== 'In' && expression.operator !== 'Exists') return expression
    const key = correctWord(expression.key, keys)
    return {
      ...expression,
      key,
      ...(expression.values && { values: correctWords(expression.values, values.get(key)) }),
    }
  })

  return {
    ...selector,
    ...(matchLabels && { matchLabels: Object.fromEntries(entries) }),
    ...(expressions && { matchExpressions: expressions }),
  }
}

function correctWords(words: readonly string[], existing: Words | undefined): readonly string[] {
  if (words.length > MAX_LIST_LENGTH) return words
  return words.map((word) => correctWord(word, existing, words))
}

/**
 * Returns the existing word that was meant, or else the word itself. A word in `used` is never chosen as the
 * correction, and of two equally close words neither is chosen.
 */
function correctWord(word: string, existing: Words | undefined, used: readonly string[] = []): string {
  const group = existing?.get(extractNumbers(word))
  if (!group || group.has(word)) return word

  const candidates = [...group].filter((candidate) => !used.includes(candidate))
  const closest = findClosestMatch(word, candidates)
  if (closest === undefined) return word

  // If two words are equally close, the search in reverse order finds the other one.
  const isUnambiguous = closest === findClosestMatch(word, candidates.toReversed())
  return isUnambiguous ? closest : word
}

function extractNumbers(word: string): string {
  return (word.match(/\d+/g) ?? []).map(Number).join()
}
