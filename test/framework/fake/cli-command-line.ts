// SPDX-License-Identifier: Apache-2.0
/** Runs a command line of `kubectl metallb` in this process, which is much faster than starting the CLI. */
import { CommanderError } from 'commander'
import { type CommandRunner, setCommandRunner } from '../../../src/cli/commands/define-command.ts'
import { createProgram, listCommands, PLUGIN_NAME } from '../../../src/cli/commands/program.ts'
import { EXIT_CODE } from '../../../src/cli/exit-codes-and-output.ts'
import type { FakeCommandContext } from './cli-context.ts'

/** The plugin's commands that send no request to an API server by default, in the order of the help. */
export const COMMANDS_WITHOUT_CLUSTER = [
  'simulate',
  'prefix-list',
  'control-plane key',
  'control-plane manifest',
  'control-plane status',
  'help',
]

/** Returns the names of the commands that the plugin's help lists, such as `status` and `fleet drain`. */
export function listPluginCommands(): string[] {
  const program = createProgram(PLUGIN_NAME)
  const help = program.createHelp()
  return help.visibleCommands(program).flatMap((command) => {
    const children = help.visibleCommands(command).map((child) => `${command.name()} ${child.name()}`)
    return children.length > 0 ? children : command.name()
  })
}

/** Returns the plugin's commands that none of the command lines runs. */
export function listUncoveredCommands(lines: readonly string[]): string[] {
  return listPluginCommands().filter((name) => !lines.some((line) => `${line} `.startsWith(`${name} `)))
}

/**
 * Parses a command line, runs its command and returns the exit status. The output is recorded in `context`. By default
 * the command runs against the fake clusters and the fake clock of `context`.
 */
export async function runCommandLine(
  context: FakeCommandContext,
  args: readonly string[],
  execute: (...parameters: Parameters<CommandRunner>) => Promise<number> = (_command, run) => context.run(run),
): Promise<number> {
  const program = createProgram(PLUGIN_NAME)
  let status: number = EXIT_CODE.ok
  setCommandRunner(program, async (command, run) => {
    status = await execute(command, run)
  })

  for (const command of listCommands(program)) {
    command.configureOutput({ writeOut: context.io.write, writeErr: (text) => context.io.warn(text.trimEnd()) })
  }

  try {
    await program.parseAsync(args, { from: 'user' })
    return status
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT_CODE.ok : EXIT_CODE.fatal
    throw error
  }
}
