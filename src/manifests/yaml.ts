// SPDX-License-Identifier: Apache-2.0
/**
 * Reads one YAML document as kubectl does. The library's lexer, parser and composer are called one by one, so that
 * hostile text is noticed before much work is done: time and memory grow with the number of tokens and with the depth.
 */
import { Composer, type Document, Lexer, type ParsedNode, Parser, Schema, type Tags } from 'yaml'
import type { TextFlaw } from './codes.ts'
import { MAX_DEPTH, TOO_DEEP, toValue } from './yaml-value.ts'

/**
 * `value`: null if the document is empty or has an error. `contents`: the library's nodes, which know their positions.
 * `tokens`: what reading the document took.
 */
type YamlReading = Readonly<{
  value: unknown
  flaws: readonly TextFlaw[]
  contents: ParsedNode | null
  tokens: number
}>

/** The limit for one document. A List of 10,000 Services takes 1.9 million, half a gigabyte and two seconds. */
const MAX_TOKENS = 2_000_000

/** What starting a document costs, in tokens. */
const TOKENS_PER_DOCUMENT = 5

const TOO_LARGE =
  'up to here this is more than can be read as YAML; divide it into several files, or write it as valid JSON'

/**
 * The number of tokens that may be read from a text of this length. Manifests have at most 0.58 per character (Services
 * in flow style, one per line), hostile text such as `a,a,a,` has 1.5.
 */
export function tokensFor(chars: number): number {
  return 100_000 + Math.floor(chars * 0.65)
}

/** Types of YAML 1.1 that kubectl does not know: dates, numbers of base 60 (`64500:50`), and some collections. */
const UNKNOWN = /TIME|timestamp|binary|omap|pairs|set/

/** The library takes `e1` and `.` for numbers. For kubectl, a number has a digit before its exponent. */
function withDigits(tag: Tags[number]): Tags[number] {
  if (typeof tag === 'string' || tag.collection !== undefined) return tag
  const { test } = tag
  const isDecimal = test !== undefined && (test.test('1.5') || test.test('1e5'))
  return isDecimal ? { ...tag, test: new RegExp(`^(?=[-+]?\\.?\\d)${test.source}`) } : tag
}

const SCHEMA = new Schema({
  schema: 'yaml-1.1',
  customTags: (tags) => tags.filter((tag) => !UNKNOWN.test(JSON.stringify(tag))).map(withDigits),
  resolveKnownTags: false,
})

// `strict` is off where kubectl's parser is lenient, too. toValue finds equal keys, in linear time.
const OPTIONS = { schema: SCHEMA, uniqueKeys: false, strict: false, prettyErrors: false, logLevel: 'silent' } as const

/** Reads a text with one document. `allowed`: the number of tokens that may be read. */
export function readYaml(text: string, allowed = tokensFor(text.length)): YamlReading {
  const directive = directiveIn(text)
  if (directive) return { value: null, flaws: [directive], contents: null, tokens: TOKENS_PER_DOCUMENT }
  const stackTraceLimit = Error.stackTraceLimit
  // The library creates an Error for each fault, up to one for each character. Their stack traces would take seconds.
  Error.stackTraceLimit = 0
  const { documents, tokens, refusal } = compose(text, Math.min(allowed, MAX_TOKENS))
  Error.stackTraceLimit = stackTraceLimit
  const contents = documents[0]?.contents ?? null
  const flaw = refusal ?? flawOf(documents)
  if (flaw) return { value: null, flaws: [flaw], contents, tokens }
  return { ...toValue(contents), contents, tokens }
}

type Composed = Readonly<{ documents: readonly Document.Parsed[]; tokens: number; refusal?: TextFlaw }>

function compose(text: string, allowed: number): Composed {
  const parser = new Parser()
  const composer = new Composer(OPTIONS)
  const documents: Document.Parsed[] = []
  let tokens = TOKENS_PER_DOCUMENT
  for (const lexeme of new Lexer().lex(text)) {
    for (const token of parser.next(lexeme)) documents.push(...composer.next(token))
    tokens++
    // The stack has the document, its open collections and the current scalar.
    if (parser.stack.length > MAX_DEPTH + 2)
      return { documents: [], tokens, refusal: error('tooDeep', TOO_DEEP, parser.offset) }
    if (tokens > allowed) return { documents: [], tokens, refusal: error('tooLarge', TOO_LARGE, parser.offset) }
  }
  for (const token of parser.end()) documents.push(...composer.next(token))
  documents.push(...composer.end())
  return { documents, tokens }
}

/** YAML has directives (`%YAML 1.2`) before a document. kubectl, which also splits files at `---`, has none. */
function directiveIn(text: string): TextFlaw | undefined {
  const offset = text.search(/^%/m)
  const message = 'kubectl takes no directive of YAML, which is what a line with % at its beginning is; remove it'
  return offset < 0 ? undefined : error('notYaml', message, offset)
}

function flawOf([first, second]: readonly Document.Parsed[]): TextFlaw | undefined {
  const [wrong] = first?.errors ?? []
  if (wrong) return error('notYaml', `not valid YAML: ${phrase(wrong.message)}`, wrong.pos[0])
  const message = 'another document begins here; write its `---` on a line of its own'
  return second && error('notYaml', message, second.range[0])
}

/** The library's message, which may quote a large part of the file, as a short part of ours. */
function phrase(sentence: string): string {
  const line = sentence.replaceAll(/\s+/g, ' ').trim()
  return `${line.charAt(0).toLowerCase()}${line.slice(1, 160)}`
}

function error(code: TextFlaw['code'], message: string, offset: number): TextFlaw {
  return { severity: 'error', code, message, offset }
}
