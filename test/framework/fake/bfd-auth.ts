// SPDX-License-Identifier: Apache-2.0
/**
 * Simulates the native authentication of BFD mesh packets. Both ends are simulated and exchange millions of packets, so
 * the tag is a cheap checksum (FNV-1a), which tells keys apart but would not stop an attacker.
 */
import type { BfdAuthKeys } from '../../../src/net/bfd-fast-path.ts'
import { readUint } from './bfd-demultiplex.ts'

const SEQUENCE_BYTES = 8
const TAG_BYTES = 8
const FNV_OFFSET_BASIS = 0x811c_9dc5
const FNV_PRIME = 0x0100_0193

export class SimBfdAuth {
  readonly #keys: BfdAuthKeys
  #lastSequence = 0

  constructor(keys: BfdAuthKeys) {
    this.#keys = keys
  }

  sign(packet: Uint8Array, sequence: number): Uint8Array {
    const tagOffset = packet.length + SEQUENCE_BYTES
    const signed = new Uint8Array(tagOffset + TAG_BYTES)

    signed.set(packet)
    writeUint(signed, tagOffset, sequence)
    writeUint(signed, signed.length, computeTag(this.#keys.sendKey, signed, tagOffset))
    return signed
  }

  /** Returns the packet without its authentication trailer, or null if the tag is invalid or the packet is replayed. */
  verify(bytes: Uint8Array): Uint8Array | null {
    const tagOffset = bytes.length - TAG_BYTES
    const sequenceOffset = tagOffset - SEQUENCE_BYTES
    if (sequenceOffset <= 0) return null

    const isAuthentic = readUint(bytes, tagOffset, bytes.length) === computeTag(this.#keys.receiveKey, bytes, tagOffset)
    const sequence = readUint(bytes, sequenceOffset, tagOffset)
    if (!isAuthentic || sequence <= this.#lastSequence) return null

    this.#lastSequence = sequence
    return bytes.slice(0, sequenceOffset)
  }
}

/** Returns the checksum of the key and the first `length` bytes. */
function computeTag(key: Uint8Array, bytes: Uint8Array, length: number): number {
  let hash = FNV_OFFSET_BASIS
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ (key[at] ?? 0), FNV_PRIME)
  for (let at = 0; at < length; at++) hash = Math.imul(hash ^ (bytes[at] ?? 0), FNV_PRIME)
  return hash >>> 0
}

/** Writes a big-endian number into zeroed bytes, so that it ends before the offset `end`. */
function writeUint(bytes: Uint8Array, end: number, value: number): void {
  let rest = value
  for (let at = end - 1; rest > 0; at--) {
    bytes[at] = rest % 256
    rest = Math.floor(rest / 256)
  }
}
