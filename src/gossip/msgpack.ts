// SPDX-License-Identifier: Apache-2.0
/**
 * The subset of msgpack that memberlist uses. The writer follows the old specification, in which both text and bytes
 * are *raw* and there is no str 8 or bin. The reader also accepts the new tags. Raw values stay bytes, because
 * addresses are raw. Messages are maps of scalars. Other values are skipped without recursion and without trusting
 * their counts, so deep nesting cannot overflow the stack.
 *
 *   00–7f   number          c2, c3        false, true            d0–d3  signed, 1 2 4 8 bytes
 *   80–8f   map of 0–15     c4–c6  bin    d9–db  text            d4–d8  extension of 1 2 4 8 16
 *   90–9f   array of 0–15   c7–c9  extension (all with a length of 1 2 4 bytes; da is raw 16, db is raw 32)
 *   a0–bf   raw of 0–31     ca, cb float  cc–cf  unsigned, 1 2 4 8 bytes
 *   c0      nil             c1     unused dc–df  array, map with a count of 2 or 4 bytes        e0–ff  −32 … −1
 */

/**
 * A decoded msgpack field value. Undefined stands for an array, map, float or extension, which no memberlist message
 * uses.
 */
export type MsgpackScalar = number | boolean | null | Uint8Array | undefined

/** Maximum number of fields in a map, to prevent memory exhaustion. The largest real message has eight. */
const MAX_FIELDS = 64

/** The tags that the code refers to. A "fix" tag has its count or length in the lowest bits. */
const FIXMAP = 0x80
const FIXARRAY = 0x90
const FIXRAW = 0xa0
const NIL = 0xc0
const UNUSED = 0xc1
const FALSE = 0xc2
const TRUE = 0xc3
const BIN_8 = 0xc4
const BIN_32 = 0xc6
const UINT_8 = 0xcc
const UINT_16 = 0xcd
const UINT_32 = 0xce
const INT_8 = 0xd0
const INT_16 = 0xd1
const INT_32 = 0xd2
const INT_64 = 0xd3
const STR_8 = 0xd9
const RAW_16 = 0xda
const RAW_32 = 0xdb
const ARRAY_16 = 0xdc
const MAP_16 = 0xde
const MAP_32 = 0xdf
const NEGATIVE_FIXINT = 0xe0

/** Size in bytes of the length or count that follows a tag, indexed by the tag minus `NIL`. */
const LENGTH_BYTES = [0, 0, 0, 0, 1, 2, 4, 1, 2, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 4, 2, 4, 2, 4]
/** Size in bytes of the fixed part of a value's body, indexed in the same way. */
const FIXED_BYTES = [0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 4, 8, 1, 2, 4, 8, 1, 2, 4, 8, 2, 3, 5, 9, 17, 0, 0, 0, 0, 0, 0, 0]

/** Reads a big-endian integer. The result is exact up to 2⁵³ and rounded above that. */
function readInteger(bytes: Uint8Array, at: number, form: { byteCount: number; signed: boolean }): number {
  const first = bytes[at] ?? 0
  // A negative number starts from -1, which extends its sign (two's complement).
  let value = form.signed && first >= 0x80 ? -1 : 0
  for (let index = 0; index < form.byteCount; index++) value = value * 256 + (bytes[at + index] ?? 0)
  return value
}

function isRawTag(tag: number): boolean {
  const isFixraw = tag >= FIXRAW && tag < NIL
  const isBin = tag >= BIN_8 && tag <= BIN_32
  const isText = tag >= STR_8 && tag <= RAW_32
  return isFixraw || isBin || isText
}

function isMapTag(tag: number): boolean {
  const isFixmap = tag >= FIXMAP && tag < FIXARRAY
  return isFixmap || tag === MAP_16 || tag === MAP_32
}

/** The parsed header of a msgpack value: the position of its body and the number of nested values. */
class ValueHeader {
  tag = 0
  bodyAt = 0
  bodyBytes = 0
  children = 0

