// SPDX-License-Identifier: Apache-2.0
export type Labels = Readonly<Record<string, string>>

export type Requirement = Readonly<{
  key: string
  operator: 'In' | 'NotIn' | 'Exists' | 'DoesNotExist'
  values: readonly string[]
}>

/**
 * A parsed LabelSelector, in which matchLabels are `In` requirements with one value. Without requirements it matches
 * everything.
 */
export type Selector = Readonly<{ requirements: readonly Requirement[] }>

export const EVERYTHING: Selector = { requirements: [] }

/** Returns whether the labels satisfy every requirement of the selector. */
export function matches(selector: Selector, labels: Labels): boolean {
  return selector.requirements.every((requirement) => satisfies(requirement, labels))
}

/**
 * Returns whether the labels match any of the selectors. An empty list matches everything, as everywhere in metallb.io.
 */
export function matchesAny(selectors: readonly Selector[], labels: Labels): boolean {
  return selectors.length === 0 || selectors.some((selector) => matches(selector, labels))
}

function satisfies({ key, operator, values }: Requirement, labels: Labels): boolean {
  const value = Object.hasOwn(labels, key) ? labels[key] : undefined
  switch (operator) {
    case 'In':
      return value !== undefined && values.includes(value)
    case 'NotIn':
      return value === undefined || !values.includes(value)
    case 'Exists':
      return value !== undefined
    case 'DoesNotExist':
      return value === undefined
  }
}
