// SPDX-License-Identifier: Apache-2.0
/**
 * Parses one YAML document with kubectl's semantics. The library's lexer, parser and composer are driven step by step,
 * so that malicious input is rejected early: time and memory grow with the number of tokens and the nesting depth.
 */
import { Composer, type Document, Lexer, type ParsedNode, Parser, Schema, type Tags, type YAMLError } from 'yaml'
import type { TextDiagnostic } from './problem-codes.ts'
import { convertYamlToJsonValue, MAX_YAML_DEPTH, YAML_TOO_DEEP_MESSAGE } from './yaml-to-json.ts'

/**
 * Result of parsing a YAML document. `value` is null if it is empty or has an error. `contents` is the syntax tree with
 * source positions, and `tokens` is the number of tokens consumed.
 */
type YamlParseResult = Readonly<{
  value: unknown
  diagnostics: readonly TextDiagnostic[]
  contents: ParsedNode | null
  tokens: number
}>

/**
 * Maximum number of tokens in one YAML document. A List of 10,000 Services has 1.9 million and needs half a gigabyte
 * and two seconds.
 */
const MAX_TOKENS = 2_000_000

/** Fixed cost of starting a document, charged against the token budget. */
const TOKENS_PER_DOCUMENT = 5

const TOO_LARGE_MESSAGE =
  'The YAML exceeds the size limit at this point. Split it into several files, or write it as valid JSON.'

/**
 * Returns the maximum number of YAML tokens allowed for a text of `chars` characters. Real manifests have at most 0.58
 * tokens per character (flow-style Services, one per line), while malicious text such as `a,a,a,` has 1.5.
 */
export function getYamlTokenBudget(chars: number): number {
  return 100_000 + Math.floor(chars * 0.65)
}

/**
 * Matches the YAML 1.1 types that kubectl does not support: timestamps, base-60 numbers (`64500:50`) and some
 * collections.
 */
const UNSUPPORTED_TAG_PATTERN = /TIME|timestamp|binary|omap|pairs|set/

/**
 * Restricts a number tag to require a digit before the exponent, as kubectl does. The library would parse `e1` and `.`
 * as numbers.
 */
function requireLeadingDigit(tag: Tags[number]): Tags[number] {
  if (typeof tag === 'string' || tag.collection !== undefined) return tag
  const { test } = tag
  const isDecimal = test !== undefined && (test.test('1.5') || test.test('1e5'))
  return isDecimal ? { ...tag, test: new RegExp(`^(?=[-+]?\\.?\\d)${test.source}`) } : tag
}

const SCHEMA = new Schema({
  schema: 'yaml-1.1',
  customTags: (tags) =>
    tags.filter((tag) => !UNSUPPORTED_TAG_PATTERN.test(JSON.stringify(tag))).map(requireLeadingDigit),
  resolveKnownTags: false,
})

// `strict` is off because kubectl's parser is equally lenient. Duplicate keys are detected later, in linear time.
const OPTIONS = { schema: SCHEMA, uniqueKeys: false, strict: false, prettyErrors: false, logLevel: 'silent' } as const

/**
 * Parses a single YAML document as kubectl does. `tokenBudget` limits the number of tokens. Errors are returned as
 * diagnostics.
 */
export function parseYamlDocument(text: string, tokenBudget = getYamlTokenBudget(text.length)): YamlParseResult {
  const directive = checkForDirective(text)
  if (directive) return { value: null, diagnostics: [directive], contents: null, tokens: TOKENS_PER_DOCUMENT }

  const stackTraceLimit = Error.stackTraceLimit
  // The library creates an Error for each syntax error, up to one per character. Capturing their stack traces would
  // take seconds.
  Error.stackTraceLimit = 0
  const { documents, tokens, limitError } = compose(text, Math.min(tokenBudget, MAX_TOKENS))
  Error.stackTraceLimit = stackTraceLimit

  const contents = documents[0]?.contents ?? null
  const diagnostic = limitError ?? findSyntaxError(documents)
  if (diagnostic) return { value: null, diagnostics: [diagnostic], contents, tokens }
  return { ...convertYamlToJsonValue(contents), contents, tokens }
}

type Composed = Readonly<{ documents: readonly Document.Parsed[]; tokens: number; limitError?: TextDiagnostic }>

/**
 * Builds the syntax trees of a YAML text: the lexer feeds the parser, which feeds the composer. The limits on depth and
 * tokens are checked after each lexeme, and exceeding one ends the parsing with `limitError`.
 */
function compose(text: string, tokenBudget: number): Composed {
  const parser = new Parser()
  const composer = new Composer(OPTIONS)
  const documents: Document.Parsed[] = []
  let tokens = TOKENS_PER_DOCUMENT

  for (const lexeme of new Lexer().lex(text)) {
    for (const token of parser.next(lexeme)) documents.push(...composer.next(token))
    tokens++

    // The parser stack holds the document, its open collections and the current scalar.
    if (parser.stack.length > MAX_YAML_DEPTH + 2) {
      return { documents: [], tokens, limitError: createError('tooDeep', YAML_TOO_DEEP_MESSAGE, parser.offset) }
    }
    if (tokens > tokenBudget) {
      return { documents: [], tokens, limitError: createError('tooLarge', TOO_LARGE_MESSAGE, parser.offset) }
    }
  }

  for (const token of parser.end()) documents.push(...composer.next(token))
  documents.push(...composer.end())
  return { documents, tokens }
}

/**
 * Returns an error if the text has a YAML directive such as `%YAML 1.2`. kubectl splits files at `---` and does not
 * support directives.
 */
function checkForDirective(text: string): TextDiagnostic | undefined {
  const offset = text.search(/^%/m)
  const message = 'kubectl does not support YAML directives (lines that start with %). Remove this line.'
  return offset < 0 ? undefined : createError('notYaml', message, offset)
}

function findSyntaxError([first, second]: readonly Document.Parsed[]): TextDiagnostic | undefined {
  const [syntaxError] = first?.errors ?? []
  if (syntaxError) {
    return createError('notYaml', `This is not valid YAML: ${describeSyntaxError(syntaxError)}.`, syntaxError.pos[0])
  }

  if (!second) return undefined
  const message = 'Another document begins here. Write its `---` on a line of its own.'
  return createError('notYaml', message, second.range[0])
}

/**
 * Describes an error of the yaml library without the text that it quotes, which may be an unquoted password. The library
 * puts that text after a colon, except in the errors that get their own message here.
 */
function describeSyntaxError({ code, message }: YAMLError): string {
  if (code === 'TAG_RESOLVE_FAILED') return 'the tag is malformed. If a value starts with !, put it in quotes'
  if (code === 'BAD_DQ_ESCAPE') {
    return 'invalid escape sequence. If a value contains backslashes, put it in single quotes'
  }

  const [summary = ''] = message.split(/(?<=\w): /, 1)
  return `${summary.charAt(0).toLowerCase()}${summary.slice(1)}`
}

function createError(code: TextDiagnostic['code'], message: string, offset: number): TextDiagnostic {
  return { severity: 'error', code, message, offset }
}
