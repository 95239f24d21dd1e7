// SPDX-License-Identifier: Apache-2.0
/**
 * Parses arguments like Go's flag package (`-x`, `--x`, `--x=value`, `--x value`), because existing manifests were
 * written for programs that use it. An invalid flag aborts startup with a one-line error. An invalid environment
 * variable only causes a warning and the default is used, because the variable may be set for a whole cluster.
 *
 * A daemon accepts only flags. An unknown flag may come from a newer MetalLB, so it only causes a warning unless it
 * resembles a known flag. A CLI command also accepts positional arguments and one-letter flags (`-o json`), but rejects
 * unknown flags.
 */
import { Fault } from '../../lib/fault.ts'
import { nearest } from '../../lib/nearest.ts'
import type { Flag } from './flag.ts'

// The types of the individual flag values do not matter here.
export type Flags = Readonly<Record<string, Flag<unknown>>>
export type Values<F extends Flags> = { readonly [Name in keyof F]: F[Name] extends Flag<infer T> ? T : never }
type Environment = Readonly<Record<string, string | undefined>>

export type Arguments<F extends Flags> = Readonly<{
  values: Values<F>
  /** The positional arguments, in order. */
  words: readonly string[]
  warnings: readonly string[]
}>

/**
 * Parses flags from `argv` (without the command name) and `env`, modifying neither. `argsUsage` describes the
 * positional arguments of a CLI command, such as `KIND [NAME]` or `PATH...`, and is null for a daemon. Throws an
 * OperationalError with code `badFlag` for invalid arguments.
 */
export function readFlags<F extends Flags>(
  flags: F,
  argv: readonly string[],
  env: Environment,
  expected?: string | null,
): Arguments<F>
/**
 * Implements the overload above without value types. Each value has the type of its flag's `parse` and `defaultValue`,
 * which is known only at the call site.
 */
export function readFlags(
  flags: Flags,
  argv: readonly string[],
  env: Environment,
  expected: string | null = null,
): Arguments<Flags> {
  const isCommand = expected !== null
  const words: string[] = []
  const unknown = new Set<string>()
  const given = new Map<string, unknown>()
  const rest = [...argv]
  for (let arg = rest.shift(); arg !== undefined; arg = rest.shift()) {
    if (isCommand && (arg === '--' || !arg.startsWith('-') || arg === '-')) {
      // All arguments after `--` are positional.
      words.push(...(arg === '--' ? rest.splice(0) : [arg]))
      continue
    }
    const [name, text] = partsOf(arg, flags)
    const flag = Object.hasOwn(flags, name) ? flags[name] : undefined
    if (flag) {
      given.set(name, valueOf(flag, { name, text: text ?? (flag.isSwitch ? 'true' : rest.shift()) }, given.get(name)))
      continue
    }
    refuse(arg, name, { flags, isCommand })
    unknown.add(name)
    // An unknown flag may or may not take a value. A daemon has no positional arguments, so a following non-flag
    // argument must be its value.
    if (text === undefined && rest[0]?.startsWith('-') === false) rest.shift()
  }
  if (isCommand) checkNumber(words, expected)
  const warnings = [
    ...[...unknown].map((name) => `--${name} is ignored: there is no such flag here`),
    ...[...given.keys()].flatMap((name) => idleWarning(`--${name}`, flags[name])),
  ]
  const values = Object.entries(flags).map(([name, flag]): [string, unknown] => {
    return [name, given.has(name) ? given.get(name) : fromEnvironment(flag, env, warnings)]
  })
  return { values: Object.fromEntries(values), words, warnings }
}

/** Splits an argument into the flag name and its value, if the value is in the same argument. */
function partsOf(arg: string, flags: Flags): readonly [name: string, text?: string] {
  const [, letter, behind] = /^-([a-z])=?([\s\S]*)$/.exec(arg) ?? []
  const meant = Object.keys(flags).find((name) => letter !== undefined && flags[name]?.letter === letter)
  if (meant !== undefined) return behind ? [meant, behind] : [meant]
  const [, name = '', text] = /^--?([^-=][^=]*)(?:=([\s\S]*))?$/.exec(arg) ?? []
  return text === undefined ? [name] : [name, text]
}

type Given = Readonly<{ name: string; text: string | undefined }>

function valueOf(flag: Flag<unknown>, { name, text }: Given, before: unknown): unknown {
  if (text === undefined) throw badFlag(`--${name} needs a value: ${flag.expected}`)
  const value = flag.parse(text, before)
  if (value === undefined) throw badFlag(misread(`--${name}`, text, flag))
  return value
}

/**
 * Throws for an unknown flag unless it is safe to ignore. Ignoring a typo such as `--lb-clas` would take over the
 * Services of other load balancers.
 */
function refuse(arg: string, name: string, { flags, isCommand }: Readonly<{ flags: Flags; isCommand: boolean }>): void {
  if (name === '') throw badFlag(`${JSON.stringify(arg)} is no flag; this program takes flags only`)
  const meant = nearest(name, Object.keys(flags))
  if (meant !== undefined) throw badFlag(`there is no flag --${name}; did you mean --${meant}?`)
  if (isCommand) throw badFlag(`there is no flag ${arg}`)
}

function checkNumber(words: readonly string[], expected: string): void {
  const names = expected.split(' ').filter((name) => name !== '')
  const least = names.filter((name) => !name.startsWith('[')).length
  const most = expected.endsWith('...') ? Infinity : names.length
  if (words.length < least || words.length > most)
    throw badFlag(`expected ${expected || 'no argument'}, got ${words.join(' ') || 'none'}`)
}

function badFlag(message: string): Fault<{ code: 'badFlag' }> {
  return new Fault({ code: 'badFlag' }, message)
}

function fromEnvironment(flag: Flag<unknown>, env: Environment, warnings: string[]): unknown {
  const text = flag.env === undefined ? undefined : env[flag.env]
  if (flag.env === undefined || text === undefined || text === '') return flag.initial
  warnings.push(...idleWarning(flag.env, flag))
  const parsed = flag.parse(text)
  if (parsed !== undefined) return parsed
  warnings.push(`${misread(flag.env, text, flag)}; using ${flag.shown ?? JSON.stringify(flag.initial)}`)
  return flag.initial
}

function idleWarning(name: string, flag: Flag<unknown> | undefined): string[] {
  return flag?.idle === undefined ? [] : [`${name} is accepted and has no effect: ${flag.idle}`]
}

function misread(name: string, text: string, { expected }: Flag<unknown>): string {
  return `${name} is ${JSON.stringify(text)}, which is not ${expected}`
}
