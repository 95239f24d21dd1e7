// SPDX-License-Identifier: Apache-2.0
/**
 * Maps fields of a manifest to lines and columns. Positions are not stored during parsing; the document is parsed again
 * when a problem needs one. JSON is parsed as YAML, of which it is a subset.
 */
import { isMap, isScalar, isSeq, Lexer, type ParsedNode } from 'yaml'
import { parseYamlDocument } from './parse-yaml.ts'
import type { FieldPath } from './prune-and-default.ts'
import { getYamlNodeOffset } from './yaml-to-json.ts'

/** A position in a text file. `line` and `column` are 1-based. */
export type SourcePosition = Readonly<{ line: number; column: number }>

/**
 * Location of an object in a manifest file: its document spans the character offsets `start` to `end`, and the object
 * is at `path` within it.
 */
export type ManifestLocation = Readonly<{ start: number; end: number; path: FieldPath }>

/** Returns the location of a part of the object at `location`. */
export function descend(location: ManifestLocation, ...steps: FieldPath): ManifestLocation {
  return { ...location, path: [...location.path, ...steps] }
}

/** Without a limit, a file in which every document has a problem would be parsed twice. */
const MAX_REPARSED_DOCUMENTS = 1000

/** The text of one manifest file, with lookups from offsets and field paths to lines and columns. */
export class ManifestPositionIndex {
  readonly text: string
  readonly #reparsedStarts = new Set<number>()
  #lineStarts: readonly number[] | null = null
  /**
   * The most recently parsed document. It is cached only until the next event loop iteration, because it uses a lot of
   * memory.
   */
  #lastDocument: Readonly<{ start: number; contents: ParsedNode | null }> | null = null

  constructor(text: string) {
    this.text = text
  }

