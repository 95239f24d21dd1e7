// SPDX-License-Identifier: Apache-2.0
/** Parses the kind and name that `explain` and `get` take, in the forms that kubectl accepts. */
import { EXPLAINED_KINDS } from '../../diagnostics/explain-response.ts'
import { findClosestMatch } from '../../lib/did-you-mean.ts'
import { quoteUserString } from '../../model/message-format.ts'
import { parseIp } from '../../net/ip.ts'
import { createUsageError } from '../exit-codes-and-output.ts'

const KINDS = [...EXPLAINED_KINDS, 'code'] as const

export type ExplainTarget = Readonly<{ kind: (typeof KINDS)[number]; name: string }>

/** Maps kubectl resource names and short names to the kinds that the commands accept. */
const KIND_ALIASES: ReadonlyMap<string, string> = new Map([
  ['svc', 'service'],
  ['ip', 'address'],
  ['ipaddresspool', 'pool'],
  ['bgppeer', 'peer'],
  ['no', 'node'],
])

/**
 * Parses `KIND`, `KIND NAME` or `KIND/NAME`. The name is '' if there is none. Throws a usage error for another kind.
 */
export function parseKindAndName<Kind extends string>(
  args: readonly string[],
  kinds: readonly Kind[],
): Readonly<{ kind: Kind; name: string }> {
  const [typedKind = '', ...nameParts] = args.flatMap((arg) => arg.split('/'))

  // The kind may be a plural, an alias, or qualified with its API group.
  const word = typedKind.toLowerCase().replace(/\.metallb\.io$/, '')
  const singulars = [word, word.replace(/s$/, ''), word.replace(/es$/, '')]
  const forms = new Set(singulars.map((form) => KIND_ALIASES.get(form) ?? form))
  const kind = kinds.find((candidate) => forms.has(candidate))
  if (kind !== undefined) return { kind, name: nameParts.join('/') }

  // A lone word with a digit, such as `node-1`, is a name without its kind, and not a misspelled kind.
  const isName = nameParts.length === 0 && /\d/.test(typedKind)
  const suggestion = findClosestMatch(typedKind, kinds)
  const hint =
    suggestion === undefined
      ? `expected one of: ${kinds.join(', ')}, as in ${kinds[0]}/NAME`
      : `did you mean ${isName ? `${suggestion}/${typedKind}` : suggestion}?`
  throw createUsageError(`unknown kind ${quoteUserString(typedKind)}; ${hint}`)
}

/**
 * Parses the arguments of `explain`. A Service name without a namespace is qualified with `namespace`, unless
 * `namespace` is ''. Throws a usage error for an unknown kind or a missing name.
 */
export function parseExplainTarget(args: readonly string[], namespace: string): ExplainTarget {
  const [first = ''] = args
  if (args.length === 1 && parseIp(first)) return { kind: 'address', name: first }

  const { kind, name } = parseKindAndName(args, KINDS)
  if (name === '') throw createUsageError(`missing ${kind} name; usage: explain ${kind} NAME`)

  const needsNamespace = kind === 'service' && !name.includes('/') && namespace !== ''
  return { kind, name: needsNamespace ? `${namespace}/${name}` : name }
}
