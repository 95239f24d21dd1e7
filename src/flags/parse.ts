// SPDX-License-Identifier: Apache-2.0
/**
 * Parses arguments like Go's flag package (`-x`, `--x`, `--x=value`, `--x value`), because existing manifests were
 * written for programs that use it. An invalid flag aborts startup with a one-line error. An invalid environment
 * variable only causes a warning and the default is used, because the variable may be set for a whole cluster.
 *
 * A daemon accepts only flags. An unknown flag may come from a newer MetalLB, so it only causes a warning unless it
 * resembles a known flag.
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
  warnings: readonly string[]
}>

/**
 * Parses flags from `argv` (without the command name) and `env`, modifying neither. Throws an OperationalError
 * with code `badFlag` for invalid arguments.
 */
export function parseFlags<F extends FlagSet>(flags: F, argv: readonly string[], env: Environment): ParsedArguments<F>
/**
 * Parses command-line flags. This is the untyped implementation signature: each value has the type of its flag's
 * `parse` and `defaultValue`, which is known only at the call site.
 */
export function parseFlags(flags: FlagSet, argv: readonly string[], env: Environment): ParsedArguments<FlagSet> {
  const unknown = new Set<string>()
  const given = new Map<string, unknown>()
  const rest = [...argv]
  for (let arg = rest.shift(); arg !== undefined; arg = rest.shift()) {
    const [name, inlineText] = splitFlagArgument(arg)
    const flag = Object.hasOwn(flags, name) ? flags[name] : undefined
    if (flag) {
      // Without `=value`, a boolean flag is true, and any other flag takes the next argument as its value.
      let text = inlineText
      if (text === undefined) text = flag.isBoolean ? 'true' : rest.shift()
      given.set(name, parseFlagValue(flag, { name, text }))
      continue
    }

    checkUnknownFlag(arg, name, flags)
    unknown.add(name)
    // An unknown flag may or may not take a value. A daemon has no positional arguments, so a following non-flag
    // argument must be its value.
    const isFollowedByValue = rest[0] !== undefined && !rest[0].startsWith('-')
    if (inlineText === undefined && isFollowedByValue) rest.shift()
  }

  const warnings = [
    ...[...unknown].map((name) => `ignoring unknown flag --${name}`),
    ...[...given.keys()].flatMap((name) => buildNoEffectWarning(`--${name}`, flags[name])),
  ]

  const values = Object.entries(flags).map(([name, flag]): [string, unknown] => {
    return [name, given.has(name) ? given.get(name) : readFromEnvironment(flag, env, warnings)]
  })
  return { values: Object.fromEntries(values), warnings }
}

/**
 * Splits an argument into the flag name and its value, if the value is in the same argument. The name is '' if the
 * argument is not a flag.
 */
function splitFlagArgument(arg: string): readonly [name: string, text?: string] {
  const [, name = '', text] = /^--?([^-=][^=]*)(?:=([\s\S]*))?$/.exec(arg) ?? []
  return text === undefined ? [name] : [name, text]
}

type FlagOccurrence = Readonly<{ name: string; text: string | undefined }>

function parseFlagValue(flag: Flag<unknown>, { name, text }: FlagOccurrence): unknown {
  if (text === undefined) throw createFlagError(`--${name} needs a value: ${flag.expected}`)
  const value = flag.parse(text)
  if (value === undefined) throw createFlagError(formatInvalidValue(`--${name}`, text, flag))
  return value
}

/**
 * Throws for an unknown flag unless it is safe to ignore. Ignoring a typo such as `--lb-clas` would take over the
 * Services of other load balancers.
 */
function checkUnknownFlag(arg: string, name: string, flags: FlagSet): void {
  if (name === '') throw createFlagError(`unexpected argument ${JSON.stringify(arg)}; this command accepts only flags`)
  const match = findClosestMatch(name, Object.keys(flags))
  if (match !== undefined) throw createFlagError(`unknown flag --${name}; did you mean --${match}?`)
}

/** Creates the error for invalid arguments, with which a daemon exits with status 2. */
export function createFlagError(message: string): OperationalError<{ code: 'badFlag' }> {
  return new OperationalError({ code: 'badFlag' }, message)
}

/** Returns the flag's value from its environment variable, or else its default. Appends any warnings to `warnings`. */
function readFromEnvironment(flag: Flag<unknown>, env: Environment, warnings: string[]): unknown {
  if (flag.env === undefined) return flag.defaultValue
  const text = env[flag.env]
  if (text === undefined || text === '') return flag.defaultValue

  warnings.push(...buildNoEffectWarning(flag.env, flag))
  const parsed = flag.parse(text)
  if (parsed !== undefined) return parsed

  const defaultText = flag.defaultText ?? JSON.stringify(flag.defaultValue)
  warnings.push(`${formatInvalidValue(flag.env, text, flag)}; using ${defaultText}`)
  return flag.defaultValue
}

function buildNoEffectWarning(name: string, flag: Flag<unknown> | undefined): string[] {
  return flag?.noEffectReason === undefined ? [] : [`${name} is accepted and has no effect: ${flag.noEffectReason}`]
}

function formatInvalidValue(name: string, text: string, { expected }: Flag<unknown>): string {
  return `invalid value ${JSON.stringify(text)} for ${name}: expected ${expected}`
}