  /** Returns the line and column of a character offset. */
  getPosition(offset: number): SourcePosition {
    this.#lineStarts ??= findLineStarts(this.text)

    // Binary search for the last line that starts at or before the offset.
    let low = 0
    let high = this.#lineStarts.length
    while (high - low > 1) {
      const middle = (low + high) >> 1
      if ((this.#lineStarts[middle] ?? 0) <= offset) low = middle
      else high = middle
    }

    return { line: low + 1, column: offset - (this.#lineStarts[low] ?? 0) + 1 }
  }

  /** Returns the line with the given 1-based number without its line break, or undefined if there is none. */
  getLine(number: number): string | undefined {
    this.#lineStarts ??= findLineStarts(this.text)
    const start = this.#lineStarts[number - 1]
    return start === undefined ? undefined : this.text.slice(start, this.#lineStarts[number]).replace(/\r?\n$/, '')
  }

  /**
   * Returns the line and column of an object's field in the manifest file, or of the field's nearest existing parent.
   * Returns the start of the document if parsing it again would cost too much.
   */
  locateField({ start, end, path }: ManifestLocation, field: string): SourcePosition {
    const document = this.text.slice(start, end)

    const isCached = this.#lastDocument?.start === start
    if (!isCached) {
      // Reparsing is limited to the first MAX_REPARSED_DOCUMENTS documents in which a position is looked up. Each of
      // these documents may be reparsed any number of times.
      if (this.#reparsedStarts.size < MAX_REPARSED_DOCUMENTS) this.#reparsedStarts.add(start)
      const isAffordable = this.#reparsedStarts.has(start) && isCheapToReparse(document)
      this.cacheDocument(start, isAffordable ? parseYamlDocument(document).contents : null)
    }

    // Without a syntax tree, the position is that of the first character of the document that is not white space.
    const contents = this.#lastDocument?.contents
    const offset = contents
      ? findFieldOffset(contents, [...path, ...parseFieldPath(field)], document)
      : Math.max(0, document.search(/\S/))
    return this.getPosition(start + offset)
  }

  /** Caches the syntax tree of a document that was just parsed, because its problems may be located next. */
  cacheDocument(start: number, contents: ParsedNode | null): void {
    if (!this.#lastDocument) {
      setImmediate(() => {
        this.#lastDocument = null
      })
    }
    this.#lastDocument = { start, contents }
  }
}

/** Length below which a document is always cheap to parse, whatever its content. */
const SMALL_DOCUMENT_CHARS = 1000
const MAX_REPARSED_TOKENS = 300_000

/**
 * Reports whether a document looks hand-written and can be parsed again within half a second. If not, its problems
 * point to its first line. Counting the tokens takes a fifth of the time of parsing them.
 */
function isCheapToReparse(document: string): boolean {
  if (document.length < SMALL_DOCUMENT_CHARS) return true

  // Hand-written manifests have fewer than 0.6 tokens per character, while malicious text such as `a,a,a,` has 1.5.
  let tokenBudget = Math.min(MAX_REPARSED_TOKENS, 500 + document.length * 0.6)
  for (const _ of new Lexer().lex(document)) {
    tokenBudget--
    if (tokenBudget < 0) return false
  }
  return true
}

function findLineStarts(text: string): number[] {
  const starts = [0]
  for (let at = text.indexOf('\n'); at >= 0; at = text.indexOf('\n', at + 1)) starts.push(at + 1)
  return starts
}

/** The syntax trees of the block scalars that a path has led into. Many problems may lie in the same one. */
const blockContents = new WeakMap<object, ParsedNode | null>()

/**
 * Follows a path through the syntax tree of `text` as far as it exists, and returns the character offset of the last
 * field found. The path may lead into YAML that is the text of a literal block scalar, as Helm values often are.
 */
function findFieldOffset(root: ParsedNode, path: FieldPath, text: string): number {
  let node: unknown = root
  let offset = root.range[0]
  let consumed = 0
  while (consumed < path.length) {
    if (isScalar(node) && node.type === 'BLOCK_LITERAL' && node.range) {
      // The block is parsed with its indentation, which keeps the offsets. An indented `---` would be no marker.
      const start = text.indexOf('\n', node.range[0])
      const block = text.slice(start, node.range[1]).replace(/^( *)---/m, '$1   ')
      const contents = blockContents.getOrInsertComputed(node, () => parseYamlDocument(block).contents)
      return contents ? start + findFieldOffset(contents, path.slice(consumed), block) : offset
    }

    const step = findChild(node, path.slice(consumed))
    if (!step) return offset
    consumed += step.consumed
    node = step.node
    offset = step.offset
  }
  return offset
}

/** A child of a YAML node. `consumed` is the number of parts of the path that its key or index spans. */
type ChildMatch = Readonly<{ node: unknown; offset: number; consumed: number }>

/**
 * Finds the child of a YAML node for the next part of a field path. A key that contains dots may span several parts, so
 * their combinations are also tried.
 */
function findChild(node: unknown, path: FieldPath): ChildMatch | undefined {
  if (isSeq(node)) {
    const child = node.items[Number(path[0])]
    return child === undefined ? undefined : { node: child, offset: getYamlNodeOffset(child), consumed: 1 }
  }

  if (!isMap(node)) return undefined
  for (let consumed = 1; consumed <= path.length; consumed++) {
    const name = path.slice(0, consumed).join('.')
    const pair = node.items.findLast(({ key }) => isScalar(key) && String(key.value) === name)
    if (pair) return { node: pair.value, offset: getYamlNodeOffset(pair.key), consumed }
  }
  return undefined
}

/** Matches one step of a field path. Each form has its own capture group: `key`, `[1]`, `["key"]` or `[key]`. */
const FIELD_PATH_STEP_PATTERN = /([^.[\]]+)|\[(?:(\d+)|"((?:[^"\\]|\\.)*)"|([^\]]*))\]/g

/** Parses a field path such as `spec.addresses[1]` or `metadata.labels["a.b/c"]` into keys and indexes. */
export function parseFieldPath(field: string): FieldPath {
  const steps: (string | number)[] = []
  for (const [, plain, index, quoted, bare] of field.matchAll(FIELD_PATH_STEP_PATTERN)) {
    if (index !== undefined) steps.push(Number(index))
    else if (quoted !== undefined) steps.push(quoted.replaceAll(/\\(.)/g, '$1'))
    else steps.push(plain ?? bare ?? '')
  }
  return steps
}
