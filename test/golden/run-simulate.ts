// SPDX-License-Identifier: Apache-2.0
import { SIMULATE_FLAGS } from '../../src/cli/simulate/flags.ts'
import { runSimulate as answer } from '../../src/cli/simulate/main.ts'
import { type FlagValues, parseFlags } from '../../src/flags/parse.ts'

export type SimulateRunResult = Readonly<{ text: string; status: number }>

type ParsedSimulateArgs = readonly [values: FlagValues<typeof SIMULATE_FLAGS>, args: readonly string[]]

/**
 * Parses a command line of `metallb simulate` into flag values and arguments, ignoring this process's environment
 * variables.
 */
export function parseSimulateArgs(args: readonly string[]): ParsedSimulateArgs {
  return [parseFlags(SIMULATE_FLAGS, args, {}, 'PATH...').values, args]
}

/**
 * Runs `metallb simulate` in-process and returns its JSON output and exit status. Paths are relative to the working
 * directory.
 */
export async function runSimulate(line: string): Promise<SimulateRunResult> {
  const { chunks, status } = await answer(
    ...parseSimulateArgs([...line.split(' ').filter((token) => token !== ''), '-o', 'json']),
  )
  return { text: [...chunks].join(''), status }
}

/**
 * Parses JSON, but keeps the source text of any number that is not a safe integer, so that 64-bit counters compare
 * exactly.
 */
export function parseJsonLossless(text: string): unknown {
  return JSON.parse(text, function (this: unknown, _key: string, value: unknown, ...rest: readonly unknown[]): unknown {
    return typeof value === 'number' && !Number.isSafeInteger(value) ? JSON.stringify(rest[0]) : value
  })
}
