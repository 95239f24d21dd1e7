// SPDX-License-Identifier: Apache-2.0
import { SIMULATE_FLAGS } from '../../src/programs/cli/simulate/flags.ts'
import { answer } from '../../src/programs/cli/simulate/main.ts'
import { readFlags, type Values } from '../../src/programs/flags/read-flags.ts'

export type Answer = Readonly<{ text: string; status: number }>

type Given = readonly [values: Values<typeof SIMULATE_FLAGS>, args: readonly string[]]

/**
 * Parses a command line of `metallb simulate` into flag values and arguments, ignoring this process's environment
 * variables.
 */
export function simulateArguments(args: readonly string[]): Given {
  return [readFlags(SIMULATE_FLAGS, args, {}, 'PATH...').values, args]
}

/**
 * Runs `metallb simulate` in-process and returns its JSON output and exit status. Paths are relative to the working
 * directory.
 */
export async function simulated(line: string): Promise<Answer> {
  const { pieces, status } = await answer(
    ...simulateArguments([...line.split(' ').filter((word) => word !== ''), '-o', 'json']),
  )
  return { text: [...pieces].join(''), status }
}

/**
 * Parses JSON, but keeps the source text of any number that is not a safe integer, so that 64-bit counters compare
 * exactly.
 */
export function parseExactly(text: string): unknown {
  return JSON.parse(text, function (this: unknown, _key: string, value: unknown, ...rest: readonly unknown[]): unknown {
    return typeof value === 'number' && !Number.isSafeInteger(value) ? JSON.stringify(rest[0]) : value
  })
}
