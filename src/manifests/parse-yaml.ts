// SPDX-License-Identifier: Apache-2.0
/**
 * Parses one YAML document with kubectl's semantics. The library's lexer, parser and composer are driven step by step,
 * so that malicious input is rejected early: time and memory grow with the number of tokens and the nesting depth.
 */
import { Composer, CST, type Document, Lexer, type ParsedNode, Parser, type YAMLError } from 'yaml'
import type { TextDiagnostic } from './problem-codes.ts'
import { KUBECTL_SCHEMA } from './yaml-schema.ts'
import { convertYamlToJsonValue, createAliasState, MAX_YAML_DEPTH, YAML_TOO_DEEP_MESSAGE } from './yaml-to-json.ts'

/**
 * Result of parsing a YAML document. `value` is null if it is empty or cannot be read. `contents` is the syntax tree
 * with source positions.
 */
type YamlParseResult = Readonly<{ value: unknown; diagnostics: readonly TextDiagnostic[]; contents: ParsedNode | null }>

/** Maximum number of tokens in one YAML document or item of a List. Their syntax tree needs half a gigabyte. */
const MAX_TOKENS = 2_000_000
/** Real manifests have at most 0.58 tokens per character. Slow text such as `[1],[1],` has twice as many. */
const MAX_TOKENS_PER_CHARACTER = 0.75
/** A document may have this many tokens however dense it is. */
const MIN_TOKEN_LIMIT = 750_000

// `strict` is off because kubectl's parser is equally lenient. Duplicate keys are detected later, in linear time.
const OPTIONS = {
  schema: KUBECTL_SCHEMA,
  uniqueKeys: false,
  strict: false,
  prettyErrors: false,
  logLevel: 'silent',
} as const

/**
 * Parses a single YAML document as kubectl does. Errors are returned as diagnostics. Texts that are parts of one
 * document share `aliases`.
 */
export function parseYamlDocument(text: string, aliases = createAliasState()): YamlParseResult {
  const lineError = checkForUnsupportedLine(text)
  if (lineError) return { value: null, diagnostics: [lineError], contents: null }

  const stackTraceLimit = Error.stackTraceLimit
  // The library creates an Error for each syntax error, up to one per character. Capturing their stack traces would
  // take seconds.
  Error.stackTraceLimit = 0
  const { documents, earlyError } = compose(text)
  Error.stackTraceLimit = stackTraceLimit

  const [first, second] = documents
  const contents = first?.contents ?? null
  const error = earlyError ?? findSyntaxError(first, text)
  if (error) return { value: null, diagnostics: [error], contents }

  const { value, diagnostics } = convertYamlToJsonValue(contents, aliases)
  if (!second) return { value, diagnostics, contents }

  // kubectl drops a document that follows `...` without a word, and refuses one that starts on the line of its `---`.
  const message = 'Another document begins here, which kubectl does not read. Put a line with only `---` before it.'
  return { value, diagnostics: [...diagnostics, createError('notYaml', message, second.range[0])], contents }
}

type Composed = Readonly<{ documents: readonly Document.Parsed[]; earlyError?: TextDiagnostic }>

/**
 * Builds the syntax trees of a YAML text: the lexer feeds the parser, which feeds the composer. The limits on depth and
 * tokens are checked after each lexeme. Exceeding one ends the parsing with `earlyError`, and so does an open value.
 */
function compose(text: string): Composed {
  const parser = new Parser()
  const composer = new Composer(OPTIONS)
  const documents: Document.Parsed[] = []
  const maxTokens = Math.min(MAX_TOKENS, Math.max(MIN_TOKEN_LIMIT, Math.floor(text.length * MAX_TOKENS_PER_CHARACTER)))
  let tokens = 0

  for (const lexeme of new Lexer().lex(text)) {
    if (isOpenValue(lexeme)) {
      return { documents: [], earlyError: createError('notYaml', OPEN_VALUE_MESSAGE, parser.offset) }
    }

    for (const token of parser.next(lexeme)) documents.push(...composer.next(token))
    tokens++

    // The parser stack holds the document, its open collections and the current scalar.
    if (parser.stack.length > MAX_YAML_DEPTH + 2) {
      return { documents: [], earlyError: createError('tooDeep', YAML_TOO_DEEP_MESSAGE, parser.offset) }
    }
    if (tokens > maxTokens) {
      const message = `This YAML document exceeds the limit of ${maxTokens} tokens here, so it was not read. Split it, or write it as valid JSON.`
      return { documents: [], earlyError: createError('tooLarge', message, parser.offset) }
    }
  }

  for (const token of parser.end()) documents.push(...composer.next(token))
  documents.push(...composer.end())
  return { documents }
}

const OPEN_VALUE_MESSAGE =
  'A bracket or quote is still open here. Close it, or indent all further lines of the value by more spaces than its key.'

/**
 * Reports whether the lexer has cut off a value in brackets or quotes. It does so at a line that is not indented more
 * than the key. kubectl accepts such a line, but the library has no option for that.
 */
function isOpenValue(lexeme: string): boolean {
  const first = lexeme.charAt(0)
  return lexeme === CST.FLOW_END || ((first === '"' || first === "'") && !lexeme.endsWith(first))
}

const NO_BREAK_SPACE_MESSAGE = 'This line has a no-break space (U+00A0). Replace all of them with ordinary spaces.'

/** Lines that the library would read otherwise than kubectl does, or than their author expects. */
const UNSUPPORTED_LINES = [
  // kubectl ends a line at a lone CR, but no document. The library treats it as an ordinary character.
  [/\r[^\r\n]/, 'This line ends with a lone carriage return (CR). Save the file with LF or CRLF line endings.'],
  [/^%/m, 'kubectl does not support YAML directives (lines that start with %). Remove this line.'],
  // This indentation was copied from a web page. It would become part of a top-level key.
  [/^ ?\u00a0/m, NO_BREAK_SPACE_MESSAGE],
] as const

function checkForUnsupportedLine(text: string): TextDiagnostic | undefined {
  for (const [pattern, message] of UNSUPPORTED_LINES) {
    const offset = text.search(pattern)
    if (offset >= 0) return createError('notYaml', message, offset)
  }
  return undefined
}

function findSyntaxError(document: Document.Parsed | undefined, text: string): TextDiagnostic | undefined {
  const [error] = document?.errors ?? []
  if (!error) return undefined

  const [start, end] = error.pos
  if (text.slice(start, end).includes(':\u00a0')) return createError('notYaml', NO_BREAK_SPACE_MESSAGE, start)
  return createError('notYaml', `This is not valid YAML: ${describeSyntaxError(error)}.`, start)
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
