// SPDX-License-Identifier: Apache-2.0
/**
 * Reads the interfaces that are excluded from Layer 2 announcements from MetalLB's /etc/metallb/excludel2.yaml, once at
 * startup.
 */
import { readFileSync, statSync } from 'node:fs'
import type { InterfaceNamePattern } from '../../l2/interface-filter.ts'
import { getErrorMessage, OperationalError } from '../../lib/errors.ts'
import { isRecord } from '../../lib/unstructured.ts'

type ExcludeInterfacesFileError = Readonly<{ code: 'badExcludeFile' }>

const EXCLUDE_INTERFACES_FILE = '/etc/metallb/excludel2.yaml'
const KEY = 'announcedInterfacesToExclude'
const MAX_FILE_BYTES = 1024 * 1024
const MAX_PATTERNS = 1000

/**
 * Returns the interface name patterns in the exclude file, or an empty list if the file does not exist. Throws
 * OperationalError `badExcludeFile` if it is unreadable or invalid.
 */
export async function readExcludedInterfaces(path = EXCLUDE_INTERFACES_FILE): Promise<readonly InterfaceNamePattern[]> {
  const text = readText(path)
  if (text === null) return []

  const patterns = parseSimpleList(text) ?? (await parseYamlList(text, path))
  if (patterns.length > MAX_PATTERNS) throw createFileError(path, `${KEY} has more than ${MAX_PATTERNS} entries`)
  return Promise.all(patterns.map((source) => compilePattern(source, path)))
}

/**
 * Matches regular expressions that mean the same in Go and JavaScript: a literal, optionally with anchors or a trailing
 * `.*`.
 */
const PORTABLE_PATTERN = /^\^?[\w-]*(?:\.\*|\$)?$/

/**
 * Compiles a regular expression in Go (RE2) syntax, as MetalLB expects. The RE2 library costs memory, so it is loaded
 * only for patterns that need it.
 */
async function compilePattern(source: string, path: string): Promise<InterfaceNamePattern> {
  if (PORTABLE_PATTERN.test(source)) return new RegExp(source)

  const { RE2JS, RE2JSException } = await import('re2js')
  try {
    return RE2JS.compile(source)
  } catch (thrown) {
    if (!(thrown instanceof RE2JSException)) throw thrown
    throw createFileError(path, `the regular expression ${JSON.stringify(source)} cannot be used: ${thrown.message}`)
  }
}

function readText(path: string): string | null {
  try {
    if (statSync(path).size > MAX_FILE_BYTES) throw new Error(`it is larger than ${MAX_FILE_BYTES} bytes`)
    return readFileSync(path, 'utf8')
  } catch (thrown) {
    if (Reflect.get(Object(thrown), 'code') === 'ENOENT') return null
    throw createFileError(path, getErrorMessage(thrown), thrown)
  }
}

/**
 * Matches a list entry that YAML parses as a plain scalar, because none of its characters is an indicator at its
 * position.
 */
const PLAIN_ENTRY = /^ *- ([\w^$.(/][\w^$.*+?|()/-]*) *$/
const QUOTED_ENTRY = /^ *- (?:'([^'\n]*)'|"([^"\\\n]*)") *$/
const BLANK_OR_COMMENT_LINE = /^\s*(?:#.*)?$/

/**
 * Parses the usual form of the file, one pattern per line, without the YAML library, which would cost 13 MB on every
 * node. Returns null for any other form.
 */
function parseSimpleList(text: string): string[] | null {
  const [head, ...lines] = text.split('\n').filter((line) => !BLANK_OR_COMMENT_LINE.test(line))
  if (head?.trimEnd() !== `${KEY}:` || lines.length === 0) return null

  const indents = new Set(lines.map((line) => line.indexOf('-')))
  const patterns = lines.flatMap((line) => {
    const plain = PLAIN_ENTRY.exec(line)?.[1]
    const [, singleQuoted, doubleQuoted] = QUOTED_ENTRY.exec(line) ?? []
    return plain ?? singleQuoted ?? doubleQuoted ?? []
  })

  // Plain scalars such as 1.5 or true are not strings in YAML, so they are left to the library.
  if (lines.some(isNonStringScalar)) return null

  const isEveryLineParsed = patterns.length === lines.length
  const isEvenlyIndented = indents.size === 1
  return isEveryLineParsed && isEvenlyIndented ? patterns : null
}

function isNonStringScalar(line: string): boolean {
  return /^ *- (?:[\d.+-].*|~|null|true|false|yes|no|on|off|y|n) *$/i.test(line)
}

async function parseYamlList(text: string, path: string): Promise<readonly string[]> {
  const { parseYamlDocument } = await import('../../manifests/parse-yaml.ts')
  const { value, diagnostics } = parseYamlDocument(text)
  const error = diagnostics.find(({ severity }) => severity === 'error')
  if (error) throw createFileError(path, error.message)
  if (value === null) return []

  const items = isRecord(value) ? (value[KEY] ?? []) : null
  if (!Array.isArray(items)) {
    throw createFileError(path, `expected one document with ${KEY}: a list of regular expressions`)
  }

  return items.map((item: unknown) => {
    if (typeof item === 'string') return item
    throw createFileError(path, `${KEY} contains ${JSON.stringify(item)}; each regular expression must be a string`)
  })
}

function createFileError(path: string, reason: string, cause?: unknown): OperationalError<ExcludeInterfacesFileError> {
  return new OperationalError({ code: 'badExcludeFile' }, `${path}: ${reason}`, cause)
}
