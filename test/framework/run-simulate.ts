// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { SimulateCommand } from '../../src/cli/commands/offline.ts'
import { createProgram } from '../../src/cli/commands/program.ts'
import type { SimulateCommandLine } from '../../src/cli/simulate/arguments.ts'
import { runSimulate as answer } from '../../src/cli/simulate/main.ts'

export type SimulateRunResult = Readonly<{ text: string; status: number }>

/** Parses the arguments of `metallb simulate` with the real command tree. Throws a CommanderError if they are invalid. */
export function parseSimulateArgs(args: readonly string[]): SimulateCommandLine {
  const program = createProgram('metallb')
  const simulate = program.commands.find((command) => command instanceof SimulateCommand)
  assert.ok(simulate)
  simulate.action(() => {})
  for (const command of [program, simulate]) command.configureOutput({ writeErr: () => {} })
  program.parse(['simulate', ...args], { from: 'user' })
  return simulate.getCommandLine()
}

/**
 * Runs `metallb simulate` in-process and returns its JSON output and exit status. Paths are relative to the working
 * directory.
 */
export async function runSimulate(line: string): Promise<SimulateRunResult> {
  const { chunks, status } = await answer(
    parseSimulateArgs([...line.split(' ').filter((token) => token !== ''), '-o', 'json']),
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
