// SPDX-License-Identifier: Apache-2.0
/**
 * Streaming JSON splitter for list and watch responses. It emits objects as they arrive, so that a whole response is
 * never held in memory and JSON.parse blocks the event loop for only one object at a time.
 *
 *   {"kind":"ServiceList", "metadata":{…},  "items":[ {…}, {…}, … ] }      keys in any order, split anywhere
 *   └─────────── envelope ───────────────────────────┘ item  item   └┘ envelope
 *
 * The scanner tracks only brackets and strings. JSON.parse validates the items and the envelope, and the response is
 * valid exactly if all of its parts are.
 *
 * An error aborts the list or watch for all namespaces, so no object that the API server accepts from a tenant may
 * cause one.
 */
import type { V1ListMeta } from '@kubernetes/client-node'
import { OperationalError } from '../lib/errors.ts'
import type { Json } from '../lib/kube-json.ts'

/**
 * Maximum size in bytes of one Kubernetes object as JSON. The API server stores up to 1.5 MiB of protobuf (2 MiB if
 * etcd allows more), and encodes a character such as `<` as a six-byte escape sequence.
 */
export const MAX_OBJECT_BYTES = 16 * 2 ** 20
/** Maximum size of the list envelope, which has only a few short fields. */
const MAX_ENVELOPE_BYTES = 2 ** 20
/**
 * Maximum JSON nesting depth of an object; deeper levels are dropped. The fields in use have fewer than 30 levels, but
 * managedFields can have thousands.
 */
const MAX_DEPTH = 200

export type JsonStreamErrorDetails = Readonly<{ code: 'malformed' | 'tooLarge' | 'cut' }>

/** Metadata of a list response. A field is '' if the server omits it. */
export type ListResponseMetadata = Readonly<{ resourceVersion: string; continueToken: string }>

const TAB = 0x09
const LF = 0x0a
const CR = 0x0d
const SPACE = 0x20
const QUOTE = 0x22
const BACKSLASH = 0x5c
const COMMA = 0x2c
const OPEN_BRACKET = 0x5b
const CLOSE_BRACKET = 0x5d
const OPEN_BRACE = 0x7b
const CLOSE_BRACE = 0x7d
/**
 * Maximum length of the text of the `items` key, enough for `"items":` with every letter escaped. A longer key is not
 * recognized, and the list is then rejected once it has been read completely.
 */
const MAX_KEY_LENGTH = 64
/** Matches a key such as `"items" :` at the end of the envelope. Escapes in the key are unusual but valid. */
const TRAILING_KEY_PATTERN = /("(?:[^"\\]|\\.)*")\s*:\s*$/

/** Parses the bytes of one list item or watch event. Throws OperationalError if they are not valid JSON. */
export function parseJsonItem(bytes: Buffer): unknown {
  return parse(bytes.toString())
}

/** Bracket depth directly inside the top-level object of a list response. */
const ENVELOPE_DEPTH = 1
/** Bracket depth directly inside the `items` array, where a comma separates two items. */
const ITEMS_DEPTH = 2

/** Extracts the elements of the top-level `items` array from a streamed list response. */
export class JsonListScanner {
  /** Number of open brackets. */
  #depth = 0
  #inString = false
  /** Whether the previous chunk ended in a backslash that escapes the first byte of the next chunk. */
  #escaped = false
  #inItems = false
  #hadItems = false
  /** Number of commas seen between items. */
  #separatorCount = 0
  /** Whether the current item is nested deeper than MAX_DEPTH. */
  #isDeep = false
  /** The envelope received so far, decoded as one character per byte. */
  #envelope = ''
  /** Index in #envelope of the last string that started directly in the top-level object. It may be the `items` key. */
  #lastStringStart = 0
  readonly #item: ChunkBuffer

  constructor(maxObjectBytes?: number) {
    this.#item = new ChunkBuffer(maxObjectBytes)
  }

