// SPDX-License-Identifier: Apache-2.0
/** Runs `metallb simulate` in-process for a golden case and compares its JSON with the expected result. */
import { isDeepStrictEqual } from 'node:util'
import { answer } from '../../src/programs/cli/simulate/main.ts'
import type { RuleWorld } from './rule-worlds.ts'
import { parseExactly, simulateArguments } from './simulate.ts'

/** Returns the parsed JSON that `metallb simulate` prints for a golden case's arguments. */
export async function outcomeOf({ args }: Pick<RuleWorld, 'args'>): Promise<unknown> {
  const { pieces } = await answer(...simulateArguments([...args, '-o', 'json']))
  return parseExactly([...pieces].join(''))
}

/**
 * Returns `actual` reduced recursively to the keys that `expected` has, so that a golden case does not depend on
 * message wording or unrelated fields. Arrays keep their length, so an extra item still fails the comparison.
 */
export function partOf(actual: unknown, expected: unknown): unknown {
  if (Array.isArray(actual) && Array.isArray(expected)) return actual.map((item, at) => partOf(item, expected[at]))
  if (!isFields(actual) || !isFields(expected)) return actual
  const kept = Object.entries(actual).filter(([key]) => Object.hasOwn(expected, key))
  return Object.fromEntries(kept.map(([key, value]) => [key, partOf(value, expected[key])]))
}

/**
 * Reports whether a golden case produces its expected result. A thrown error, such as a failed assertion, is a failure.
 */
export async function comesOut(world: RuleWorld): Promise<boolean> {
  try {
    return isDeepStrictEqual(partOf(await outcomeOf(world), world.expected), world.expected)
  } catch {
    return false
  }
}

function isFields(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
