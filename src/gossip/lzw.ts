// SPDX-License-Identifier: Apache-2.0
/**
 * LZW compression as used by memberlist: codes of 9 to 12 bits, least significant bit first, and 8-bit literals. The
 * output is identical to that of Go's compress/lzw. Codes 0–255 are literals, 256 clears the table, 257 marks the end,
 * and codes from 258 are table entries, one of which is added for each code after the first. Codes grow by one bit as
 * soon as the next entry needs it. The encoder clears the table before its last entry. A decoder with a full table
 * keeps it until a clear code arrives.
 */
import type { MalformedGossip } from './messages.ts'

const CLEAR = 256
const END = 257
const MIN_WIDTH = 9
const MAX_WIDTH = 12
const TABLE_SIZE = 1 << MAX_WIDTH
const INITIAL_BUFFER_BYTES = 1024

/** The encoder's table as a trie: each entry's first child, next sibling, and last byte. */
const firstChild = new Uint16Array(TABLE_SIZE)
const nextSibling = new Uint16Array(TABLE_SIZE)
const lastByte = new Uint8Array(TABLE_SIZE)
/** The decoder's table: each entry's offset in the output, and its length. */
const entryStart = new Uint32Array(TABLE_SIZE)
const entryLength = new Uint32Array(TABLE_SIZE)

/** Packs LZW codes into bytes. A code needs at most two bytes. */
class CodeWriter {
  readonly #bytes: Uint8Array
  #length = 0
  #bits = 0
  #bitCount = 0
  width = MIN_WIDTH

  constructor(maxCodes: number) {
    this.#bytes = new Uint8Array(maxCodes * 2 + 2)
  }

  /** Appends a code of `width` bits above the pending bits, and writes every complete byte, lowest bits first. */
  put(code: number): void {
    this.#bits |= code << this.#bitCount
    this.#bitCount += this.width

    while (this.#bitCount >= 8) {
      this.#writeLowestByte()
      this.#bits >>>= 8
      this.#bitCount -= 8
    }
  }

  finish(): Uint8Array {
    if (this.#bitCount > 0) this.#writeLowestByte()
    return this.#bytes.slice(0, this.#length)
  }

  #writeLowestByte(): void {
    this.#bytes[this.#length] = this.#bits
    this.#length++
  }
}

/** Returns the table entry for the string `code` followed by `byte`, or 0 if there is none. */
function findExtension(code: number, byte: number): number {
  let entry = firstChild[code] ?? 0
  while (entry !== 0 && lastByte[entry] !== byte) entry = nextSibling[entry] ?? 0
  return entry
}

/** Compresses `bytes` with LZW. The result may be longer than the input. */
export function compressLzw(bytes: Uint8Array): Uint8Array {
  // There is at most one code per byte. The rest is room for the clear codes and the end code.
  const codes = new CodeWriter(bytes.length + Math.ceil(bytes.length / 1024) + 4)
  let newestEntry = END
  const resetTable = (): void => {
    codes.width = MIN_WIDTH
    newestEntry = END
    firstChild.fill(0)
  }

  /**
   * Allocates the next table entry as `newestEntry`, and widens the codes if that entry needs another bit. Returns
   * false if the table was full and has been cleared instead.
   */
  const allocateEntry = (): boolean => {
    newestEntry++
    if (newestEntry === 1 << codes.width) codes.width++
    if (newestEntry < TABLE_SIZE - 1) return true

    codes.put(CLEAR)
    resetTable()
    return false
  }

  resetTable()
  codes.put(CLEAR)

  // `code` stands for the longest string in the table that matches the input since the last code was written.
  let code = bytes[0] ?? 0
  for (let offset = 1; offset < bytes.length; offset++) {
    const byte = bytes[offset] ?? 0
    const extension = findExtension(code, byte)
    if (extension !== 0) {
      code = extension
      continue
    }

    // The match ends here. Its string plus `byte` becomes a new entry, at the front of the children of `code`.
    codes.put(code)
    const isAllocated = allocateEntry()
    if (isAllocated) {
      nextSibling[newestEntry] = firstChild[code] ?? 0
      firstChild[code] = newestEntry
      lastByte[newestEntry] = byte
    }
    code = byte
  }

  if (bytes.length > 0) {
    codes.put(code)
    allocateEntry() // The decoder counts an entry for the last code too, which may widen the end code.
  }
  codes.put(END)
  return codes.finish()
}

