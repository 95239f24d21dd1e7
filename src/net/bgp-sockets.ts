// SPDX-License-Identifier: Apache-2.0
/**
 * A TCP connection with the socket features that BGP needs. There is a Linux implementation and an in-memory one for
 * the simulator.
 */
import type { ByteStream, SocketAddress } from './socket-interfaces.ts'

export type BgpStream = ByteStream &
  Readonly<{
    /** Local address of the connection, if known. The peer can reach it, so it is usable as a next hop. */
    local?: SocketAddress
    /** Allows the remaining bytes to be sent from `local` even though this host has lost that address. */
    keepSource?(): void
    /** Reports whether the kernel has retransmitted data that is still unacknowledged. */
    isRetransmitting?(): boolean
  }>

export type BgpDialOptions = Readonly<{
  /** Address of the peer. A link-local address needs a zone (`fe80::1%eth0`) or `device`. */
  to: SocketAddress
  /** Source address. By default, the kernel selects it from the route. */
  from?: string
  /** Interface or VRF device to bind to. */
  device?: string
  /** TCP MD5 password of 1 to 80 bytes in UTF-8. */
  md5?: string
  /** Minimum TTL of accepted packets (GTSM). Defaults to 0. */
  minTtl?: number
  timeoutMs: number
}>

/** TCP MD5 password and minimum TTL that inbound connections from a BGP peer must satisfy. */
export type BgpPeerSecurity = Readonly<{ md5?: string; minTtl?: number }>

export type BgpListenOptions = Readonly<{
  /**
   * Address to listen on. `::` also accepts IPv4, even on a kernel without IPv6, and reports plain IPv4 addresses. Port
   * 0 picks a free port.
   */
  local: SocketAddress
  /** Interface or VRF device to bind to. Without it, connections through a VRF are not accepted. */
  device?: string
  /** Allowed peers by address (`192.0.2.1`, `fe80::1%eth0`). Connections from other addresses are reset. */
  peers: ReadonlyMap<string, BgpPeerSecurity>
  onStream(stream: BgpStream): void
  /** Called for errors that occur after listening has started, for logging. The socket stays open if possible. */
  onError(error: Error): void
}>

export interface BgpListenSocket {
  readonly local: SocketAddress
  /**
   * Replaces the BGP peers from which new connections are accepted. Throws OperationalError `tooManyKeys`,
   * `badPassword` or `noAddress`.
   */
  setPeers(peers: ReadonlyMap<string, BgpPeerSecurity>): void
  /** Stops accepting connections. Established connections stay open. */
  close(): void
}

/**
 * An established TCP connection that belongs to another process. Addresses are in canonical text form without a zone.
 */
export type OtherProcessTcpConnection = Readonly<{
  local: SocketAddress
  remote: SocketAddress
  /** Index of the interface or VRF device to which the socket is bound, or 0 if it is unbound. */
  deviceIndex: number
  /** DSCP value of the packets that the socket sends (RFC 2474). */
  dscp: number
}>

/**
 * Opens outbound and listening TCP sockets for BGP sessions. Both methods reject with an OperationalError that names
 * the cause.
 */
export interface BgpSockets {
  dial(options: BgpDialOptions): Promise<BgpStream>
  listen(options: BgpListenOptions): Promise<BgpListenSocket>
}
