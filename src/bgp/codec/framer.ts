// SPDX-License-Identifier: Apache-2.0
/**
 * Splits a TCP byte stream into BGP messages. The caller fetches one message at a time, because an OPEN changes how the
 * following bytes are decoded, even within one segment.
 */
import { BGP_HEADER_BYTES, readBgpMessageLength, validateBgpHeader } from './header.ts'
import type { MalformedMessage } from './message-types.ts'

const NO_BYTES: Uint8Array = new Uint8Array(0)

export class BgpMessageFramer {
  /** The pending bytes are those from `#start` up to `#end`. */
  #buffer = NO_BYTES
  #start = 0
  #end = 0

  /** Appends bytes received from the socket. The caller must not modify them afterwards. */
  push(bytes: Uint8Array): void {
    const pending = this.pendingBytes
    if (pending === 0) {
      // Nothing has to be joined, so the caller's bytes serve as the buffer without being copied.
      this.#buffer = bytes
      this.#start = 0
      this.#end = bytes.length
      return
    }

    if (this.#end + bytes.length > this.#buffer.length) this.#grow(pending + bytes.length)
    this.#buffer.set(bytes, this.#end)
    this.#end += bytes.length
  }

  /** Number of buffered bytes that `next` has not returned yet. */
  get pendingBytes(): number {
    return this.#end - this.#start
  }

  /**
   * Returns the next complete BGP message including its header, or null if more bytes are needed. `maxBytes` is the
   * negotiated maximum message size. After a malformed header the message boundaries are lost, and every further call
   * returns the same error.
   */
  next(maxBytes: number): Uint8Array | MalformedMessage | null {
    const pending = this.#buffer.subarray(this.#start, this.#end)
    if (pending.length < BGP_HEADER_BYTES) return null
    const malformed = validateBgpHeader(pending, maxBytes)
    if (malformed !== null) return malformed

    const length = readBgpMessageLength(pending)
    if (pending.length < length) return null

    this.#start += length
    // Release the buffer so that an idle connection holds no memory.
    if (this.#start === this.#end) this.#reset()
    return pending.subarray(0, length)
  }

  #reset(): void {
    this.#buffer = NO_BYTES
    this.#start = 0
    this.#end = 0
  }

  /**
   * Copies the pending bytes into a new buffer of twice the needed size, so that each byte is copied a constant number
   * of times. The caller's buffer is never written to.
   */
  #grow(needed: number): void {
    const grown = new Uint8Array(needed * 2)
    grown.set(this.#buffer.subarray(this.#start, this.#end))

    this.#end -= this.#start
    this.#start = 0
    this.#buffer = grown
  }
}
