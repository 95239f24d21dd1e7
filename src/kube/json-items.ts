// SPDX-License-Identifier: Apache-2.0
/**
 * Splits answers of the API server into objects while they arrive. So no whole list or watch is ever in memory, and
 * JSON.parse never blocks the event loop for longer than one object takes.
 *
 *   {"kind":"ServiceList", "metadata":{…},  "items":[ {…}, {…}, … ] }      in any order of keys, cut anywhere
 *   └─────────── envelope ───────────────────────────┘ item  item   └┘ envelope
 *
 * The scanner checks only brackets and strings. JSON.parse reads the items and the envelope, and a text is valid
 * exactly if all its parts are.
 *
 * A Fault ends the list or watch for all namespaces, so no object that an API server accepts from a tenant may cause one.
 */
import { Fault } from '../lib/fault.ts'
import { fieldAt, textAt } from '../lib/unchecked.ts'

/**
 * Maximum size of an object as JSON. The API server stores 1.5 MiB of protobuf, or 2 MiB if etcd allows more, and it sends a
 * character such as `<` as an escape sequence of six bytes.
 */
export const MAX_OBJECT_BYTES = 16 * 2 ** 20
/** Maximum size of the envelope, which has only a few short fields. */
const MAX_ENVELOPE_BYTES = 2 ** 20
/** Deeper levels of an object are dropped. The fields that we read have less than 30, but managedFields can have thousands. */
const MAX_DEPTH = 200

export type JsonFaultKind = Readonly<{ code: 'malformed' | 'tooLarge' | 'cut' }>

/** The fields beside the items; '' if the server sends none. */
export type ListEnvelope = Readonly<{ resourceVersion: string; continueToken: string }>

const QUOTE = 0x22
const BACKSLASH = 0x5c
const COMMA = 0x2c
const OPEN_BRACKET = 0x5b
const CLOSE_BRACKET = 0x5d
const OPEN_BRACE = 0x7b
const CLOSE_BRACE = 0x7d
/** Longer than `"items":` with each letter escaped. A list with a longer spelling is refused at its end. */
const MAX_KEY_LENGTH = 64
/** `"items" :` at the end of the envelope. Escapes in it are unusual but valid. */
const KEY_BEFORE = /("(?:[^"\\]|\\.)*")\s*:\s*$/

/** Parses the bytes of one object. Throws Fault if they are not JSON. */
export function parseItem(bytes: Buffer): unknown {
  return parse(bytes.toString())
}

/** Finds the elements of the outermost `items` in the text of one list. */
export class ListScanner {
  #depth = 0
  #inString = false
  #escaped = false
  #inItems = false
  #hadItems = false
  #count = 0
  /** Whether the current item is nested deeper than MAX_DEPTH. */
  #isDeep = false
  /** The envelope so far, with one character per byte. */
  #envelope = ''
  /** Start of the last string that is directly in the outermost object, as an index of #envelope. */
  #stringAt = 0
  readonly #item: Parts

  constructor(maxObjectBytes?: number) {
    this.#item = new Parts(maxObjectBytes)
  }

