// SPDX-License-Identifier: Apache-2.0
/** An object extracted from a manifest file, with its location in that file. */
import { generalProblem, type ObjectRef, type Problem } from '../lib/problem.ts'
import { parsedJson } from '../lib/unchecked.ts'
import type { TextFlaw } from './codes.ts'
import { type Find, type InspectOptions, inspect } from './inspect.ts'
import { type ManifestPlace, ManifestText } from './locate.ts'
import { mayConcernUs, OTHER_DOCUMENTS, templateFlaw } from './mixed.ts'
import { decodeText } from './text.ts'
import { readYaml, tokensFor } from './yaml.ts'
import { MAX_DEPTH } from './yaml-value.ts'

export type ManifestEntry = Find & Readonly<{ place: ManifestPlace }>

/**
 * Objects and problems parsed from a file or document. `broken` means that at least one unidentifiable object could not
 * be read. `foreign` lists the kind, such as `apps/v1 Deployment`, of each object that `isRelevantKind` excludes.
 */
type Contents = Readonly<{
  entries: readonly ManifestEntry[]
  problems: readonly Problem[]
  broken: boolean
  foreign: readonly string[]
}>

/** A parsed manifest file: its objects, problems and text at the time it was read. */
export type ManifestFile = Contents & Readonly<{ file: string; text: ManifestText }>

/** The name and raw content of a file. */
export type FileBytes = Readonly<{ file: string; bytes: Uint8Array }>

/**
 * One YAML or JSON document, which spans the character offsets `start` to `end`. `value` is null if it is empty or has
 * a syntax error.
 */
type ManifestDocument = Readonly<{ start: number; end: number; value: unknown; flaws: readonly TextFlaw[] }>

/**
 * Parses a manifest file into objects and problems; `file` is used only in the problems. It yields between steps so
 * that a large file does not block the event loop.
 */
export function* readManifest({ file, bytes }: FileBytes, options: InspectOptions): Generator<void, ManifestFile> {
  const { flaw, ...decoded } = decodeText(bytes)
  const text = new ManifestText(decoded.text)
  const undecoded = { start: 0, end: text.text.length, value: null, flaws: flaw ? [flaw] : [] }
  const parts: Contents[] = []
  for (const document of flaw ? [undecoded] : documentsIn(text)) {
    const part = yield* readDocument(document, text, options)
    parts.push(options.isMixed ? sifted(part, document, text) : part)
  }
  return {
    file,
    text,
    entries: parts.flatMap(({ entries }) => entries),
    problems: parts.flatMap(({ problems }) => problems.map((problem) => ({ ...problem, file }))),
    broken: parts.some(({ broken }) => broken),
    foreign: parts.flatMap(({ foreign }) => foreign),
  }
}

/** Returns a ManifestFile that has no objects and one problem, for a file that could not be read. */
export function unreadFile(file: string, flaw: Omit<TextFlaw, 'offset'>): ManifestFile {
  const problems = [{ ...problemOf(flaw), file }]
  return { file, text: new ManifestText(''), entries: [], problems, broken: true, foreign: [] }
}

/**
 * Yields the documents of a file. As in kubectl, a file that starts with a brace is tried as JSON first, and otherwise
 * parsed as YAML, which includes flow style.
 */
function* documentsIn(text: ManifestText): Generator<ManifestDocument> {
  const { length } = text.text
  const json = jsonIn(text.text)
  if (json !== null) return yield { start: 0, end: length, value: json, flaws: [] }
  let allowed = tokensFor(length)
  for (const { start, end } of splitDocuments(text.text)) {
    const { tokens, contents, ...document } = readYaml(text.text.slice(start, end), allowed)
    text.remember(start, contents)
    yield { start, end, ...document }
    allowed -= tokens
    // The token budget is exhausted, so further documents would also be rejected.
    if (allowed < 0) return
  }
}

/**
 * Parses a file as JSON. Returns null if it is not JSON or is nested too deeply; the YAML parser then reports the error
 * and its position.
 */
function jsonIn(text: string): unknown {
  const value = /^\s*\{/.test(text) ? parsedJson(text) : undefined
  return value === undefined || isDeep(value, MAX_DEPTH) ? null : value
}

function isDeep(value: unknown, levels: number): boolean {
  if (typeof value !== 'object' || value === null) return false
  return levels === 0 || Object.values(value).some((child) => isDeep(child, levels - 1))
}

/**
 * Yields the ranges of the YAML documents in a text. A document ends at a line of `---` or `...`, optionally followed
 * by a comment.
 */
function* splitDocuments(text: string): Generator<{ start: number; end: number }> {
  let start = 0
  for (const { index, 0: line } of text.matchAll(/^(?:---|\.\.\.)[ \t]*(?:#.*)?(?:\r?\n|$)/gm)) {
    // A directive belongs to the document that follows the separator.
    if (text.startsWith('%', start)) continue
    if (index > start) yield { start, end: index }
    start = index + line.length
  }
  yield { start, end: text.length }
}

function* readDocument(
  { start, end, value, flaws }: ManifestDocument,
  text: ManifestText,
  options: InspectOptions,
): Generator<void, Contents> {
  const entries: ManifestEntry[] = []
  const complaints: Readonly<{ problem: Problem; place: ManifestPlace }>[] = []
  const foreign: string[] = []
  let broken = flaws.some(({ severity }) => severity === 'error')
  for (const { path, ...found } of value === null ? [] : inspect(value, options)) {
    const place = { start, end, path }
    if (found.find) entries.push({ ...found.find, place })
    if (found.foreign !== undefined) foreign.push(found.foreign)
    for (const problem of found.problems ?? []) complaints.push({ problem, place })
    broken ||= found.broken ?? false
    yield
  }
  const problems = [
    ...flaws.map((flaw) => ({ ...problemOf(flaw, entries[0]?.ref), ...text.position(start + flaw.offset) })),
    ...complaints.map(({ problem, place }) => ({ ...problem, ...text.at(place, problem.field) })),
  ]
  return { entries, problems, broken, foreign }
}

function problemOf({ severity, code, message }: Omit<TextFlaw, 'offset'>, object?: ObjectRef): Problem {
  const problem = generalProblem(severity, code, message)
  return object ? { ...problem, object } : problem
}

/**
 * Drops the problems of a document that is unrelated to MetalLB, and replaces the syntax errors of a template by one
 * `unrendered` warning.
 */
function sifted(part: Contents, { start, end }: ManifestDocument, text: ManifestText): Contents {
  if (part.problems.length === 0) return part
  const document = text.text.slice(start, end)
  const isUnread = part.broken && part.entries.length === 0
  if (!mayConcernUs(document)) return { ...part, problems: [], foreign: isUnread ? [OTHER_DOCUMENTS] : part.foreign }
  const template = isUnread ? templateFlaw(document) : null
  if (!template) return part
  return { ...part, problems: [{ ...problemOf(template), ...text.position(start + template.offset) }] }
}