  /**
   * Parses the header at offset `at`. Returns 'more' if the header is incomplete. After 'read', the body may still be
   * incomplete.
   */
  read(bytes: Uint8Array, at: number): 'read' | 'more' | 'bad' {
    const tag = bytes[at]
    if (tag === undefined) return 'more'

    this.tag = tag
    this.bodyAt = at + 1
    this.bodyBytes = 0
    this.children = 0

    if (tag === UNUSED) return 'bad'
    if (tag < FIXMAP || tag >= NEGATIVE_FIXINT) return 'read' // The tag itself is the number.
    if (tag >= NIL) return this.#readLong(bytes, at)

    // The tag of a short map, array or raw value holds its size. Each map entry is two values: a key and its value.
    if (tag < FIXARRAY) this.children = 2 * (tag - FIXMAP)
    else if (tag < FIXRAW) this.children = tag - FIXARRAY
    else this.bodyBytes = tag - FIXRAW
    return 'read'
  }

  /**
   * Completes the header for the tags from c0 to df, which may be followed by a length. The length counts entries in a
   * map, elements in an array, and bytes in all other values.
   */
  #readLong(bytes: Uint8Array, at: number): 'read' | 'more' {
    const lengthBytes = LENGTH_BYTES[this.tag - NIL] ?? 0
    if (at + 1 + lengthBytes > bytes.length) return 'more'
    const length = readInteger(bytes, at + 1, { byteCount: lengthBytes, signed: false })
    this.bodyAt += lengthBytes

    if (this.tag >= MAP_16) this.children = 2 * length
    else if (this.tag >= ARRAY_16) this.children = length
    else this.bodyBytes = length + (FIXED_BYTES[this.tag - NIL] ?? 0)
    return 'read'
  }

  /**
   * Decodes the value as a scalar. Returns undefined for an array, map, float or extension. A raw value shares memory
   * with `bytes`.
   */
  decodeScalar(bytes: Uint8Array): MsgpackScalar {
    const { tag, bodyAt, bodyBytes } = this
    if (tag < FIXMAP) return tag
    if (tag >= NEGATIVE_FIXINT) return tag - 256
    if (tag === NIL) return null
    if (tag === FALSE || tag === TRUE) return tag === TRUE
    if (isRawTag(tag)) return bytes.subarray(bodyAt, bodyAt + bodyBytes)
    if (tag < UINT_8 || tag > INT_64) return undefined
    return readInteger(bytes, bodyAt, { byteCount: bodyBytes, signed: tag >= INT_8 })
  }
}

/** Incrementally finds the end of a sequence of msgpack values while their bytes are still arriving. */
export class MsgpackScanner {
  readonly #header = new ValueHeader()
  readonly #limit: number
  #remaining: number
  /** Offset of the next value, which may lie beyond the bytes received so far. */
  at: number

  /** Creates a scanner for `values` values that start at offset `at` and must end within `limit` bytes. */
  constructor(at: number, values: number, limit: number) {
    this.at = at
    this.#remaining = values
    this.#limit = limit
  }