/** An output buffer that grows on demand up to a size limit. */
class BoundedBuffer {
  readonly #maxBytes: number
  bytes: Uint8Array
  length = 0

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
    this.bytes = new Uint8Array(Math.min(INITIAL_BUFFER_BYTES, maxBytes))
  }

  /** Ensures capacity for `count` more bytes. Returns false if that would exceed the limit. */
  ensureCapacity(count: number): boolean {
    const needed = this.length + count
    if (needed > this.#maxBytes) return false

    if (needed > this.bytes.length) {
      const grown = new Uint8Array(Math.min(this.#maxBytes, Math.max(needed, this.bytes.length * 2)))
      grown.set(this.bytes.subarray(0, this.length))
      this.bytes = grown
    }
    return true
  }
}

/** Marks that there is no previous code, so the next code must not define a table entry. */
const NO_PREVIOUS_CODE = -1

/**
 * Decompresses LZW data. Returns a malformed result if a code is invalid, the end code is missing, or the output
 * exceeds `maxBytes`.
 *
 * Every string in the table already occurs in the output, so an entry is stored as an offset and a length in it.
 */
export function decompressLzw(bytes: Uint8Array, maxBytes: number): Uint8Array | MalformedGossip {
  const out = new BoundedBuffer(maxBytes)
  let offset = 0
  let bits = 0
  let bitCount = 0
  let width = MIN_WIDTH
  /** The entry that the next code defines. It starts one below the first entry, because the first code defines none. */
  let nextEntry = END
  /** The offset at which the output of the previous code starts. */
  let previousStart = NO_PREVIOUS_CODE

  for (;;) {
    // Read the next code of `width` bits, lowest bits first.
    while (bitCount < width) {
      const byte = bytes[offset]
      if (byte === undefined) return { malformed: 'badCompression' }
      offset++
      bits |= byte << bitCount
      bitCount += 8
    }

    const code = bits & ((1 << width) - 1)
    bits >>>= width
    bitCount -= width

    if (code === END) return out.bytes.subarray(0, out.length)
    if (code === CLEAR) {
      width = MIN_WIDTH
      nextEntry = END
      previousStart = NO_PREVIOUS_CODE
      continue
    }

    // An entry is the previous code's string plus the first byte of this one. They are adjacent in the output.
    if (previousStart !== NO_PREVIOUS_CODE) {
      entryStart[nextEntry] = previousStart
      entryLength[nextEntry] = out.length - previousStart + 1
    }

    if (code > nextEntry) return { malformed: 'badCompression' }
    const start = out.length
    const malformed = expand(code, out)
    if (malformed !== null) return malformed

    previousStart = start
    nextEntry++

    const needsWiderCodes = nextEntry === 1 << width
    if (needsWiderCodes) {
      if (width < MAX_WIDTH) {
        width++
      } else {
        // The table is full, and stays as it is until a clear code arrives.
        nextEntry--
        previousStart = NO_PREVIOUS_CODE
      }
    }
  }
}

/**
 * Appends the string of a code to the output, and returns null on success. The string of a table entry is copied from
 * its earlier occurrence in the output.
 */
function expand(code: number, out: BoundedBuffer): MalformedGossip | null {
  const isLiteral = code < CLEAR
  const length = isLiteral ? 1 : (entryLength[code] ?? 0)
  if (!out.ensureCapacity(length)) return { malformed: 'tooLarge' }

  if (isLiteral) {
    out.bytes[out.length] = code
    out.length++
    return null
  }

  const from = entryStart[code] ?? 0
  const last = from + length - 1
  if (last < out.length) {
    out.bytes.copyWithin(out.length, from, last + 1)
  } else {
    // The code refers to the entry that it has just defined, whose last byte is the first byte of this very copy.
    out.bytes.copyWithin(out.length, from, last)
    out.bytes[out.length + length - 1] = out.bytes[from] ?? 0
  }

  out.length += length
  return null
}
