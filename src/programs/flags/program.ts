// SPDX-License-Identifier: Apache-2.0
/** Implements what all subcommands of `metallb` share: `--help` and the handling of invalid arguments. */
import { Fault } from '../../lib/fault.ts'
import { writeText } from '../../lib/output.ts'
import type { Flag } from './flag.ts'
import { type Arguments, type Flags, readFlags } from './read-flags.ts'

export type Program = Readonly<{
  /** A one-line description for `--help`. */
  about: string
  /** The usage of the positional arguments, such as `KIND NAME`. */
  words: string
  /** Runs the command. `name` is the command name as the user typed it, and `args` are the arguments after it. */
  start(name: string, args: readonly string[]): Promise<void>
}>

type Plan<F extends Flags> = Readonly<{
  about: string
  /** The usage of the positional arguments; see `parseFlags`. Absent for a daemon. */
  words?: string
  flags: F
  /** Text that is appended to `--help`, such as examples. */
  notes?: string
  run(given: Arguments<F>, args: readonly string[]): Promise<void>
}>

/** Exit status for invalid arguments, as in shells and Go programs. CLI commands also use it for unusable files. */
const UNUSABLE = 2
/** Exit status of a daemon that cannot run. */
const FAILED = 1
const HELP: ReadonlySet<string> = new Set(['--help', '-help', '-h', '--h'])

/**
 * Defines a subcommand that parses its arguments and runs. If it throws an OperationalError, the message is printed to
 * stderr and the exit status is set.
 */
export function program<F extends Flags>(plan: Plan<F>): Program {
  const { about, words = '', flags, run } = plan
  const start = async (name: string, args: readonly string[]): Promise<void> => {
    if (args.some(isHelp)) {
      writeText(helpOf(name, plan))
      return
    }
    try {
      await run(readFlags(flags, args, process.env, plan.words), args)
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      const isFlag = thrown.kind.code === 'badFlag'
      const hint = isFlag ? `(metallb ${name} --help lists what there is)\n` : ''
      writeText(`metallb ${name}: ${thrown.message}\n${hint}`, process.stderr)
      process.exitCode = isFlag || plan.words !== undefined ? UNUSABLE : FAILED
    }
  }
  return { about, words, start }
}

/** Returns whether the argument is `--help`, `-h` or another spelling of them. */
export function isHelp(arg: string): boolean {
  return HELP.has(arg)
}

/** Formats the --help output of a subcommand. */
export function helpOf(name: string, { about, words = '', flags, notes = '' }: Omit<Plan<Flags>, 'run'>): string {
  const rows = Object.entries(flags).map(([flag, kind]) => [leftOf(flag, kind), describe(kind)] as const)
  return `Usage: metallb ${name} [flags] ${words}`.trimEnd() + `\n\n${about}\n\n${columns(rows)}${notes}`
}

/** Formats rows of help text as two aligned, indented columns. */
export function columns(rows: readonly (readonly [left: string, right: string])[]): string {
  const width = Math.max(...rows.map(([left]) => left.length)) + 2
  return rows.map(([left, right]) => `  ${left.padEnd(width)}${right}\n`).join('')
}

function leftOf(name: string, { letter, isSwitch }: Flag<unknown>): string {
  return `${letter === undefined ? '' : `-${letter}, `}--${name}${isSwitch ? '' : ' VALUE'}`
}

function describe({ help, initial, env, idle, shown }: Flag<unknown>): string {
  const isShown = (typeof initial === 'string' && initial !== '') || typeof initial === 'number' || initial === true
  const notes = [
    ...(idle === undefined ? [] : ['no effect here']),
    ...(isShown ? [`default ${shown ?? initial}`] : []),
    ...(env === undefined ? [] : [`env ${env}`]),
  ]
  return notes.length === 0 ? help : `${help} (${notes.join(', ')})`
}
