// SPDX-License-Identifier: Apache-2.0
/**
 * Splits a TCP byte stream into BGP messages. The caller fetches one message at a time, because an OPEN changes how the
 * following bytes are decoded, even within one segment.
 */
import { checkHeader, HEADER_BYTES } from './header.ts'
import type { Malformed } from './message.ts'

const NOTHING: Uint8Array = new Uint8Array(0)

export class Framer {
  #buffer = NOTHING
  #start = 0
  #end = 0

  /** Appends bytes received from the socket. The caller must not modify them afterwards. */
  push(bytes: Uint8Array): void {
    const waiting = this.pendingBytes
    if (waiting === 0) {
      this.#buffer = bytes
      this.#start = 0
      this.#end = bytes.length
      return
    }
    if (this.#end + bytes.length > this.#buffer.length) this.#grow(waiting + bytes.length)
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
  next(maxBytes: number): Uint8Array | Malformed | null {
    const waiting = this.#buffer.subarray(this.#start, this.#end)
    if (waiting.length < HEADER_BYTES) return null
    const malformed = checkHeader(waiting, maxBytes)
    if (malformed !== null) return malformed
    const length = ((waiting[16] ?? 0) << 8) | (waiting[17] ?? 0)
    if (waiting.length < length) return null
    this.#start += length
    // Release the buffer so that an idle connection holds no memory.
    if (this.#start === this.#end) this.#reset()
    return waiting.subarray(0, length)
  }

  #reset(): void {
    this.#buffer = NOTHING
    this.#start = 0
    this.#end = 0
  }

  /**
   * Copies the pending bytes into a new buffer of twice the needed size, so that each byte is copied a constant number
   * of times. The caller's buffer is never written to.
   */
  #grow(needed: number): void {
    const wider = new Uint8Array(needed * 2)
    wider.set(this.#buffer.subarray(this.#start, this.#end))
    this.#end -= this.#start
    this.#start = 0
    this.#buffer = wider
  }
}
