// SPDX-License-Identifier: Apache-2.0
/** What the programs of `metallb` have in common: `--help`, and one answer to wrong arguments. */
import { Fault } from '../../lib/fault.ts'
import { writeText } from '../../lib/output.ts'
import type { Flag } from './flag.ts'
import { type Arguments, type Flags, readFlags } from './read-flags.ts'

export type Program = Readonly<{
  /** One sentence, for `--help`. */
  about: string
  /** What the user writes behind the name, such as `KIND NAME`. */
  words: string
  /** `name` is the one that the user wrote, and `args` are the arguments behind it. */
  start(name: string, args: readonly string[]): Promise<void>
}>

type Plan<F extends Flags> = Readonly<{
  about: string
  /** See `readFlags`. Absent for a daemon. */
  words?: string
  flags: F
  /** The end of `--help`, such as examples. */
  notes?: string
  run(given: Arguments<F>, args: readonly string[]): Promise<void>
}>

/** Exit status for unusable arguments, as in shells and Go programs. For commands also for unusable files. */
const UNUSABLE = 2
/** Exit status of a daemon that cannot run. */
const FAILED = 1
const HELP: ReadonlySet<string> = new Set(['--help', '-help', '-h', '--h'])

/** A program that reads its arguments and runs. A Fault prints one line on stderr, and ends the program. */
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

/** Whether the argument asks for `--help`. */
export function isHelp(arg: string): boolean {
  return HELP.has(arg)
}

/** The text of --help. */
export function helpOf(name: string, { about, words = '', flags, notes = '' }: Omit<Plan<Flags>, 'run'>): string {
  const rows = Object.entries(flags).map(([flag, kind]) => [leftOf(flag, kind), describe(kind)] as const)
  return `Usage: metallb ${name} [flags] ${words}`.trimEnd() + `\n\n${about}\n\n${columns(rows)}${notes}`
}

/** Lines of two columns, with a margin. */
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
