// SPDX-License-Identifier: Apache-2.0
/**
 * Maps fields of a manifest to lines and columns. Positions are not stored during parsing; the document is parsed again
 * when a problem needs one. JSON is parsed as YAML, of which it is a subset.
 */
import { isMap, isScalar, isSeq, Lexer, type ParsedNode } from 'yaml'
import type { FieldPath } from './structural.ts'
import { readYaml } from './yaml.ts'
import { offsetOf } from './yaml-value.ts'

/** A position in a text file. `line` and `column` are 1-based. */
export type Position = Readonly<{ line: number; column: number }>

/**
 * Location of an object in a manifest file: its document spans the character offsets `start` to `end`, and the object
 * is at `path` within it.
 */
export type ManifestPlace = Readonly<{ start: number; end: number; path: FieldPath }>

/** The text of one manifest file, with lookups from offsets and field paths to lines and columns. */
export class ManifestText {
  readonly text: string
  #lineStarts: readonly number[] | null = null
  /**
   * The most recently parsed document. It is cached only until the next event loop iteration, because it uses a lot of
   * memory.
   */
  #last: Readonly<{ start: number; contents: ParsedNode | null }> | null = null

  constructor(text: string) {
    this.text = text
  }

  /** Returns the line and column of a character offset. */
  position(offset: number): Position {
    this.#lineStarts ??= lineStarts(this.text)
    let [low, high] = [0, this.#lineStarts.length]
    while (high - low > 1) {
      const middle = (low + high) >> 1
      if ((this.#lineStarts[middle] ?? 0) <= offset) low = middle
      else high = middle
    }
    return { line: low + 1, column: offset - (this.#lineStarts[low] ?? 0) + 1 }
  }

  /** Returns the line with the given 1-based number without its line break, or undefined if there is none. */
  line(number: number): string | undefined {
    this.#lineStarts ??= lineStarts(this.text)
    const start = this.#lineStarts[number - 1]
    return start === undefined ? undefined : this.text.slice(start, this.#lineStarts[number]).replace(/\r?\n$/, '')
  }

  /** Returns the position of a field of an object in this file, or of its nearest existing parent. */
  at({ start, end, path }: ManifestPlace, field: string): Position {
    const document = this.text.slice(start, end)
    if (this.#last?.start !== start) this.remember(start, isWorthReading(document) ? readYaml(document).contents : null)
    const contents = this.#last?.contents
    const offset = contents ? descend(contents, [...path, ...parseField(field)]) : Math.max(0, document.search(/\S/))
    return this.position(start + offset)
  }

  /** Caches the syntax tree of a document that was just parsed, because its problems may be located next. */
  remember(start: number, contents: ParsedNode | null): void {
    if (!this.#last) setImmediate(() => (this.#last = null))
    this.#last = { start, contents }
  }
}

/** Length below which a document is always cheap to parse, whatever its content. */
const SHORT = 1000

/**
 * Reports whether a document looks hand-written and can be parsed again within half a second. If not, its problems
 * point to its first line. Counting the tokens takes a fifth of the time of parsing them.
 */
function isWorthReading(document: string): boolean {
  if (document.length < SHORT) return true
  let left = Math.min(300_000, 500 + document.length * 0.6)
  for (const _ of new Lexer().lex(document)) if (--left < 0) return false
  return true
}

function lineStarts(text: string): number[] {
  const starts = [0]
  for (let at = text.indexOf('\n'); at >= 0; at = text.indexOf('\n', at + 1)) starts.push(at + 1)
  return starts
}

function descend(root: ParsedNode, path: FieldPath): number {
  let node: unknown = root
  let offset = root.range[0]
  for (let at = 0; at < path.length; ) {
    const step = childOf(node, path.slice(at))
    if (!step) return offset
    at += step.taken
    node = step.node
    offset = step.offset
  }
  return offset
}

type Step = Readonly<{ node: unknown; offset: number; taken: number }>

/**
 * Finds the child of a YAML node for the next part of a field path. A key that contains dots may span several parts, so
 * their combinations are also tried.
 */
function childOf(node: unknown, path: FieldPath): Step | undefined {
  if (isSeq(node)) {
    const child = node.items[Number(path[0])]
    return child === undefined ? undefined : { node: child, offset: offsetOf(child), taken: 1 }
  }
  if (!isMap(node)) return undefined
  for (let taken = 1; taken <= path.length; taken++) {
    const name = path.slice(0, taken).join('.')
    const pair = node.items.findLast(({ key }) => isScalar(key) && String(key.value) === name)
    if (pair) return { node: pair.value, offset: offsetOf(pair.key), taken }
  }
  return undefined
}

/** Parses a field path such as `spec.addresses[1]` or `metadata.labels["a.b/c"]` into keys and indexes. */
export function parseField(field: string): FieldPath {
  const steps: (string | number)[] = []
  for (const [, plain, index, quoted, bare] of field.matchAll(
    /([^.[\]]+)|\[(?:(\d+)|"((?:[^"\\]|\\.)*)"|([^\]]*))\]/g,
  )) {
    if (index !== undefined) steps.push(Number(index))
    else steps.push(plain ?? (quoted === undefined ? (bare ?? '') : quoted.replaceAll(/\\(.)/g, '$1')))
  }
  return steps
}
