// SPDX-License-Identifier: Apache-2.0
/** Helpers for defining commands with `commander`. They load nothing that `--help` does not need. */
import { Command, InvalidArgumentError, Option } from 'commander'
import { parseDuration } from '../../model/duration.ts'
import type { CommandContext } from '../command-context.ts'

/** What the arguments of a command are completed with. */
export type CompletionKind = 'service' | 'node' | 'pool' | 'peer' | 'globalService' | 'context' | 'file'

export type CommandHelp = Readonly<{
  /** One line for the list of commands. */
  summary: string
  /** Paragraphs for the command's own help and for the command reference. */
  description: string
  /** What the exit statuses mean for this command, if there is more to say than the default. */
  exitStatus?: string
  /** `args` is the command line after the program's name. */
  examples: readonly Readonly<{ comment: string; args: string }>[]
  /** The object names that complete each positional argument. The last entry also applies to further arguments. */
  completes?: readonly CompletionKind[]
}>

/** A command with the metadata from which help, completion and the command reference are generated. */
export class DocumentedCommand extends Command {
  readonly documentation: CommandHelp

  constructor(name: string, documentation: CommandHelp) {
    super(name)
    this.documentation = documentation
    this.summary(documentation.summary).description(documentation.description)
  }
}

/**
 * Runs the implementation of a command and sets the exit status that it resolves with. An OperationalError is printed
 * with its cause, and results in exit status 2.
 */
export async function runCommand(command: Command, run: (context: CommandContext) => Promise<number>): Promise<void> {
  const { runWithProcessContext } = await import('../process-context.ts')
  await runWithProcessContext(command, run)
}

/** Creates an option whose value is a duration such as `30s` or `1m30s`, or a number of seconds. It yields milliseconds. */
export function createDurationOption(flags: string, description: string, defaultValue?: string): Option {
  const option = new Option(flags, description).argParser(parseDurationArgument)
  return defaultValue === undefined ? option : option.default(parseDurationArgument(defaultValue), defaultValue)
}

/** Creates `-o, --output`. The first format is the default. */
export function createOutputOption(formats: readonly [string, ...string[]]): Option {
  return new Option('-o, --output <format>', 'output format').choices(formats).default(formats[0])
}

/** Creates `--dry-run[=client|server|none]` as in kubectl. It yields `client`, `server` or `none`. */
export function createDryRunOption(description: string): Option {
  return new Option('--dry-run [mode]', description)
    .choices(['none', 'client', 'server'])
    .preset('client')
    .default('none')
}

export type DryRunMode = 'none' | 'client' | 'server'

function parseDurationArgument(text: string): number {
  const durationMs = parseDuration(/^\d+$/.test(text) ? `${text}s` : text)
  if (durationMs !== undefined && durationMs >= 0) return durationMs
  throw new InvalidArgumentError('Expected a duration such as 500ms, 30s or 2m.')
}
