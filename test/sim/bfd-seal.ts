// SPDX-License-Identifier: Apache-2.0
/**
 * Simulates the native authentication of BFD mesh packets. It uses a hash that Node provides, which suffices because
 * both ends are simulated.
 */
import { hash } from 'node:crypto'
import type { BfdSeal } from '../../src/lib/bfd-reflex.ts'

const NUMBER_BYTES = 8
const SEAL_BYTES = 16

export class SimSeal {
  readonly #seal: BfdSeal
  #newest = 0n

  constructor(seal: BfdSeal) {
    this.#seal = seal
  }

  put(packet: Uint8Array, number: number): Uint8Array {
    const numbered = Buffer.alloc(packet.length + NUMBER_BYTES)
    numbered.set(packet)
    numbered.writeBigUInt64BE(BigInt(number), packet.length)
    return Buffer.concat([numbered, proofOf(this.#seal.sendKey, numbered)])
  }

  /** Returns the packet without its authentication trailer, or null if the tag is invalid or the packet is replayed. */
  take(bytes: Uint8Array): Uint8Array | null {
    const length = bytes.length - SEAL_BYTES
    if (length <= 0) return null
    const numbered = Buffer.from(bytes.subarray(0, length + NUMBER_BYTES))
    const number = numbered.readBigUInt64BE(length)
    const isProven = proofOf(this.#seal.receiveKey, numbered).equals(bytes.subarray(length + NUMBER_BYTES))
    if (!isProven || number <= this.#newest) return null
    this.#newest = number
    return bytes.subarray(0, length)
  }
}

/**
 * Hashes the key and data in one call. Node's HMAC is five times slower, and simulations process millions of packets.
 */
function proofOf(key: Uint8Array, bytes: Uint8Array): Buffer {
  return hash('sha256', Buffer.concat([key, bytes]), 'buffer').subarray(0, NUMBER_BYTES)
}
