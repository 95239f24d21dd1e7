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

import { findClosestMatch } from '../lib/did-you-mean.ts'
import { OperationalError } from '../lib/errors.ts'
import type { Flag } from './flag-types.ts'

// The types of the individual flag values do not matter here.
export type FlagSet = Readonly<Record<string, Flag<unknown>>>
export type FlagValues<F extends FlagSet> = { readonly [Name in keyof F]: F[Name] extends Flag<infer T> ? T : never }
type Environment = Readonly<Record<string, string | undefined>>

export type ParsedArguments<F extends FlagSet> = Readonly<{
  values: FlagValues<F>
  /** The positional command-line arguments, in order. */
  positionals: readonly string[]
  warnings: readonly string[]
}>

/**
 * Parses flags from `argv` (without the command name) and `env`, modifying neither. `argsUsage` describes the
 * positional arguments of a CLI command, such as `KIND [NAME]` or `PATH...`, and is null for a daemon. Throws an
 * OperationalError with code `badFlag` for invalid arguments.
 */
export function parseFlags<F extends FlagSet>(
  flags: F,
  argv: readonly string[],
  env: Environment,
  argsUsage?: string | null,
): ParsedArguments<F>
/**
 * Parses command-line flags. This is the untyped implementation signature: each value has the type of its flag's
 * `parse` and `defaultValue`, which is known only at the call site.
 */
export function parseFlags(
  flags: FlagSet,
  argv: readonly string[],
  env: Environment,
  argsUsage: string | null = null,
): ParsedArguments<FlagSet> {
  const isCommand = argsUsage !== null
  const positionals: string[] = []
  const unknown = new Set<string>()
  const given = new Map<string, unknown>()
  const rest = [...argv]
  for (let arg = rest.shift(); arg !== undefined; arg = rest.shift()) {
    if (isCommand && (arg === '--' || !arg.startsWith('-') || arg === '-')) {
      // All arguments after `--` are positional.
      positionals.push(...(arg === '--' ? rest.splice(0) : [arg]))
      continue
    }
    const [name, text] = splitFlagArgument(arg, flags)
    const flag = Object.hasOwn(flags, name) ? flags[name] : undefined
    if (flag) {
      given.set(
        name,
        parseFlagValue(flag, { name, text: text ?? (flag.isBoolean ? 'true' : rest.shift()) }, given.get(name)),
      )
      continue
    }
    checkUnknownFlag(arg, name, { flags, isCommand })
    unknown.add(name)
    // An unknown flag may or may not take a value. A daemon has no positional arguments, so a following non-flag
    // argument must be its value.
    if (text === undefined && rest[0]?.startsWith('-') === false) rest.shift()
  }
  if (isCommand) checkPositionalCount(positionals, argsUsage)
  const warnings = [
    ...[...unknown].map((name) => `ignoring unknown flag --${name}`),
    ...[...given.keys()].flatMap((name) => buildNoEffectWarning(`--${name}`, flags[name])),
  ]
  const values = Object.entries(flags).map(([name, flag]): [string, unknown] => {
    return [name, given.has(name) ? given.get(name) : readFromEnvironment(flag, env, warnings)]
  })
  return { values: Object.fromEntries(values), positionals, warnings }
}

/** Splits an argument into the flag name and its value, if the value is in the same argument. */
function splitFlagArgument(arg: string, flags: FlagSet): readonly [name: string, text?: string] {
  const [, shorthand, attachedValue] = /^-([a-z])=?([\s\S]*)$/.exec(arg) ?? []
  const match = Object.keys(flags).find((name) => shorthand !== undefined && flags[name]?.shorthand === shorthand)
  if (match !== undefined) return attachedValue ? [match, attachedValue] : [match]
  const [, name = '', text] = /^--?([^-=][^=]*)(?:=([\s\S]*))?$/.exec(arg) ?? []
  return text === undefined ? [name] : [name, text]
}

type FlagOccurrence = Readonly<{ name: string; text: string | undefined }>

function parseFlagValue(flag: Flag<unknown>, { name, text }: FlagOccurrence, previous: unknown): unknown {
  if (text === undefined) throw createFlagError(`--${name} needs a value: ${flag.expected}`)
  const value = flag.parse(text, previous)
  if (value === undefined) throw createFlagError(formatInvalidValue(`--${name}`, text, flag))
  return value
}

/**
 * Throws for an unknown flag unless it is safe to ignore. Ignoring a typo such as `--lb-clas` would take over the
 * Services of other load balancers.
 */
function checkUnknownFlag(
  arg: string,
  name: string,
  { flags, isCommand }: Readonly<{ flags: FlagSet; isCommand: boolean }>,
): void {
  if (name === '') throw createFlagError(`unexpected argument ${JSON.stringify(arg)}; this command accepts only flags`)
  const match = findClosestMatch(name, Object.keys(flags))
  if (match !== undefined) throw createFlagError(`unknown flag --${name}; did you mean --${match}?`)
  if (isCommand) throw createFlagError(`unknown flag ${arg}`)
}

function checkPositionalCount(positionals: readonly string[], argsUsage: string): void {
  const names = argsUsage.split(' ').filter((name) => name !== '')
  const min = names.filter((name) => !name.startsWith('[')).length
  const max = argsUsage.endsWith('...') ? Infinity : names.length
  if (positionals.length < min || positionals.length > max)
    throw createFlagError(`expected ${argsUsage || 'no argument'}, got ${positionals.join(' ') || 'none'}`)
}

function createFlagError(message: string): OperationalError<{ code: 'badFlag' }> {
  return new OperationalError({ code: 'badFlag' }, message)
}

function readFromEnvironment(flag: Flag<unknown>, env: Environment, warnings: string[]): unknown {
  const text = flag.env === undefined ? undefined : env[flag.env]
  if (flag.env === undefined || text === undefined || text === '') return flag.defaultValue
  warnings.push(...buildNoEffectWarning(flag.env, flag))
  const parsed = flag.parse(text)
  if (parsed !== undefined) return parsed
  warnings.push(
    `${formatInvalidValue(flag.env, text, flag)}; using ${flag.defaultText ?? JSON.stringify(flag.defaultValue)}`,
  )
  return flag.defaultValue
}

function buildNoEffectWarning(name: string, flag: Flag<unknown> | undefined): string[] {
  return flag?.noEffectReason === undefined ? [] : [`${name} is accepted and has no effect: ${flag.noEffectReason}`]
}

function formatInvalidValue(name: string, text: string, { expected }: Flag<unknown>): string {
  return `invalid value ${JSON.stringify(text)} for ${name}: expected ${expected}`
}
