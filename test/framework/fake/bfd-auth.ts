// SPDX-License-Identifier: Apache-2.0
/**
 * Simulates the native authentication of BFD mesh packets. It uses a hash that Node provides, which suffices because
 * both ends are simulated.
 */
import { hash } from 'node:crypto'
import type { BfdAuthKeys } from '../../../src/net/bfd-fast-path.ts'

const SEQUENCE_BYTES = 8
const AUTH_TRAILER_BYTES = 16

export class SimBfdAuth {
  readonly #keys: BfdAuthKeys
  #lastSequence = 0n

  constructor(keys: BfdAuthKeys) {
    this.#keys = keys
  }

  sign(packet: Uint8Array, sequence: number): Uint8Array {
    const numbered = Buffer.alloc(packet.length + SEQUENCE_BYTES)
    numbered.set(packet)
    numbered.writeBigUInt64BE(BigInt(sequence), packet.length)
    return Buffer.concat([numbered, computeAuthTag(this.#keys.sendKey, numbered)])
  }

  /** Returns the packet without its authentication trailer, or null if the tag is invalid or the packet is replayed. */
  verify(bytes: Uint8Array): Uint8Array | null {
    const length = bytes.length - AUTH_TRAILER_BYTES
    if (length <= 0) return null
    const numbered = Buffer.from(bytes.subarray(0, length + SEQUENCE_BYTES))
    const sequence = numbered.readBigUInt64BE(length)
    const isAuthentic = computeAuthTag(this.#keys.receiveKey, numbered).equals(bytes.subarray(length + SEQUENCE_BYTES))
    if (!isAuthentic || sequence <= this.#lastSequence) return null
    this.#lastSequence = sequence
    return bytes.subarray(0, length)
  }
}

/**
 * Hashes the key and data in one call. Node's HMAC is five times slower, and simulations process millions of packets.
 */
function computeAuthTag(key: Uint8Array, bytes: Uint8Array): Buffer {
  return hash('sha256', Buffer.concat([key, bytes]), 'buffer').subarray(0, SEQUENCE_BYTES)
}
