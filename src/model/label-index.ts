// SPDX-License-Identifier: Apache-2.0
/**
 * Matches many label selectors with many objects without testing every pair.
 *
 * Both indexes work with terms. An object has the terms `key` and `key=value` for each label, and `ANY_TERM`. An `In`
 * or `Exists` requirement can match only an object that has one of its terms, so other objects need not be tested.
 */
import { type Labels, matchesSelector, type Selector } from './label-selector.ts'

/** The term of every object. It stands in for a selector that only excludes labels. */
const ANY_TERM = ''

function listTerms(labels: Labels): readonly string[] {
  const terms = [ANY_TERM]
  for (const [key, value] of Object.entries(labels)) terms.push(key, `${key}=${value}`)
  return terms
}

class ItemsByTerm<T> {
  readonly #items = new Map<string, T[]>()

  add(terms: readonly string[], item: T): void {
    for (const term of terms) {
      const items = this.#items.get(term)
      if (items) items.push(item)
      else this.#items.set(term, [item])
    }
  }

  list(terms: readonly string[]): readonly T[] {
    return terms.flatMap((term) => this.#items.get(term) ?? [])
  }

  /**
   * Returns the terms of one requirement of the selector, so every object that matches has one of these terms. It
   * chooses the requirement whose terms have the fewest items so far.
   */
  chooseTerms({ requirements }: Selector): readonly string[] {
    const choices = requirements.flatMap(({ key, operator, values }) => {
      if (operator === 'In') return [values.map((value) => `${key}=${value}`)]
      return operator === 'Exists' ? [[key]] : []
    })

    const count = (terms: readonly string[]) =>
      terms.reduce((sum, term) => sum + (this.#items.get(term)?.length ?? 0), 0)
    return choices.toSorted((a, b) => count(a) - count(b))[0] ?? [ANY_TERM]
  }
}

type LabeledObject = Readonly<{ name: string; labels: Labels }>

/** Finds objects by name or by label selectors. The objects must not change. */
export class LabelIndex<T extends LabeledObject = LabeledObject> {
  readonly items: readonly T[]
  readonly byName: ReadonlyMap<string, T>
  /** The names of all objects, sorted. */
  readonly names: readonly string[]
  #byTerm: ItemsByTerm<T> | undefined
  /** Earlier results of `select`, because thousands of advertisements may select the same hundreds of nodes. */
  readonly #results = new Map<string, ReadonlySet<string>>()

  constructor(items: Iterable<T>) {
    this.items = [...items]
    this.byName = new Map(this.items.map((item) => [item.name, item]))
    this.names = [...this.byName.keys()].toSorted()
  }

  /** Returns the sorted names of the objects that match any of the selectors. An empty list matches every object. */
  select(selectors: readonly Selector[]): ReadonlySet<string> {
    const key = JSON.stringify(selectors)
    return this.#results.getOrInsertComputed(key, () => new Set(this.#listMatches(selectors)))
  }

  #listMatches(selectors: readonly Selector[]): readonly string[] {
    if (selectors.length === 0) return this.names

    this.#byTerm ??= this.#indexTerms()
    const byTerm = this.#byTerm
    const matches = selectors.flatMap((selector) =>
      byTerm.list(byTerm.chooseTerms(selector)).filter(({ labels }) => matchesSelector(selector, labels)),
    )
    return matches.map(({ name }) => name).toSorted()
  }

  #indexTerms(): ItemsByTerm<T> {
    const byTerm = new ItemsByTerm<T>()
    for (const item of this.items) byTerm.add(listTerms(item.labels), item)
    return byTerm
  }
}

/** Finds the values whose label selectors match an object. */
export class SelectorIndex<T> {
  readonly #byTerm = new ItemsByTerm<Readonly<{ selector: Selector; value: T }>>()

  add(selector: Selector, value: T): void {
    this.#byTerm.add(this.#byTerm.chooseTerms(selector), { selector, value })
  }

  /** Returns the values of all selectors that match the labels, in no particular order. */
  find(labels: Labels): ReadonlySet<T> {
    const matches = this.#byTerm.list(listTerms(labels)).filter(({ selector }) => matchesSelector(selector, labels))
    return new Set(matches.map(({ value }) => value))
  }
}
