// SPDX-License-Identifier: Apache-2.0
export type Labels = Readonly<Record<string, string>>

export type LabelRequirement = Readonly<{
  key: string
  operator: 'In' | 'NotIn' | 'Exists' | 'DoesNotExist'
  values: readonly string[]
}>

/**
 * A parsed LabelSelector, in which matchLabels are `In` requirements with one value. Without requirements it matches
 * everything.
 */
export type Selector = Readonly<{ requirements: readonly LabelRequirement[] }>

export const MATCH_ALL_SELECTOR: Selector = { requirements: [] }

/** Returns whether the labels satisfy every requirement of the selector. */
export function matchesSelector(selector: Selector, labels: Labels): boolean {
  return selector.requirements.every((requirement) => satisfies(requirement, labels))
}

/**
 * Returns whether the labels match any of the selectors. An empty list matches everything, as everywhere in metallb.io.
 */
export function matchesAnySelector(selectors: readonly Selector[], labels: Labels): boolean {
  return selectors.length === 0 || selectors.some((selector) => matchesSelector(selector, labels))
}

function satisfies({ key, operator, values }: LabelRequirement, labels: Labels): boolean {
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