  /**
   * Consumes a chunk and returns the items that it completes. Throws OperationalError if the input cannot be a valid
   * list.
   */
  feed(chunk: Buffer): Buffer[] {
    const items: Buffer[] = []
    // Index of the first byte that has not been added to an item or to the envelope yet.
    let from = 0

    for (let at = 0; at < chunk.length; at++) {
      if (this.#inString) {
        at = this.#skipString(chunk, at)
        continue
      }

      const byte = chunk[at]
      if (byte === QUOTE) {
        this.#inString = true
        if (this.#depth === ENVELOPE_DEPTH) {
          // The bytes from `from` to `at` will be appended to the envelope before this string.
          this.#lastStringStart = this.#envelope.length + (at - from)
        }
      } else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) {
        const opensTopLevelArray = byte === OPEN_BRACKET && this.#depth === ENVELOPE_DEPTH
        if (opensTopLevelArray) from = this.#maybeEnterItems(chunk, from, at)
        this.#increaseDepth()
      } else if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) {
        this.#depth--
        const closesItems = this.#inItems && this.#depth === ENVELOPE_DEPTH
        if (closesItems) from = this.#leaveItems(chunk, { from, at }, items)
      } else if (byte === COMMA && this.#inItems && this.#depth === ITEMS_DEPTH) {
        items.push(this.#takeItem(chunk.subarray(from, at)))
        this.#separatorCount++
        from = at + 1
      }
    }

    // The rest of the chunk belongs to an item that is still incomplete, or to the envelope.
    if (this.#inItems) this.#item.add(chunk.subarray(from))
    else this.#appendToEnvelope(chunk, from, chunk.length)
    return items
  }

