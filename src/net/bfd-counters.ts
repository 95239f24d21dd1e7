// SPDX-License-Identifier: Apache-2.0
/** Packet counters of the native thread that sends and receives BFD packets. */

/**
 * Packet counters of one BFD session. `controlIn` counts the received control packets that carry the local
 * discriminator, which off-path hosts do not know. That count includes the packets that are reported to JavaScript.
 * `echoIn` counts local echo packets that returned, and `looped` counts the peer's echo packets that were sent back.
 */
export type BfdSessionCounters = Readonly<{
  controlIn: number
  controlOut: number
  echoIn: number
  echoOut: number
  looped: number
}>

export type BfdFastPathCounters = Readonly<{
  sent: number
  /** Packets that could not be sent because there was no route, the queue was full or the link was down. */
  sendErrors: number
  accepted: number
  reported: number
  /** Packets dropped because their authentication tag was missing or wrong, or because they were replayed. */
  authFailed: number
  /**
   * Received packets that were dropped, by reason: TTL too low, rate limit for reports and echoes exceeded, longer than
   * any valid packet, or received on an interface other than the session's.
   */
  dropped: Readonly<Record<'ttl' | 'flood' | 'oversized' | 'interface', number>>
}>
