// SPDX-License-Identifier: Apache-2.0
/** Implements what the subcommands that start a daemon share: `--help` and the handling of invalid arguments. */
import { OperationalError } from '../lib/errors.ts'
import { writeTerminalSafeOutput } from '../lib/terminal-escape.ts'
import type { Flag } from './flag-types.ts'
import { type FlagSet, type ParsedArguments, parseFlags } from './parse.ts'

export type DaemonCommand = Readonly<{
  name: string
  /** A one-line description for `--help`. */
  description: string
  flags: FlagSet
  /** Runs the command with the arguments after its name. */
  start(args: readonly string[]): Promise<void>
}>

type CommandSpec<F extends FlagSet> = Readonly<{
  name: string
  description: string
  flags: F
  run(parsed: ParsedArguments<F>): Promise<void>
}>

/** Exit status for invalid arguments, as in shells and Go programs. */
const EXIT_USAGE = 2
/** Exit status of a daemon that cannot run. */
const EXIT_FAILURE = 1
const HELP_FLAGS: ReadonlySet<string> = new Set(['--help', '-help', '-h', '--h'])

/**
 * Defines a subcommand that parses its arguments and runs. If it throws an OperationalError, the message is printed to
 * stderr and the exit status is set.
 */
export function defineCommand<F extends FlagSet>(spec: CommandSpec<F>): DaemonCommand {
  const { name, description, flags, run } = spec
  const start = async (args: readonly string[]): Promise<void> => {
    if (args.some(isHelpFlag)) {
      writeTerminalSafeOutput(formatHelp(spec))
      return
    }

    try {
      await run(parseFlags(flags, args, process.env))
    } catch (error) {
      if (!(error instanceof OperationalError)) throw error
      const isFlagError = error.kind.code === 'badFlag'
      const hint = isFlagError ? `(run metallb ${name} --help for usage)\n` : ''
      writeTerminalSafeOutput(`metallb ${name}: ${error.message}\n${hint}`, process.stderr)
      process.exitCode = isFlagError ? EXIT_USAGE : EXIT_FAILURE
    }
  }

  return { name, description, flags, start }
}

/** Returns whether the argument is `--help`, `-h` or another spelling of them. */
function isHelpFlag(arg: string): boolean {
  return HELP_FLAGS.has(arg)
}

/** Formats the --help output of a subcommand. */
export function formatHelp({ name, description, flags }: Omit<CommandSpec<FlagSet>, 'run'>): string {
  const rows = Object.entries(flags).map(
    ([flag, definition]) => [formatFlagSyntax(flag, definition), describeFlag(definition)] as const,
  )
  return `Usage: metallb ${name} [flags]\n\n${description}\n\n${formatHelpColumns(rows)}`
}

/** Formats rows of help text as two aligned, indented columns. */
function formatHelpColumns(rows: readonly (readonly [left: string, right: string])[]): string {
  const width = Math.max(...rows.map(([left]) => left.length)) + 2
  return rows.map(([left, right]) => `  ${left.padEnd(width)}${right}\n`).join('')
}

function formatFlagSyntax(name: string, { isBoolean }: Flag<unknown>): string {
  return `--${name}${isBoolean ? '' : ' VALUE'}`
}

function describeFlag({ help, defaultValue, env, noEffectReason, defaultText }: Flag<unknown>): string {
  const isNonEmptyText = typeof defaultValue === 'string' && defaultValue !== ''
  const showsDefault = isNonEmptyText || typeof defaultValue === 'number' || defaultValue === true

  const annotations: string[] = []
  if (noEffectReason !== undefined) annotations.push('no effect here')
  if (showsDefault) annotations.push(`default ${defaultText ?? defaultValue}`)
  if (env !== undefined) annotations.push(`env ${env}`)

  return annotations.length === 0 ? help : `${help} (${annotations.join(', ')})`
}
