// SPDX-License-Identifier: Apache-2.0
/**
 * Reads the interfaces that are excluded from Layer 2 announcements from MetalLB's /etc/metallb/excludel2.yaml, once at
 * startup.
 */
import { readFileSync, statSync } from 'node:fs'
import type { NamePattern } from '../../../l2/scan.ts'
import { Fault, reasonOf } from '../../../lib/fault.ts'
import { isRecord } from '../../../lib/unchecked.ts'

export type ExcludeFault = Readonly<{ code: 'badExcludeFile' }>

export const EXCLUDE_FILE = '/etc/metallb/excludel2.yaml'
const KEY = 'announcedInterfacesToExclude'
const MOST_BYTES = 1024 * 1024
const MOST_PATTERNS = 1000

/**
 * Returns the interface name patterns in the exclude file, or an empty list if the file does not exist. Throws
 * OperationalError `badExcludeFile` if it is unreadable or invalid.
 */
export async function readExcludedInterfaces(path = EXCLUDE_FILE): Promise<readonly NamePattern[]> {
  const text = readText(path)
  if (text === null) return []
  const patterns = listedPlainly(text) ?? (await listedInYaml(text, path))
  if (patterns.length > MOST_PATTERNS) throw bad(path, `${KEY} has more than ${MOST_PATTERNS} entries`)
  return Promise.all(patterns.map((source) => compile(source, path)))
}

/**
 * Matches regular expressions that mean the same in Go and JavaScript: a literal, optionally with anchors or a trailing
 * `.*`.
 */
const SAME_IN_GO = /^\^?[\w-]*(?:\.\*|\$)?$/

/**
 * Compiles a regular expression in Go (RE2) syntax, as MetalLB expects. The RE2 library costs memory, so it is loaded
 * only for patterns that need it.
 */
async function compile(source: string, path: string): Promise<NamePattern> {
  if (SAME_IN_GO.test(source)) return new RegExp(source)
  const { RE2JS, RE2JSException } = await import('re2js')
  try {
    const pattern = RE2JS.compile(source)
    return { [Symbol.search]: (name) => (pattern.test(name) ? 0 : -1) }
  } catch (thrown) {
    if (!(thrown instanceof RE2JSException)) throw thrown
    throw bad(path, `the regular expression ${JSON.stringify(source)} cannot be used: ${thrown.message}`)
  }
}

function readText(path: string): string | null {
  try {
    if (statSync(path).size > MOST_BYTES) throw new Error(`it is larger than ${MOST_BYTES} bytes`)
    return readFileSync(path, 'utf8')
  } catch (thrown) {
    if (Reflect.get(Object(thrown), 'code') === 'ENOENT') return null
    throw bad(path, reasonOf(thrown), thrown)
  }
}

/**
 * Matches a list entry that YAML parses as a plain scalar, because none of its characters is an indicator at its
 * position.
 */
const PLAIN = /^ *- ([\w^$.(/][\w^$.*+?|()/-]*) *$/
const QUOTED = /^ *- (?:'([^'\n]*)'|"([^"\\\n]*)") *$/

/**
 * Parses the usual form of the file, one pattern per line, without the YAML library, which would cost 13 MB on every
 * node. Returns null for any other form.
 */
function listedPlainly(text: string): string[] | null {
  const [head, ...lines] = text.split('\n').filter((line) => !/^\s*(?:#.*)?$/.test(line))
  if (head?.trimEnd() !== `${KEY}:` || lines.length === 0) return null
  const indents = new Set(lines.map((line) => line.indexOf('-')))
  const patterns = lines.flatMap((line) => {
    const [, single, double] = QUOTED.exec(line) ?? []
    return PLAIN.exec(line)?.[1] ?? single ?? double ?? []
  })
  // Plain scalars such as 1.5 or true are not strings in YAML, so they are left to the library.
  const plain = patterns.length === lines.length && indents.size === 1 && lines.every((line) => !isOtherThanText(line))
  return plain ? patterns : null
}

function isOtherThanText(line: string): boolean {
  return /^ *- (?:[\d.+-].*|~|null|true|false|yes|no|on|off|y|n) *$/i.test(line)
}

async function listedInYaml(text: string, path: string): Promise<readonly string[]> {
  const { readYaml } = await import('../../../manifests/yaml.ts')
  const { value, flaws } = readYaml(text)
  const flaw = flaws.find(({ severity }) => severity === 'error')
  if (flaw) throw bad(path, flaw.message)
  if (value === null) return []
  const items = isRecord(value) ? (value[KEY] ?? []) : null
  if (!Array.isArray(items)) throw bad(path, `expected one document with ${KEY}: a list of regular expressions`)
  return items.map((item: unknown) => {
    if (typeof item === 'string') return item
    throw bad(path, `${KEY} has ${JSON.stringify(item)} in it; write a regular expression as text`)
  })
}

function bad(path: string, why: string, cause?: unknown): Fault<ExcludeFault> {
  return new Fault({ code: 'badExcludeFile' }, `${path}: ${why}`, cause)
}
