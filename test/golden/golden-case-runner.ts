// SPDX-License-Identifier: Apache-2.0
/** Runs `metallb simulate` in-process for a golden case and compares its JSON with the expected result. */
import { runSimulate } from '../../src/cli/simulate/main.ts'
import { parseJsonLossless, parseSimulateArgs } from '../framework/run-simulate.ts'
import type { GoldenCase } from './golden-case-loader.ts'

/** Returns the parsed JSON that `metallb simulate` prints for a golden case's arguments. */
export async function runGoldenCase({ args }: Pick<GoldenCase, 'args'>): Promise<unknown> {
  const { chunks } = await runSimulate(parseSimulateArgs([...args, '-o', 'json']))
  return parseJsonLossless([...chunks].join(''))
}

/**
 * Returns `actual` reduced recursively to the keys that `expected` has, so that a golden case does not depend on
 * message wording or unrelated fields. Arrays keep their length, so an extra item still fails the comparison.
 */
export function pickExpectedKeys(actual: unknown, expected: unknown): unknown {
  if (Array.isArray(actual) && Array.isArray(expected)) {
    return actual.map((item, at) => pickExpectedKeys(item, expected[at]))
  }
  if (!isRecord(actual) || !isRecord(expected)) return actual
  const kept = Object.entries(actual).filter(([key]) => Object.hasOwn(expected, key))
  return Object.fromEntries(kept.map(([key, value]) => [key, pickExpectedKeys(value, expected[key])]))
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
