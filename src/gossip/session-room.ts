// SPDX-License-Identifier: Apache-2.0
/**
 * Limits the memory used by a member's TCP streams. Unauthenticated clients may use the whole budget, but are evicted
 * in favour of streams from cluster hosts and streams that have proved possession of the memberlist key. A message's
 * bytes are charged until it is complete, because only a complete message can be authenticated.
 */
import { SharedRoom, sourceOf } from '../lib/room.ts'
import type { ByteStream } from '../lib/sockets.ts'

/** Memory charged for a stream that has no buffered data, in bytes. */
const STREAM_BYTES = 8 * 1024
/** Minimum memory budget in bytes: enough for 256 idle streams or a few large messages. */
const LEAST_BYTES = 256 * STREAM_BYTES
const LONGEST_AT_ONCE = 4

/** Trust levels of a stream. Streams with a lower level are evicted first. */
const NOTHING = 0
const ADDRESS_OF_HOST = 1
const KEY = 2

export type StreamRoomOptions = Readonly<{
  hosts: () => ReadonlySet<string>
  /** Returns the current maximum size of a message in bytes. */
  longestBytes: () => number
  /** Called when a stream from this address is closed to stay within the memory budget. */
  onCrowd: (address: string) => void
}>

export class StreamRoom {
  readonly #options: StreamRoomOptions
  readonly #room = new SharedRoom<ByteStream>(LEAST_BYTES)

  constructor(options: StreamRoomOptions) {
    this.#options = options
  }

  /**
   * Registers a new stream and evicts others if necessary. An outgoing stream was opened by this member to a known
   * address and is fully trusted.
   */
  admit(stream: ByteStream, isAsked: boolean): void {
    const { hosts, longestBytes } = this.#options
    const { address } = stream.remote
    const isKnown = isAsked || hosts().has(address)
    const standing = isAsked ? KEY : isKnown ? ADDRESS_OF_HOST : NOTHING
    // Each cluster host is accounted for separately, even if all their addresses share a prefix.
    const source = isKnown ? address : sourceOf(address)
    this.#room.limit = Math.max(LEAST_BYTES, LONGEST_AT_ONCE * longestBytes())
    this.#end(this.#room.admit(stream, { source, size: STREAM_BYTES, standing }))
  }

  /** Updates the number of bytes buffered for a stream. Returns false if the stream was evicted as a result. */
  keep(stream: ByteStream, bytes: number): boolean {
    this.#end(this.#room.change(stream, { size: STREAM_BYTES + bytes }))
    return this.#room.has(stream)
  }

  /** Raises the trust level of a stream that has delivered a valid message. */
  prove(stream: ByteStream): void {
    this.#room.change(stream, { standing: KEY })
  }

  leave(stream: ByteStream): void {
    this.#room.leave(stream)
  }

  close(): void {
    for (const stream of this.#room.guests()) stream.destroy()
  }

  #end(streams: readonly ByteStream[]): void {
    for (const stream of streams) {
      this.#options.onCrowd(stream.remote.address)
      stream.destroy()
    }
  }
}
