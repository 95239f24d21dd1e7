// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `metallb explain`, which explains the state of a Service, address, pool, BGP peer or node and suggests a
 * fix.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { EXPLAINED_KINDS, type ExplainResponse } from '../../diagnostics/explain-response.ts'
import { findClosestMatch } from '../../lib/did-you-mean.ts'
import { quoteUserString } from '../../model/message-format.ts'
import { parseIp } from '../../net/ip.ts'
import type { TerminalFlags } from '../client-flags.ts'
import { queryController } from '../daemon-client.ts'
import { createUsageError, EXIT_CODE, formatJsonOutput } from '../exit-codes-and-output.ts'
import { detectTerminalLayout, printStyledOutput } from '../terminal.ts'
import { renderErrorCodeDocs, renderExplanation } from './render.ts'

const MODULE_DIR = import.meta.dirname
const ERROR_REFERENCE_PATHS = [join(MODULE_DIR, 'errors.md'), join(MODULE_DIR, '../../../docs/errors.md')]
const KINDS = [...EXPLAINED_KINDS, 'code']

/** Runs `metallb explain`. `args` name the object to explain (see `subjectOf`). */
export async function main(
  args: readonly string[],
  {
    output,
    'run-dir': runDir,
    namespace,
    'who-has-result': whoHasResult,
    ...flags
  }: TerminalFlags & Readonly<{ namespace: string; 'who-has-result': string }>,
): Promise<void> {
  const { kind, name } = parseExplainTarget(args, namespace)
  const layout = detectTerminalLayout(flags)
  if (kind === 'code') {
    const reference = loadErrorCodeDocs()
    const section = reference.get(name)
    if (!section)
      throw createUsageError(`unknown code ${quoteUserString(name)}${formatSuggestion(name, [...reference.keys()])}`)
    const text =
      output === 'json'
        ? formatJsonOutput({ code: name, paragraphs: section })
        : renderErrorCodeDocs(name, section, layout)
    printStyledOutput({ text, status: EXIT_CODE.ok })
    return
  }
  const response = await queryController<ExplainResponse>(runDir, 'explain', {
    kind,
    name,
    ...(whoHasResult !== '' && { whoHasResult }),
  })
  if (!response.found) throw createUsageError(response.summary)
  const section = response.code === null ? [] : (loadErrorCodeDocs().get(response.code) ?? [])
  const text = output === 'json' ? formatJsonOutput(response) : renderExplanation(response, section, layout)
  printStyledOutput({ text, status: response.isUnhealthy ? EXIT_CODE.problemsFound : EXIT_CODE.ok })
}

/** Maps kubectl resource names and short names to the kinds that `explain` accepts. */
const KIND_ALIASES: ReadonlyMap<string, string> = new Map([
  ['svc', 'service'],
  ['ip', 'address'],
  ['ipaddresspool', 'pool'],
  ['bgppeer', 'peer'],
  ['no', 'node'],
])

/**
 * Parses `KIND NAME` or `KIND/NAME` arguments as kubectl does. A Service name without a namespace is qualified with
 * `namespace`. Throws a usage error for an unknown kind or a missing name.
 */
export function parseExplainTarget(
  args: readonly string[],
  namespace: string,
): Readonly<{ kind: string; name: string }> {
  const [typedKind = '', ...parts] = args.join('/').split('/')
  if (parts.length === 0 && parseIp(typedKind)) return { kind: 'address', name: typedKind }
  const word = typedKind.toLowerCase().replace(/\.metallb\.io$/, '')
  const kinds = [word, word.replace(/s$/, ''), word.replace(/es$/, '')].map((one) => KIND_ALIASES.get(one) ?? one)
  const kind = kinds.find((one) => KINDS.includes(one))
  if (kind === undefined)
    throw createUsageError(`unknown kind ${quoteUserString(typedKind)}${formatSuggestion(typedKind, KINDS)}`)
  const name = parts.join('/')
  if (name === '') throw createUsageError(`missing ${kind} name; usage: explain ${kind} NAME`)
  return { kind, name: kind === 'service' && parts.length === 1 && namespace !== '' ? `${namespace}/${name}` : name }
}

function formatSuggestion(word: string, known: readonly string[]): string {
  const suggestion = findClosestMatch(word, known)
  if (suggestion !== undefined) return `; did you mean ${suggestion}?`
  return known.length > KINDS.length ? '; see docs/errors.md for all codes' : `; expected one of: ${known.join(', ')}`
}

/**
 * Loads docs/errors.md, which is shipped next to the bundle, as a map from error code to Markdown paragraphs without
 * links. Returns an empty map if the file is missing, as when only the bundle was copied.
 */
export function loadErrorCodeDocs(): ReadonlyMap<string, readonly string[]> {
  const path = ERROR_REFERENCE_PATHS.find((candidate) => existsSync(candidate))
  return path === undefined ? new Map() : parseErrorCodeDocs(readFileSync(path, 'utf8'))
}

/**
 * Parses the Markdown of docs/errors.md into paragraphs by error code. A section ends at the next heading or subject
 * line (such as `*IPAddressPool*`).
 */
export function parseErrorCodeDocs(markdown: string): ReadonlyMap<string, readonly string[]> {
  const sections = new Map<string, readonly string[]>()
  for (const section of markdown.split(/^(?=#)/m)) {
    const code = /^## `(\w+)`\n/.exec(section)?.[1]
    if (code === undefined) continue
    const paragraphs = section.split(/\n{2,}/).map((text) => text.trim().replaceAll(/\[([^\]]+)\]\([^)]+\)/g, '$1'))
    sections.set(
      code,
      paragraphs.slice(1).filter((text) => text !== '' && !/^\*[^*]+\*$/.test(text)),
    )
  }
  return sections
}