  /** Returns the items that end in this part of the text. Throws Fault if no valid list can continue like this. */
  feed(chunk: Buffer): Buffer[] {
    const items: Buffer[] = []
    let from = 0
    for (let at = 0; at < chunk.length; at++) {
      if (this.#inString) {
        at = this.#passString(chunk, at)
        continue
      }
      const byte = chunk[at]
      if (byte === QUOTE) {
        this.#inString = true
        if (this.#depth === 1) this.#stringAt = this.#envelope.length + at - from
      } else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) {
        if (byte === OPEN_BRACKET && this.#depth === 1) from = this.#maybeEnter(chunk, from, at)
        this.#deepen()
      } else if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) {
        this.#depth--
        if (this.#depth === 1 && this.#inItems) from = this.#leave(chunk, { from, at }, items)
      } else if (byte === COMMA && this.#inItems && this.#depth === 2) {
        items.push(this.#takeItem(chunk.subarray(from, at)))
        this.#count++
        from = at + 1
      }
    }
    if (this.#inItems) this.#item.add(chunk.subarray(from))
    else this.#grow(chunk, from, chunk.length)
    return items
  }

  /** Ends the text. Throws Fault if it was not a complete list. */
  end(): ListEnvelope {
    if (this.#depth > 0 || this.#inString)
      throw new Fault<JsonFaultKind>({ code: 'cut' }, 'the list ends in its middle')
    const envelope = parse(Buffer.from(this.#envelope, 'latin1').toString())
    const items = fieldAt(envelope, 'items')
    // Go writes an empty slice as null. A non-empty array here was not recognized as the items when it was read.
    const isList = items === null || (Array.isArray(items) && items.length === 0)
    if (!isList) throw malformed('it is no list of objects')
    const metadata = fieldAt(envelope, 'metadata')
    return { resourceVersion: textAt(metadata, 'resourceVersion'), continueToken: textAt(metadata, 'continue') }
  }

  /** Returns the index of the quote that ends the string, or the end of the chunk. */
  #passString(chunk: Buffer, from: number): number {
    const at = endOfString(chunk, this.#escaped ? from + 1 : from)
    this.#inString = at >= chunk.length
    this.#escaped = at > chunk.length
    return Math.min(at, chunk.length)
  }

  /** Called at a `[` directly in the outermost object. Returns the start of the items if they begin here, else `at`. */
  #maybeEnter(chunk: Buffer, from: number, at: number): number {
    this.#grow(chunk, from, at)
    if (this.#envelope.length - this.#stringAt > MAX_KEY_LENGTH) return at
    const key = KEY_BEFORE.exec(this.#envelope.slice(this.#stringAt))?.[1]
    if (key === undefined || parse(key) !== 'items') return at
    if (this.#hadItems) throw malformed('it has "items" twice')
    this.#hadItems = true
    this.#inItems = true
    this.#envelope += '['
    return at + 1
  }

  /** Called at the bracket that closes the items. Blank text is no item, but after a comma it is an invalid one. */
  #leave(chunk: Buffer, { from, at }: { from: number; at: number }, items: Buffer[]): number {
    const last = this.#takeItem(chunk.subarray(from, at))
    if (this.#count > 0 || !isBlank(last)) items.push(last)
    this.#inItems = false
    return at
  }

  #deepen(): void {
    this.#depth++
    if (this.#depth <= MAX_DEPTH) return
    if (!this.#inItems) throw malformed(`it is nested more than ${MAX_DEPTH} deep`)
    this.#isDeep = true
  }

  #takeItem(last: Buffer): Buffer {
    const item = this.#item.take(last)
    if (!this.#isDeep) return item
    this.#isDeep = false
    return dropDeepLevels(item)
  }

  #grow(chunk: Buffer, from: number, to: number): void {
    this.#envelope += chunk.toString('latin1', from, to)
    if (this.#envelope.length > MAX_ENVELOPE_BYTES) throw tooLarge('what stands beside the items', MAX_ENVELOPE_BYTES)
  }
}

/** Finds the events of a watch: one JSON text per line. */
export class LineScanner {
  readonly #line: Parts

  constructor(maxObjectBytes?: number) {
    this.#line = new Parts(maxObjectBytes)
  }

  /** Returns the lines that end in this part of the stream, without empty ones. Throws Fault if one is too long. */
  feed(chunk: Buffer): Buffer[] {
    const lines: Buffer[] = []
    let from = 0
    for (let at = chunk.indexOf(0x0a); at >= 0; at = chunk.indexOf(0x0a, from)) {
      const line = this.#line.take(chunk.subarray(from, at))
      if (!isBlank(line)) lines.push(dropDeepLevels(line))
      from = at + 1
    }
    this.#line.add(chunk.subarray(from))
    return lines
  }
}

/** Collects an object that spans several chunks. */
class Parts {
  readonly #maxBytes: number
  #parts: Buffer[] = []
  #bytes = 0

  constructor(maxBytes = MAX_OBJECT_BYTES) {
    this.#maxBytes = maxBytes
  }

  add(part: Buffer): void {
    if (part.length === 0) return
    this.#bytes += part.length
    if (this.#bytes > this.#maxBytes) throw tooLarge('one object', this.#maxBytes)
    this.#parts.push(part)
  }

  /** Returns the whole object, and starts again. */
  take(last: Buffer): Buffer {
    if (this.#parts.length === 0 && last.length <= this.#maxBytes) return last
    this.add(last)
    const whole = Buffer.concat(this.#parts, this.#bytes)
    this.#parts = []
    this.#bytes = 0
    return whole
  }
}

/** Returns the index of the quote that ends a string, or the length if there is none; one more if a backslash is last. */
function endOfString(bytes: Buffer, from: number): number {
  let at = from
  while (at < bytes.length && bytes[at] !== QUOTE) at += bytes[at] === BACKSLASH ? 2 : 1
  return at
}

/**
 * Returns the text with the lists and maps below MAX_DEPTH emptied, because functions that call themselves for each level would
 * exhaust the stack.
 */
function dropDeepLevels(text: Buffer): Buffer {
  // Most texts have too few brackets for that, and a native search is faster than a look at each byte.
  if (text.toString('latin1').replaceAll(/[^[{]+/g, '').length <= MAX_DEPTH) return text
  let shallow: Buffer | undefined
  let depth = 0
  let contentAt = 0
  for (let at = 0; at < text.length; at++) {
    const byte = text[at]
    if (byte === QUOTE) at = endOfString(text, at + 1)
    else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) {
      if (depth++ === MAX_DEPTH) contentAt = at + 1
    } else if ((byte === CLOSE_BRACE || byte === CLOSE_BRACKET) && --depth === MAX_DEPTH) {
      shallow = (shallow ?? Buffer.from(text)).fill(' ', contentAt, at)
    }
  }
  if (depth > 0) throw malformed('it is not valid JSON')
  return shallow ?? text
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch (thrown) {
    if (!(thrown instanceof SyntaxError)) throw thrown
    throw new Fault<JsonFaultKind>({ code: 'malformed' }, 'it is not valid JSON', thrown)
  }
}

function malformed(why: string): Fault<JsonFaultKind> {
  return new Fault({ code: 'malformed' }, why)
}

function tooLarge(what: string, limitBytes: number): Fault<JsonFaultKind> {
  return new Fault({ code: 'tooLarge' }, `${what} is larger than ${limitBytes / 2 ** 20} MiB`)
}

function isBlank(bytes: Buffer): boolean {
  return bytes.every((byte) => byte === 0x20 || byte === 0x0a || byte === 0x0d || byte === 0x09)
}
