// SPDX-License-Identifier: Apache-2.0
/**
 * Changes the memberlist key of a running cluster without a split brain. Members get a new key at different times, so
 * each one goes through three phases:
 *
 *   1. It accepts the new key, but still sends with the old one.
 *   2. It sends with the new key, but still accepts the old one.
 *   3. It uses only the new key.
 *
 * Each of the first two phases lasts KEY_OVERLAP_MS. The first phase ends early if a message arrives with the new key,
 * because its sender may have started after the change, and then does not know the old key.
 */
import type { Clock, Timer } from '../lib/clock.ts'
import { decrypt } from './crypto.ts'

/** Twice the time that a kubelet may need to update a mounted Secret. */
export const KEY_OVERLAP_MS = 180_000

/** An AES key of 16, 24 or 32 bytes, or a keyring if the key can change. */
export type MemberlistKey = Uint8Array | Keyring

/** Holds the key with which a member sends, and during a key change the other key that it accepts. */
export class Keyring {
  readonly #clock: Clock
  readonly #listeners: (() => void)[] = []
  #sendKey: Uint8Array
  #nextKey: Uint8Array | null = null
  #previousKey: Uint8Array | null = null
  #timer: Timer | undefined

  constructor(key: Uint8Array, clock: Clock) {
    this.#sendKey = key
    this.#clock = clock
  }

  get sendKey(): Uint8Array {
    return this.#sendKey
  }

  /** Registers a listener that is called after `sendKey` has changed. */
  onSwitch(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /** Begins the change to `key`, unless it is the latest key already. Returns whether a change has begun. */
  replace(key: Uint8Array): boolean {
    if (Buffer.compare(key, this.#nextKey ?? this.#sendKey) === 0) return false

    // Other members may already send with a key that this one has only accepted so far.
    if (this.#nextKey) this.#previousKey = this.#nextKey
    this.#nextKey = key
    this.#endPhaseLater(() => this.#switchTo(key))
    return true
  }

  /**
   * Decrypts a received message with any accepted key, or returns null. If the message uses the new key, this member
   * starts to send with that key too.
   */
  receive(bytes: Uint8Array, additional: Uint8Array): Uint8Array | null {
    for (const key of [this.#sendKey, this.#nextKey, this.#previousKey]) {
      const plain = key && decrypt(bytes, { key, additional })
      if (!plain) continue

      if (key === this.#nextKey) this.#switchTo(key)
      return plain
    }
    return null
  }

  #switchTo(key: Uint8Array): void {
    this.#previousKey = this.#sendKey
    this.#sendKey = key
    this.#nextKey = null
    this.#endPhaseLater(() => {
      this.#previousKey = null
    })

    for (const listener of this.#listeners) listener()
  }

  #endPhaseLater(end: () => void): void {
    this.#timer?.cancel()
    this.#timer = this.#clock.after(KEY_OVERLAP_MS, end)
  }
}

/** Returns the key with which to encrypt the next message. */
export function getSendKey(key: MemberlistKey): Uint8Array {
  return key instanceof Keyring ? key.sendKey : key
}

/** Decrypts a received message, or returns null if it was not encrypted with an accepted key. */
export function decryptReceived(bytes: Uint8Array, key: MemberlistKey, additional: Uint8Array): Uint8Array | null {
  return key instanceof Keyring ? key.receive(bytes, additional) : decrypt(bytes, { key, additional })
}
