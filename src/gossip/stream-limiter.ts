// SPDX-License-Identifier: Apache-2.0
/**
 * Limits the memory used by a member's TCP streams. Unauthenticated clients may use the whole budget, but are evicted
 * in favour of streams from cluster hosts and streams that have proved possession of the memberlist key. A message's
 * bytes are charged until it is complete, because only a complete message can be authenticated.
 */
import { ConnectionLimiter, getClientRateLimitKey } from '../lib/connection-limiter.ts'
import type { ByteStream } from '../net/socket-interfaces.ts'

/** Memory charged for a stream that has no buffered data, in bytes. */
const IDLE_STREAM_COST_BYTES = 8 * 1024
/** Minimum memory budget in bytes: enough for 256 idle streams or a few large messages. */
const MIN_BUDGET_BYTES = 256 * IDLE_STREAM_COST_BYTES
const MAX_FULL_SIZE_MESSAGES = 4

/** Trust levels of a stream. Streams with a lower level are evicted first. */
const TRUST_NONE = 0
const TRUST_KNOWN_HOST = 1
const TRUST_AUTHENTICATED = 2

export type GossipStreamLimiterOptions = Readonly<{
  hosts: () => ReadonlySet<string>
  /** Returns the current maximum size of a message in bytes. */
  getMaxMessageBytes: () => number
  /** Called when a stream from this address is closed to stay within the memory budget. */
  onEviction: (address: string) => void
}>

export class GossipStreamLimiter {
  readonly #options: GossipStreamLimiterOptions
  readonly #limiter = new ConnectionLimiter<ByteStream>(MIN_BUDGET_BYTES)

  constructor(options: GossipStreamLimiterOptions) {
    this.#options = options
  }

  /**
   * Registers a new stream and evicts others if necessary. An outgoing stream was opened by this member to a known
   * address and is fully trusted.
   */
  admit(stream: ByteStream, isOutgoing: boolean): void {
    const { hosts, getMaxMessageBytes } = this.#options
    const { address } = stream.remote

    let trustLevel = TRUST_NONE
    if (isOutgoing) trustLevel = TRUST_AUTHENTICATED
    else if (hosts().has(address)) trustLevel = TRUST_KNOWN_HOST

    // Each cluster host is accounted for separately, even if all their addresses share a prefix.
    const source = trustLevel === TRUST_NONE ? getClientRateLimitKey(address) : address

    this.#limiter.limit = Math.max(MIN_BUDGET_BYTES, MAX_FULL_SIZE_MESSAGES * getMaxMessageBytes())
    this.#evict(this.#limiter.admit(stream, { source, size: IDLE_STREAM_COST_BYTES, trustLevel }))
  }

  /** Updates the number of bytes buffered for a stream. Returns false if the stream was evicted as a result. */
  setBufferedBytes(stream: ByteStream, bytes: number): boolean {
    this.#evict(this.#limiter.update(stream, { size: IDLE_STREAM_COST_BYTES + bytes }))
    return this.#limiter.has(stream)
  }

  /** Raises the trust level of a stream that has delivered a valid message. */
  markAuthenticated(stream: ByteStream): void {
    this.#limiter.update(stream, { trustLevel: TRUST_AUTHENTICATED })
  }

  release(stream: ByteStream): void {
    this.#limiter.remove(stream)
  }

  close(): void {
    for (const stream of this.#limiter.keys()) stream.destroy()
  }

  #evict(streams: readonly ByteStream[]): void {
    for (const stream of streams) {
      this.#options.onEviction(stream.remote.address)
      stream.destroy()
    }
  }
}
