// SPDX-License-Identifier: Apache-2.0
/**
 * Interface of the BFD fast path: the part of BFD that must stay on time however busy the event loop is. It transmits
 * each session's packet at its interval and detects when the peer's packets stop. The Linux implementation runs in a
 * native thread; the simulator has an in-memory one.
 *
 * The fast path does not parse BFD. It sends given bytes and compares received bytes, and reports only unexpected
 * packets and expired detection timers.
 */
import type { BfdFastPathCounters, BfdSessionCounters } from './bfd-counters.ts'
import type { SocketAddress } from './socket-interfaces.ts'

/** Identifier of a socket or session within one native BFD thread. It is never reused. */
export type FastPathId = number

export type BfdReceivedPacket = Readonly<{
  socket: FastPathId
  /** The matching session, or null if none has this source (and discriminator, if it is set). */
  session: FastPathId | null
  from: SocketAddress
  /** TTL or hop limit of the received packet, or null if the kernel did not report it. */
  ttl: number | null
  /** UDP payload of at most 256 bytes. */
  bytes: Uint8Array
}>

export type BfdFastPathListener = Readonly<{
  /**
   * Called for a packet that differs from the expected one. Reports are rate limited to 100 per second for each source
   * and 1,000 per second for all sources without a session. At most 8 packets per session and 64 other packets are
   * queued for this callback. Packets beyond these limits are counted and dropped.
   */
  onPacket(packet: BfdReceivedPacket): void
  /**
   * Called when no expected packet has arrived for `detectUs`. It is not called again until a packet is accepted or the
   * session is updated.
   */
  onDetectionTimeout(session: FastPathId): void
  /**
   * Called when no echo packet has returned for `detectUs`. It is not called again until the echo configuration
   * changes.
   */
  onEchoTimeout?(session: FastPathId): void
  /**
   * Called when the fast path thread ran `pausedMs` late. Each detection deadline is extended by that time, but by at
   * most one `detectUs` across consecutive stalls. After a stall longer than `detectUs`, the detection timer restarts.
   */
  onPaused(pausedMs: number): void
}>

export type BfdFastPathSession = Readonly<{
  /** Packet to transmit at every interval, or empty to send nothing. Like `expected`, it has at most 256 bytes. */
  packet: Uint8Array
  /**
   * Transmit interval in microseconds, before jitter. Each actual interval is 75 to 100 % of it, or 75 to 90 % if
   * `detectMult` is 1 (RFC 5880 §6.8.7), and at least 1 ms. If 0, packets are sent only by `setSession` with `now`.
   */
  intervalUs: number
  detectMult: number
  /** Detection time in microseconds, or 0 to disable detection. */
  detectUs: number
  /**
   * Expected packet. A matching packet resets the detection timer and is not reported. If empty, every packet is
   * reported.
   */
  expected: Uint8Array
}>

export type BfdFastPathPeer = Readonly<{
  to: SocketAddress
  /** Expected source port of the peer, or null to accept any. */
  remotePort: number | null
  /**
   * Local discriminator. The peer echoes it in bytes 8 to 11 (Your Discriminator). Those bytes are 0 until the peer has
   * learned the discriminator.
   */
  discriminator: number
  /** Minimum TTL of accepted packets: 255 for single-hop sessions (RFC 5881 §5), or 0 for no limit. */
  minTtl: number
  /**
   * If set, packets are sent from a separate socket with this address and a free port from 49152 to 65535 (RFC 5881
   * §4). By default they are sent from the session's socket, which receives packets in either case.
   */
  source?: Readonly<{ address: string }>
  /** Interface or VRF device to which sending and receiving are bound. It is required for a link-local address. */
  device?: string
  /** Keys for packet authentication. By default, packets are not authenticated. */
  auth?: BfdAuthKeys
}>

/**
 * Shared 16-byte keys that authenticate BFD packets, one per direction. The native BFD thread appends 16 bytes to each
 * packet to prove its sender and prevent replay; callers never see those bytes. Packets that fail authentication are
 * dropped and counted.
 */
export type BfdAuthKeys = Readonly<{ sendKey: Uint8Array; receiveKey: Uint8Array }>

/**
 * Configuration of the BFD Echo function (RFC 5880 §6.4, RFC 5881 §4): packets to UDP port 3785 that the peer loops
 * back.
 */
export type BfdEchoConfig = Readonly<{
  /** Echo transmit interval in microseconds, before jitter. */
  intervalUs: number
  /** Echo detection time in microseconds. If no echo packet returns within it, `onEchoTimeout` is called once. */
  detectUs: number
}>

export interface BfdFastPath {
  listen(listener: BfdFastPathListener): void
  /**
   * Binds a UDP socket for sending and receiving; `ttl` applies to sent packets. A wildcard address receives only its
   * own IP family. Throws OperationalError with a network error code or `noLink`.
   */
  openSocket(local: SocketAddress, options: Readonly<{ ttl: number; device?: string }>): FastPathId
  /** Closes a socket and all of its sessions. */
  closeSocket(socket: FastPathId): void
  /**
   * Creates a BFD session that sends nothing until `setSession` is called. Throws OperationalError `noAddress` if the
   * IP family differs from the socket's, the source is not a local address or a link-local address has no device, and
   * `noLink` if the device does not exist.
   */
  openSession(socket: FastPathId, peer: BfdFastPathPeer): FastPathId
  /**
   * Updates the transmitted and expected packets and restarts the detection timer. With `now`, the packet is sent
   * before this returns; otherwise it is sent at the next interval. A detection timeout that has not been reported yet
   * is discarded.
   */
  setSession(session: FastPathId, state: BfdFastPathSession, now: boolean): void
  /** Sends one additional packet immediately, outside the transmit schedule. */
  send(session: FastPathId, packet: Uint8Array): void
  /**
   * Starts, updates or (with null) stops the Echo function of a single-hop session that has a `source`. Echo packets
   * start after the session's first packet has arrived. The peer's echo packets are looped back regardless. Throws
   * OperationalError `addressInUse` if another process has bound the port, and `noCapability` without CAP_NET_RAW.
   */
  setEcho(session: FastPathId, echo: BfdEchoConfig | null): void
  /** Returns the packet counters of one session. */
  sessionCounters(session: FastPathId): BfdSessionCounters
  /**
   * Returns the longer of two durations: the time since the session's detection timer was last restarted, and the gap
   * that preceded that restart. Returns 0 for a closed session.
   */
  readSilenceMs(session: FastPathId): number
  /**
   * Reports whether the interface to which the session or its socket is bound was deleted. The session then sends and
   * receives nothing, even if a new interface gets the same name, and must be reopened.
   */
  isDeviceDeleted(session: FastPathId): boolean
  /** Closes a session. No callback for it runs after this returns. */
  closeSession(session: FastPathId): void
  /**
   * Resets the watchdog: the caller must call again within `withinMs`. If it is late, the fast path stops sending and
   * receiving until the next call and treats the gap as a stall. 0, the initial value, disables the watchdog. It has no
   * effect after `close`.
   */
  heartbeat(withinMs: number): void
  counters(): BfdFastPathCounters
  /** Closes all sockets and sessions. Nothing is sent or reported after this returns. */
  close(): void
}
