// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `metallb explain`, which explains the state of a Service, address, pool, BGP peer or node and suggests a
 * fix.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { EXPLAINED_KINDS, type ExplainDocument } from '../../../advice/explain-document.ts'
import { parseIp } from '../../../lib/ip.ts'
import { nearest } from '../../../lib/nearest.ts'
import { quote } from '../../../model/wording.ts'
import { askController } from '../ask-daemon.ts'
import type { ScreenFlags } from '../asking-flags.ts'
import { EXIT, json, usage } from '../exit.ts'
import { show, terminalLayout } from '../layout.ts'
import { aboutCode, textOf } from './text.ts'

const HERE = import.meta.dirname
const PLACES = [join(HERE, 'errors.md'), join(HERE, '../../../../docs/errors.md')]
const KINDS = [...EXPLAINED_KINDS, 'code']

/** Runs `metallb explain`. `args` name the object to explain (see `subjectOf`). */
export async function main(
  words: readonly string[],
  {
    output,
    'run-dir': runDir,
    namespace,
    heard,
    ...flags
  }: ScreenFlags & Readonly<{ namespace: string; heard: string }>,
): Promise<void> {
  const { kind, name } = subjectOf(words, namespace)
  const layout = terminalLayout(flags)
  if (kind === 'code') {
    const page = readErrorPage()
    const section = page.get(name)
    if (!section) throw usage(`there is no code ${quote(name)}${adviceOn(name, [...page.keys()])}`)
    const text = output === 'json' ? json({ code: name, paragraphs: section }) : aboutCode(name, section, layout)
    show({ text, status: EXIT.fine })
    return
  }
  const document = await askController<ExplainDocument>(runDir, 'explain', {
    kind,
    name,
    ...(heard !== '' && { heard }),
  })
  if (!document.found) throw usage(document.answer)
  const section = document.code === null ? [] : (readErrorPage().get(document.code) ?? [])
  const text = output === 'json' ? json(document) : textOf(document, section, layout)
  show({ text, status: document.isTrouble ? EXIT.refused : EXIT.fine })
}

/** Maps kubectl resource names and short names to the kinds that `explain` accepts. */
const SYNONYMS: ReadonlyMap<string, string> = new Map([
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
export function subjectOf(words: readonly string[], namespace: string): Readonly<{ kind: string; name: string }> {
  const [typed = '', ...parts] = words.join('/').split('/')
  if (parts.length === 0 && parseIp(typed)) return { kind: 'address', name: typed }
  const word = typed.toLowerCase().replace(/\.metallb\.io$/, '')
  const kinds = [word, word.replace(/s$/, ''), word.replace(/es$/, '')].map((one) => SYNONYMS.get(one) ?? one)
  const kind = kinds.find((one) => KINDS.includes(one))
  if (kind === undefined) throw usage(`${quote(typed)} cannot be explained${adviceOn(typed, KINDS)}`)
  const name = parts.join('/')
  if (name === '') throw usage(`which ${kind}? Write: explain ${kind} NAME`)
  return { kind, name: kind === 'service' && parts.length === 1 && namespace !== '' ? `${namespace}/${name}` : name }
}

function adviceOn(word: string, known: readonly string[]): string {
  const meant = nearest(word, known)
  if (meant !== undefined) return `; did you mean ${meant}?`
  return known.length > KINDS.length ? '; docs/errors.md lists them' : `; there are ${known.join(', ')}`
}

/**
 * Loads docs/errors.md, which is shipped next to the bundle, as a map from error code to Markdown paragraphs without
 * links. Returns an empty map if the file is missing, as when only the bundle was copied.
 */
export function readErrorPage(): ReadonlyMap<string, readonly string[]> {
  const path = PLACES.find((place) => existsSync(place))
  return path === undefined ? new Map() : sectionsOf(readFileSync(path, 'utf8'))
}

/**
 * Parses the Markdown of docs/errors.md into paragraphs by error code. A section ends at the next heading or subject
 * line (such as `*IPAddressPool*`).
 */
export function sectionsOf(page: string): ReadonlyMap<string, readonly string[]> {
  const sections = new Map<string, readonly string[]>()
  for (const section of page.split(/^(?=#)/m)) {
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
