// SPDX-License-Identifier: Apache-2.0
/** Turns the bytes of a manifest or a kubeconfig into JSON values, as kubectl does. */
import type { ParsedNode } from 'yaml'
import { runToCompletion } from '../lib/steps.ts'
import { isRecord, tryParseJson } from '../lib/unstructured.ts'
import { decodeManifestText } from './decode-text.ts'
import { parseYamlDocument } from './parse-yaml.ts'
import type { TextDiagnostic } from './problem-codes.ts'
import { createAliasState, MAX_YAML_DEPTH } from './yaml-to-json.ts'

/** The part of a text from the character offset `start` up to `end`. */
export type TextRange = Readonly<{ start: number; end: number }>

/**
 * One YAML or JSON document. `value` is null if it is empty or cannot be read. YAML has either its syntax tree in
 * `contents` or, if it is a List, the ranges of its items in `itemRanges`. Offsets count from the document's start.
 */
export type ParsedDocument = Readonly<{
  value: unknown
  diagnostics: readonly TextDiagnostic[]
  contents?: ParsedNode | null
  itemRanges?: readonly TextRange[]
}>

/**
 * Returns the first document of a file that is not empty, or null. The message of an error has the line, but quotes
 * nothing from the file, which may contain credentials.
 */
export function parseFirstDocument(
  bytes: Uint8Array,
): Readonly<{ ok: true; value: unknown } | { ok: false; message: string }> {
  const { text, diagnostic } = decodeManifestText(bytes)
  const fail = ({ message, offset }: TextDiagnostic, start = 0) =>
    ({ ok: false, message: `line ${text.slice(0, start + offset).split('\n').length}: ${message}` }) as const
  if (diagnostic?.severity === 'error') return fail(diagnostic)

  for (const { start, end } of splitDocuments(text)) {
    const { value, diagnostics } = runToCompletion(parseDocument(text.slice(start, end)))
    if (value !== null) return { ok: true, value }
    if (diagnostics[0]) return fail(diagnostics[0], start)
  }
  return { ok: true, value: null }
}

/** Matches the start of a JSON object. */
const JSON_START_PATTERN = /^\s*\{\s*"/

/**
 * Yields the ranges of the documents in a text. A document ends at a line of `---`, optionally followed by a comment.
 * If the text starts with JSON, its objects need no separator.
 */
export function* splitDocuments(text: string): Generator<TextRange> {
  let start = 0
  let isJsonStream = JSON_START_PATTERN.test(text)

  // A separator is a `---` line, or a `}` that is followed by `{"` and a letter. The latter cannot occur within one
  // JSON value: inside a string, the quote would end that string, and no letter may follow a string.
  for (const separator of text.matchAll(/^---[^\S\r\n]*(?:#.*)?(?:\r?\n|$)|\}\s*(?=\{\s*"\w)/gm)) {
    const isBetweenObjects = separator[0].startsWith('}')
    isJsonStream &&= isBetweenObjects
    if (isBetweenObjects && !isJsonStream) continue

    // A directive, such as `%YAML 1.2`, stands before the `---` of its own document. A range that starts with one is
    // therefore not split. It extends to the end of the text, and `parseYamlDocument` rejects it.
    if (text.startsWith('%', start)) break

    const next = separator.index + separator[0].length
    const end = isBetweenObjects ? next : separator.index
    if (end > start) yield { start, end }
    start = next
  }
  yield { start, end: text.length }
}

/**
 * Parses one document. What starts like JSON is tried as JSON first. If that fails or is nested too deeply, the YAML
 * parser reports the error and its position. A YAML List with more than `maxItems` items gets only `itemRanges`.
 */
export function* parseDocument(text: string, maxItems = Infinity): Generator<void, ParsedDocument> {
  const json = JSON_START_PATTERN.test(text) ? tryParseJson(text) : undefined
  if (json !== undefined && !exceedsDepth(json, MAX_YAML_DEPTH)) return { value: json, diagnostics: [] }

  return (yield* parseYamlList(text, maxItems)) ?? parseYamlDocument(text)
}

type ListObject = Readonly<Record<string, unknown>> & Readonly<{ kind: string; items: readonly unknown[] }>

/** Reports whether a value is a `kind: List` or a typed list response such as ServiceList. */
export function isList(value: unknown): value is ListObject {
  if (!isRecord(value)) return false
  const { kind, items } = value
  return typeof kind === 'string' && kind.endsWith('List') && Array.isArray(items)
}

/** Returns how many documents a parsed one counts as. Each item of a List costs as much as a document. */
export function countDocuments({ value, itemRanges }: ParsedDocument): number {
  if (isList(value)) return Math.max(1, value.items.length)
  return value === null && itemRanges ? itemRanges.length : 1
}

function exceedsDepth(value: unknown, levels: number): boolean {
  if (typeof value !== 'object' || value === null) return false
  return levels === 0 || Object.values(value).some((child) => exceedsDepth(child, levels - 1))
}

/**
 * Parses a List, as `kubectl get -o yaml` prints it, one item at a time, because a syntax tree needs over 50 times the
 * memory of its text. Returns null if the document has another layout, or has a problem outside its items.
 */
function* parseYamlList(text: string, maxItems: number): Generator<void, ParsedDocument | null> {
  const itemRanges = findListItems(text)
  const [first] = itemRanges
  if (!first) return null

  const aliases = createAliasState()
  const envelope = parseYamlDocument(text.slice(0, first.start) + text.slice(itemRanges.at(-1)?.end), aliases)
  if (!isRecord(envelope.value) || envelope.value['items'] !== null || envelope.diagnostics.length > 0) return null

  const isTooLong = itemRanges.length > maxItems && isList({ ...envelope.value, items: [] })
  if (isTooLong) return { value: null, diagnostics: [], itemRanges }

  const items: unknown[] = []
  const diagnostics: TextDiagnostic[] = []
  for (const { start, end } of itemRanges) {
    const item = parseYamlDocument(text.slice(start, end), aliases)
    diagnostics.push(...item.diagnostics.map((found) => ({ ...found, offset: start + found.offset })))
    if (!Array.isArray(item.value)) return { value: null, diagnostics }

    items.push(item.value[0])
    yield
  }
  return { value: { ...envelope.value, items }, diagnostics, itemRanges }
}

/**
 * Returns the ranges of the entries of a top-level block sequence named `items`, each with its dash. The indentation
 * suffices to find them, because all further lines of an entry must be indented more than its dash.
 */
function findListItems(text: string): readonly TextRange[] {
  const header = /(?:^|\n)items:\s*\n(?=( *)-\s)/.exec(text)
  if (!header) return []

  // A line starts either the next entry, which the group captures, or the next top-level key.
  const boundary = new RegExp(`\\n(?=(${header[1]}-\\s)|[^\\s#])|$`, 'g')
  boundary.lastIndex = header.index + header[0].length

  const ranges: TextRange[] = []
  let start = boundary.lastIndex
  for (const { 0: lineBreak, 1: dash, index } of text.matchAll(boundary)) {
    const end = index + lineBreak.length
    ranges.push({ start, end })
    if (!dash) break
    start = end
  }
  return ranges
}