  /** Finishes scanning and returns the list metadata. Throws OperationalError if the input was not a complete list. */
  end(): ListResponseMetadata {
    if (this.#depth > 0 || this.#inString) {
      throw new OperationalError<JsonStreamErrorDetails>({ code: 'cut' }, 'the list is truncated')
    }

    const envelope = parse(Buffer.from(this.#envelope, 'latin1').toString())
    const { items, metadata } = (envelope ?? {}) as Readonly<{ items?: unknown; metadata?: Json<V1ListMeta> }>

    // `feed` has cut the items out, so the envelope of a valid list has `"items": []`. It may also have
    // `"items": null`, which is how Go encodes a nil slice.
    const isList = items === null || (Array.isArray(items) && items.length === 0)
    if (!isList) throw createMalformedError('it is not a list of objects')

    const { resourceVersion, continue: token } = metadata ?? {}
    return {
      resourceVersion: typeof resourceVersion === 'string' ? resourceVersion : '',
      continueToken: typeof token === 'string' ? token : '',
    }
  }

  /** Returns the index of the closing quote of the current string, or the chunk length if the string continues. */
  #skipString(chunk: Buffer, from: number): number {
    const at = findStringEnd(chunk, this.#escaped ? from + 1 : from)
    // findStringEnd returns the chunk length if the string continues, and one more if the chunk ends in an escaping
    // backslash.
    this.#inString = at >= chunk.length
    this.#escaped = at > chunk.length
    return Math.min(at, chunk.length)
  }

  /**
   * Handles the `[` at index `at`, which opens an array directly in the top-level object. If the key before it is
   * `items`, the following bytes are scanned as items. Returns the index of the first byte that has not been added to
   * the envelope.
   */
  #maybeEnterItems(chunk: Buffer, from: number, at: number): number {
    this.#appendToEnvelope(chunk, from, at)

    // The text from the last string up to the bracket is the key of the array, such as `"items": `.
    const keyLength = this.#envelope.length - this.#lastStringStart
    if (keyLength > MAX_KEY_LENGTH) return at

    const key = TRAILING_KEY_PATTERN.exec(this.#envelope.slice(this.#lastStringStart))?.[1]
    if (key === undefined || parse(key) !== 'items') return at
    if (this.#hadItems) throw createMalformedError('it has a duplicate "items" key')

    this.#hadItems = true
    this.#inItems = true
    this.#envelope += '['
    return at + 1
  }

  /**
   * Handles the bracket that closes `items`, and appends the last item. Blank text before the bracket means an empty
   * list if there was no comma. After a comma, blank text is appended as an item, so that JSON.parse rejects it.
   */
  #leaveItems(chunk: Buffer, { from, at }: { from: number; at: number }, items: Buffer[]): number {
    const last = this.#takeItem(chunk.subarray(from, at))
    if (this.#separatorCount > 0 || !isBlank(last)) items.push(last)
    this.#inItems = false
    return at
  }

  #increaseDepth(): void {
    this.#depth++
    if (this.#depth <= MAX_DEPTH) return

    if (!this.#inItems) throw createMalformedError(`it is nested more than ${MAX_DEPTH} levels deep`)
    this.#isDeep = true
  }

  #takeItem(last: Buffer): Buffer {
    const item = this.#item.take(last)

    if (!this.#isDeep) return item
    this.#isDeep = false
    return dropDeepLevels(item)
  }

  #appendToEnvelope(chunk: Buffer, from: number, to: number): void {
    this.#envelope += chunk.toString('latin1', from, to)
    if (this.#envelope.length > MAX_ENVELOPE_BYTES) throw createTooLargeError('the list envelope', MAX_ENVELOPE_BYTES)
  }
}

/** Splits a watch response into events, which are newline-delimited JSON. */
export class JsonLineScanner {
  readonly #line: ChunkBuffer

  constructor(maxObjectBytes?: number) {
    this.#line = new ChunkBuffer(maxObjectBytes)
  }

  /**
   * Consumes a chunk and returns the non-blank lines that it completes. Throws OperationalError if a line is too long.
   */
  feed(chunk: Buffer): Buffer[] {
    const lines: Buffer[] = []
    let from = 0
    for (let at = chunk.indexOf(LF); at >= 0; at = chunk.indexOf(LF, from)) {
      const line = this.#line.take(chunk.subarray(from, at))
      if (!isBlank(line)) lines.push(dropDeepLevels(line))
      from = at + 1
    }

    this.#line.add(chunk.subarray(from))
    return lines
  }
}

/** Accumulates an object that spans several chunks, up to a size limit. */
class ChunkBuffer {
  readonly #maxBytes: number
  #parts: Buffer[] = []
  #bytes = 0

  constructor(maxBytes = MAX_OBJECT_BYTES) {
    this.#maxBytes = maxBytes
  }

  add(part: Buffer): void {
    if (part.length === 0) return
    this.#bytes += part.length
    if (this.#bytes > this.#maxBytes) throw createTooLargeError('one object', this.#maxBytes)
    this.#parts.push(part)
  }

  /** Appends the last part, returns the complete object and resets the buffer. */
  take(last: Buffer): Buffer {
    if (this.#parts.length === 0 && last.length <= this.#maxBytes) return last

    this.add(last)
    const whole = Buffer.concat(this.#parts, this.#bytes)

    this.#parts = []
    this.#bytes = 0
    return whole
  }
}

/**
 * Returns the index of the closing quote of a JSON string. If there is none, returns the buffer length, plus one if the
 * buffer ends in an escaping backslash.
 */
function findStringEnd(bytes: Buffer, from: number): number {
  let at = from
  while (at < bytes.length && bytes[at] !== QUOTE) at += bytes[at] === BACKSLASH ? 2 : 1
  return at
}

/**
 * Returns the JSON text with the arrays and objects that are nested deeper than MAX_DEPTH emptied, because recursive
 * functions would otherwise overflow the stack. Their content is overwritten with spaces in a copy of the text: with a
 * limit of 1, `[[1,2],3]` would become `[[   ],3]`.
 */
function dropDeepLevels(text: Buffer): Buffer {
  // Most objects have too few brackets to exceed the limit, and a native search is faster than inspecting each byte.
  const openingBrackets = text.toString('latin1').replaceAll(/[^[{]+/g, '')
  if (openingBrackets.length <= MAX_DEPTH) return text

  let blankedCopy: Buffer | undefined
  let depth = 0
  let deepContentStart = 0
  for (let at = 0; at < text.length; at++) {
    const byte = text[at]
    if (byte === QUOTE) {
      at = findStringEnd(text, at + 1)
    } else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) {
      if (depth === MAX_DEPTH) deepContentStart = at + 1
      depth++
    } else if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) {
      depth--
      if (depth === MAX_DEPTH) {
        blankedCopy ??= Buffer.from(text)
        blankedCopy.fill(' ', deepContentStart, at)
      }
    }
  }

  if (depth > 0) throw createMalformedError('it is not valid JSON')
  return blankedCopy ?? text
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch (thrown) {
    if (!(thrown instanceof SyntaxError)) throw thrown
    throw new OperationalError<JsonStreamErrorDetails>({ code: 'malformed' }, 'it is not valid JSON', thrown)
  }
}

function createMalformedError(reason: string): OperationalError<JsonStreamErrorDetails> {
  return new OperationalError({ code: 'malformed' }, reason)
}

function createTooLargeError(what: string, limitBytes: number): OperationalError<JsonStreamErrorDetails> {
  return new OperationalError({ code: 'tooLarge' }, `${what} is larger than ${limitBytes / 2 ** 20} MiB`)
}

function isBlank(bytes: Buffer): boolean {
  return bytes.every((byte) => byte === SPACE || byte === LF || byte === CR || byte === TAB)
}
