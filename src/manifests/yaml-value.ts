// SPDX-License-Identifier: Apache-2.0
/**
 * Converts YAML nodes to plain values the way kubectl converts YAML to JSON: keys become strings, the last duplicate
 * key wins, and aliases and `<<` merges are expanded. Alias expansion is limited to prevent "billion laughs" attacks.
 */
import { type Alias, isAlias, isCollection, isMap, isNode, isScalar, type Node, type YAMLMap } from 'yaml'
import { isRecord } from '../lib/unchecked.ts'
import type { TextFlaw } from './codes.ts'
import { quoted } from './text.ts'

/**
 * Maximum nesting depth of a manifest. Kubernetes objects have about 20 levels. Recursive functions rely on this limit.
 */
export const MAX_DEPTH = 100

export const TOO_DEEP = `more than ${MAX_DEPTH} levels of nesting; no Kubernetes object is that deep`

/**
 * Maximum number of nodes that alias expansion may copy in one document. Real manifests with anchors copy a few dozen.
 */
const MAX_COPIED_NODES = 10_000

/** Maximum number of duplicate key warnings per document. Beyond it, they share a cause that the first ones reveal. */
const LISTED = 100

type Reading = {
  warnings: TextFlaw[]
  error: TextFlaw | null
  anchors: Map<string, Node>
  depth: number
  /** The outermost alias that is being expanded, if any. */
  alias: Alias | null
  /** Number of nodes that alias expansion has copied so far. */
  copied: number
}

/**
 * Converts the root node of a YAML document to a JSON value, with any diagnostics. The value is null if there is an
 * error.
 */
export function toValue(contents: Node | null): Readonly<{ value: unknown; flaws: readonly TextFlaw[] }> {
  const reading: Reading = { warnings: [], error: null, anchors: new Map(), depth: 0, alias: null, copied: 0 }
  const value = read(contents, reading)
  return reading.error ? { value: null, flaws: [reading.error] } : { value, flaws: reading.warnings }
}

function read(node: unknown, reading: Reading): unknown {
  if (reading.error) return null
  if (reading.alias && ++reading.copied > MAX_COPIED_NODES) {
    const message = `the aliases of this document copy more than ${MAX_COPIED_NODES} values; write the values out`
    return refuse(node, { code: 'tooManyAliases', message }, reading)
  }
  if (isAlias(node)) return readAlias(node, reading)
  if (!isScalar(node) && !isCollection(node)) return null
  if (node.anchor !== undefined) reading.anchors.set(node.anchor, node)
  if (isScalar(node)) return node.value
  // The parser has checked the nesting depth of the text, but not that of expanded aliases.
  if (reading.depth === MAX_DEPTH) return refuse(node, { code: 'tooDeep', message: TOO_DEEP }, reading)
  reading.depth++
  const value = isMap(node) ? readMap(node, reading) : node.items.map((item) => read(item, reading))
  reading.depth--
  return value
}

function readAlias(alias: Alias, reading: Reading): unknown {
  const target = reading.anchors.get(alias.source)
  if (!target) {
    const message = `not valid YAML: the document has no anchor ${quoted(alias.source)} above this alias`
    return refuse(alias, { code: 'notYaml', message }, reading)
  }
  const outer = reading.alias
  reading.alias ??= alias
  const value = read(target, reading)
  reading.alias = outer
  return value
}

function readMap(map: YAMLMap, reading: Reading): Record<string, unknown> {
  const entries = new Map<string, unknown>()
  const merged: unknown[] = []
  const repeated: { name: string; key: unknown }[] = []
  for (const { key, value } of map.items) {
    // The yaml library represents the merge key `<<` as a symbol.
    if (isScalar(key) && typeof key.value === 'symbol') {
      merged.push(read(value, reading))
      continue
    }
    const name = readKey(key, reading)
    if (entries.has(name)) repeated.push({ name, key })
    entries.set(name, read(value, reading))
  }
  if (!reading.alias) warnAbout(repeated, reading)
  for (const source of merged.flat()) {
    for (const [name, value] of Object.entries(isRecord(source) ? source : {}))
      if (!entries.has(name)) entries.set(name, value)
  }
  // Object.fromEntries defines own properties, so `__proto__` is an ordinary key.
  return Object.fromEntries(entries)
}

function readKey(key: unknown, reading: Reading): string {
  const value = read(key, reading)
  if (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean') return String(value)
  refuse(key, { code: 'notYaml', message: 'not valid as JSON: this key is no text' }, reading)
  return ''
}

/**
 * Records one warning for the duplicate keys of a mapping. At the top level of a document, the likely cause is a
 * missing `---` before the first of them.
 */
function warnAbout(repeated: readonly Readonly<{ name: string; key: unknown }>[], reading: Reading): void {
  const [first] = repeated
  if (!first || reading.warnings.length >= LISTED) return
  const names = [...new Set(repeated.map(({ name }) => name))].slice(0, LISTED)
  const keys = `${names.length === 1 ? 'the key' : 'the keys'} ${names.map(quoted).join(', ')}`
  const hint = reading.depth === 1 ? 'is `---` missing?' : 'remove the others'
  const message = `${keys} stand${names.length === 1 ? 's' : ''} here again, and the last value of a key counts; ${hint}`
  reading.warnings.push({ severity: 'warning', code: 'duplicateKey', message, offset: offsetOf(first.key) })
}

function refuse(node: unknown, flaw: Pick<TextFlaw, 'code' | 'message'>, reading: Reading): null {
  reading.error ??= { ...flaw, severity: 'error', offset: offsetOf(reading.alias ?? node) }
  return null
}

/** Returns the character offset at which a YAML node starts. */
export function offsetOf(node: unknown): number {
  return isNode(node) ? (node.range?.[0] ?? 0) : 0
}