  /**
   * Scans the bytes received so far, which must extend those of the previous call. Returns 'done' once all values are
   * complete; `at` is then their end offset.
   */
  advance(bytes: Uint8Array): 'done' | 'more' | 'bad' | 'tooLarge' {
    while (this.#remaining > 0) {
      const found = this.#header.read(bytes, this.at)
      if (found !== 'read') return found

      this.at = this.#header.bodyAt + this.#header.bodyBytes

      // Nested values directly follow their parent's header, so a count replaces recursion: this value is done, and its
      // children are still to come.
      this.#remaining += this.#header.children - 1

      const earliestEnd = this.at + this.#remaining // Each value has at least one byte.
      if (earliestEnd > this.#limit) return 'tooLarge'
    }

    return this.at > bytes.length ? 'more' : 'done'
  }
}

export type DecodedMsgpackMap = Readonly<{ fields: ReadonlyMap<string, MsgpackScalar>; end: number }>

/**
 * Decodes the msgpack map of scalars at offset `at`. Returns its fields and end offset, or a string that names the
 * error. For duplicate field names the last value wins. Raw values share memory with `bytes`, names are compared byte
 * by byte, and trailing bytes are ignored.
 */
export function decodeMsgpackMap(bytes: Uint8Array, at: number): DecodedMsgpackMap | 'truncated' | 'notMsgpack' {
  const header = new ValueHeader()
  const status = header.read(bytes, at)
  if (status === 'more') return 'truncated'
  if (status === 'bad' || !isMapTag(header.tag) || header.children > 2 * MAX_FIELDS) return 'notMsgpack'

  const fields = new Map<string, MsgpackScalar>()
  let end = header.bodyAt
  const fieldCount = header.children / 2 // Each field is two values: its name and its value.
  for (let index = 0; index < fieldCount; index++) {
    const name = readScalar(bytes, end, header)
    if (typeof name === 'string') return name
    if (!(name.value instanceof Uint8Array)) return 'notMsgpack'

    const field = readScalar(bytes, name.end, header)
    if (typeof field === 'string') return field

    const nameText = Buffer.from(name.value.buffer, name.value.byteOffset, name.value.length).toString('latin1')
    fields.set(nameText, field.value)
    end = field.end
  }

  return { fields, end }
}

/**
 * Returns the value at offset `at` and its end offset, or a string that names the error. An array or map is skipped,
 * and yields undefined. `header` is overwritten: it is passed in only to save an allocation.
 */
function readScalar(
  bytes: Uint8Array,
  at: number,
  header: ValueHeader,
): { value: MsgpackScalar; end: number } | 'truncated' | 'notMsgpack' {
  const scanner = new MsgpackScanner(at, 1, bytes.length)
  const status = scanner.advance(bytes)
  if (status === 'bad') return 'notMsgpack'
  if (status !== 'done') return 'truncated'

  header.read(bytes, at)
  return { value: header.children > 0 ? undefined : header.decodeScalar(bytes), end: scanner.at }
}

/** Appends msgpack values to a growing buffer. */
export class MsgpackWriter {
  #bytes = Buffer.allocUnsafeSlow(128)
  #length = 0

  #ensureCapacity(count: number): void {
    if (this.#length + count <= this.#bytes.length) return

    const grown = Buffer.allocUnsafeSlow(Math.max(this.#length + count, this.#bytes.length * 2))
    this.#bytes.copy(grown, 0, 0, this.#length)
    this.#bytes = grown
  }

  #put(tag: number, value: number, byteCount: number): this {
    this.#ensureCapacity(1 + byteCount)
    this.#bytes[this.#length] = tag
    if (byteCount > 0) this.#bytes.writeUIntBE(value, this.#length + 1, byteCount)
    this.#length += 1 + byteCount
    return this
  }

  /** Writes one untagged byte, such as a message type. */
  byte(value: number): this {
    return this.#put(value, 0, 0)
  }

  /** Writes untagged bytes. */
  bytes(bytes: Uint8Array): this {
    this.#ensureCapacity(bytes.length)
    this.#bytes.set(bytes, this.#length)
    this.#length += bytes.length
    return this
  }

  map(fieldCount: number): this {
    return this.byte(FIXMAP | fieldCount)
  }

  /** Writes an integer from 0 to 2³² − 1 as Go encodes an unsigned field. */
  unsigned(value: number): this {
    if (value < 0x80) return this.byte(value)
    if (value < 0x100) return this.#put(UINT_8, value, 1)
    if (value < 0x1_0000) return this.#put(UINT_16, value, 2)
    return this.#put(UINT_32, value, 4)
  }

  /** Writes an integer from 0 to 2³¹ − 1 as Go encodes a signed field: with signed tags, but never int 8. */
  signed(value: number): this {
    if (value < 0x80) return this.byte(value)
    if (value < 0x8000) return this.#put(INT_16, value, 2)
    return this.#put(INT_32, value, 4)
  }

  boolean(value: boolean): this {
    return this.byte(value ? TRUE : FALSE)
  }

  text(value: string): this {
    return this.raw(Buffer.from(value))
  }

  raw(value: Uint8Array): this {
    if (value.length < 32) this.byte(FIXRAW | value.length)
    else if (value.length < 0x1_0000) this.#put(RAW_16, value.length, 2)
    else this.#put(RAW_32, value.length, 4)
    return this.bytes(value)
  }

  /** Writes a raw value, or nil if it is empty, as Go encodes a nil slice. */
  rawOrNil(value: Uint8Array): this {
    return value.length === 0 ? this.byte(NIL) : this.raw(value)
  }

  /** Returns all written bytes. */
  finish(): Uint8Array {
    return this.#bytes.subarray(0, this.#length)
  }
}
