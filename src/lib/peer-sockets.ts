// SPDX-License-Identifier: Apache-2.0
/** TCP with the options that routing protocols need. `os/` implements it on Linux, `test/sim/` in memory. */
import type { ByteStream, SocketAddress } from './sockets.ts'

export type PeerStream = ByteStream &
  Readonly<{
    /** Our address on the connection, if known: a next hop that the peer can reach. */
    local?: SocketAddress
    /** Lets the last bytes go out from `local`, although this machine has lost that address. */
    keepSource?(): void
    /** Whether the kernel has had to send data again, and still has no answer. */
    isUnanswered?(): boolean
  }>

export type PeerDial = Readonly<{
  /** A link-local address needs its interface (`fe80::1%eth0`), or `device`. */
  to: SocketAddress
  /** Our address; default: the kernel takes that of the route. */
  from?: string
  /** An interface, or the device of a VRF. */
  device?: string
  /** 1 to 80 bytes as UTF-8. */
  md5?: string
  /** Packets with a lower TTL are dropped (GTSM); default: 0. */
  minTtl?: number
  timeoutMs: number
}>

/** Conditions for a peer that connects to us. */
export type PeerAccess = Readonly<{ md5?: string; minTtl?: number }>

export type PeerListen = Readonly<{
  /** `::` also accepts IPv4, and reports IPv4 addresses as such. Port 0: any free port. */
  local: SocketAddress
  /** An interface, or the device of a VRF. Without it, connections through a VRF are not accepted. */
  device?: string
  /** By address (`192.0.2.1`, `fe80::1%eth0`). Connections from other addresses are reset. */
  peers: ReadonlyMap<string, PeerAccess>
  onStream(stream: PeerStream): void
  /** Called for later errors, for the log. The socket stays open if possible. */
  onFault(fault: Error): void
}>

export interface PeerListener {
  readonly local: SocketAddress
  /** Sets the conditions for new connections. Throws Fault `tooManyKeys`, `badPassword` or `noAddress`. */
  setPeers(peers: ReadonlyMap<string, PeerAccess>): void
  /** Accepts no more connections; existing ones stay open. */
  close(): void
}

/** An established TCP connection of another process. Addresses are in canonical text, without a scope. */
export type ForeignConnection = Readonly<{
  local: SocketAddress
  remote: SocketAddress
  /** The index of the interface or VRF device to which the socket is bound; 0: none. */
  deviceIndex: number
  /** The DSCP of the packets that it sends (RFC 2474). */
  dscp: number
}>

/** Opens sockets to and from peers. Both calls reject with a Fault that says what is missing. */
export interface PeerSockets {
  dial(dial: PeerDial): Promise<PeerStream>
  listen(listen: PeerListen): Promise<PeerListener>
}
