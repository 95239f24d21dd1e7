// SPDX-License-Identifier: Apache-2.0
/** Parses command lines with the CLI's real command tree, without running the commands. */
import { type Command, CommanderError } from 'commander'
import { createProgram, isVersionRequest, listCommands } from '../../src/cli/commands/program.ts'

export type ParsedCommandLine = Readonly<{
  isValid: boolean
  /** The command that would run. It is undefined for a usage error and for `--help`. */
  command: Command | undefined
  stdout: string
  stderr: string
}>

/** Parses the arguments of `programName` (`metallb` or `kubectl metallb`), and captures what commander prints. */
export function parseCommandLine(programName: string, args: readonly string[]): ParsedCommandLine {
  const result = { isValid: true, command: undefined as Command | undefined, stdout: '', stderr: '' }
  if (isVersionRequest(args)) return result

  const program = createProgram(programName)
  for (const command of listCommands(program)) {
    command.configureOutput({
      writeOut: (text) => {
        result.stdout += text
      },
      writeErr: (text) => {
        result.stderr += text
      },
    })

    const isGroup = command.commands.length > 0 && command.registeredArguments.length === 0
    if (isGroup || command.name() === 'help') continue

    command.action(() => {
      result.command = command
    })
  }

  try {
    program.parse(args, { from: 'user' })
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error
    result.isValid = error.exitCode === 0
  }
  return result
}
