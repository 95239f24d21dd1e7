// SPDX-License-Identifier: Apache-2.0
/** Declares the functions of the native addon (src/os/native/addon-*.c) and loads its binary. */
import { existsSync } from 'node:fs'
import { basename, join } from 'node:path'
import { OperationalError } from '../lib/errors.ts'
import type { OsError } from './errors.ts'

declare const handle: unique symbol
/** An opaque reference to an object owned by the native addon. */
export type NativeHandle = { readonly [handle]: true }

/**
 * Functions exported by the native addon. Unless noted otherwise, a numeric result is 0 or a negative errno. Numeric
 * arrays are passed as their bytes.
 */
export type NativeAddon = Readonly<{
  neighborOpen(
    pauseMs: number,
    listener: (kind: number, pausedMs: number, bytes: Uint8Array, index: number, mac: Uint8Array) => void,
  ): NativeHandle | number
  neighborAttach(fastPath: NativeHandle, protocol: number, index: number, mac: Uint8Array, filter: Uint8Array): number
  /** Detaches an interface from the fast path and returns its descriptor, which the caller must close. */
  neighborDetach(fastPath: NativeHandle, protocol: number, index: number): number
  neighborFilter(fastPath: NativeHandle, protocol: number, index: number, filter: Uint8Array): number
  neighborSwap(
    fastPath: NativeHandle,
    protocol: number,
    keys: Uint8Array,
    firsts: Uint8Array,
    counts: Uint8Array,
    indexes: Uint8Array,
  ): number
  neighborSend(fastPath: NativeHandle, protocol: number, index: number, frame: Uint8Array): number
  neighborConfirm(fastPath: NativeHandle): void
  neighborSetPassive(fastPath: NativeHandle, isPassive: number): void
  neighborRead(fastPath: NativeHandle, protocol: number, counts: Uint8Array, drops: Uint8Array): number
  neighborHeartbeat(fastPath: NativeHandle, withinMs: number): void
  neighborClose(fastPath: NativeHandle): void
  /**
   * Opens a non-blocking packet socket for one EtherType on one interface. Returns a descriptor that the caller reads,
   * writes and closes.
   */
  packetOpen(etherType: number, index: number, filter: Uint8Array): number
  /** Like `packetOpen`, but for all interfaces and without link-layer headers (SOCK_DGRAM). `bypassesTc` is 0 or 1. */
  packetOpenDatagram(etherType: number, bypassesTc: number, filter: Uint8Array): number
  /** These two wrap sendto(2) and recvfrom(2), and return the length. `address` is a struct sockaddr_ll. */
  packetSendTo(descriptor: number, packet: Uint8Array, address: Uint8Array): number
  packetReceiveFrom(descriptor: number, packet: Uint8Array, address: Uint8Array): number
  /** Opens a socket for joining multicast groups. Returns a descriptor to close with `multicastClose`. */
  multicastOpen(): number
  multicastJoin(descriptor: number, group: Uint8Array, index: number): number
  multicastLeave(descriptor: number, group: Uint8Array, index: number): number
  /** Receives all multicast groups on an interface. Returns a descriptor to close with `multicastClose`. */
  multicastJoinAll(index: number): number
  multicastClose(descriptor: number): void
  bfdOpen(
    lateMs: number,
    listener: (
      kind: number,
      session: number,
      socket: number,
      value: number,
      from: Uint8Array,
      bytes: Uint8Array,
    ) => void,
  ): NativeHandle | number
  bfdOpenSocket(fastPath: NativeHandle, local: Uint8Array, ttl: number, device: Uint8Array): number
  bfdCloseSocket(fastPath: NativeHandle, socket: number): void
  bfdOpenSession(
    fastPath: NativeHandle,
    socket: number,
    to: Uint8Array,
    remotePort: number,
    discriminator: number,
    minTtl: number,
    source: Uint8Array,
    device: Uint8Array,
    keys: Uint8Array,
  ): number
  bfdConfigure(
    fastPath: NativeHandle,
    session: number,
    numbers: Uint8Array,
    packet: Uint8Array,
    expected: Uint8Array,
  ): number
  bfdConfigureEcho(fastPath: NativeHandle, session: number, numbers: Uint8Array): number
  /**
   * Returns a descriptor that the BFD thread no longer uses and the caller must close, or a negative number if there is
   * none.
   */
  bfdTakeUnusedFd(fastPath: NativeHandle): number
  bfdSend(fastPath: NativeHandle, session: number, packet: Uint8Array): number
  bfdCloseSession(fastPath: NativeHandle, session: number): void
  /** Returns 1 if the interface to which the BFD session is bound was deleted. */
  bfdIsInterfaceDeleted(fastPath: NativeHandle, session: number): number
  bfdReadSilence(fastPath: NativeHandle, session: number): number
  bfdRead(fastPath: NativeHandle, counts: Uint8Array): void
  bfdReadSession(fastPath: NativeHandle, session: number, counts: Uint8Array): void
  bfdHeartbeat(fastPath: NativeHandle, withinMs: number): void
  bfdClose(fastPath: NativeHandle): void
  /** Sends one netlink request and returns the replies; see `netlink_request` in netlink.h. */
  netlinkRequest(protocol: number, request: Uint8Array): Uint8Array | number
  /** The listener gets the index of the only link that has changed, or -1 if any link may have. */
  linksWatch(listener: (index: number) => void): NativeHandle | number
  linksUnwatch(watch: NativeHandle): void
  /** Opens a router discovery socket. The listener is called once initially, and once for each `routersArm`. */
  routersOpen(index: number, name: Uint8Array, listener: () => void): NativeHandle | number
  /** Like `routersOpen`, but for any open socket. Only `routersArm` and `routersClose` accept the handle. */
  socketWatch(descriptor: number, listener: () => void): NativeHandle
  routersArm(routers: NativeHandle): void
  /**
   * Reads one message into `out`: sender (16 bytes), hop limit (1 byte) and ICMPv6 message. Returns the total length,
   * or 0 if no message is waiting.
   */
  routersRead(routers: NativeHandle, out: Uint8Array): number
  routersSend(routers: NativeHandle, from: Uint8Array, to: Uint8Array, message: Uint8Array): number
  routersClose(routers: NativeHandle): void
  eventLoopWatch(boundsMs: Uint8Array): NativeHandle
  eventLoopRead(monitor: NativeHandle, out: Uint8Array): void
  peerUser(fd: number): number
  /** Opens a TCP socket. Returns a descriptor to close with `tcpClose`, unless Node has taken ownership of it. */
  tcpOpen(version: 4 | 6): number
  tcpPrepare(fd: number, isListening: boolean): number
  tcpSetDevice(fd: number, name: Uint8Array): number
  tcpKeepSource(fd: number): number
  tcpRetransmits(fd: number): number
  tcpSetHops(fd: number, ttl: number, minTtl: number): number
  tcpSetKey(fd: number, ip: Uint8Array, prefixBits: number, key: Uint8Array): number
  tcpBind(fd: number, ip: Uint8Array, port: number, scope: Uint8Array): number
  /** Copies the headers of the connection's saved SYN packet into `out` and returns their length. */
  tcpSyn(fd: number, out: Uint8Array): number
  /** Opens a sink: a second listener on the same port, whose connections are never accepted. */
  tcpOpenSink(fd: number): number
  /**
   * Sets the BPF filter that selects the socket for each new connection. It returns 0 for the listener and 1 for its
   * sink.
   */
  tcpSetAcceptFilter(fd: number, filter: Uint8Array): number
  tcpClose(fd: number): void
}>

let loaded: NativeAddon | undefined

/**
 * Loads the native addon, once per process. Throws an OperationalError with code `noAddon` if it is missing or was
 * built for another platform.
 */
export function loadNativeAddon(): NativeAddon {
  loaded ??= load(getAddonPath())
  return loaded
}

/**
 * Returns the path of the addon: next to the daemons' bundle, which is CommonJS and has no import.meta, or the build
 * output directory in a checkout. The CLI's bundle is in the subdirectory cli/.
 */
function getAddonPath(): string {
  if (typeof __dirname !== 'string') return join(import.meta.dirname, '../../build/native/metallb.node')

  const isCliBundle = basename(__dirname) === 'cli'
  return join(__dirname, isCliBundle ? '..' : '.', 'metallb.node')
}

function load(path: string): NativeAddon {
  if (!existsSync(path)) {
    throw new OperationalError<OsError>(
      { code: 'noAddon' },
      `the native addon is missing at ${path}: run 'make setup' in the checkout`,
    )
  }

  const module: { exports: unknown } = { exports: {} }
  try {
    process.dlopen(module, path)
  } catch (error) {
    const message = `the native addon at ${path} does not load on this machine: run 'make clean setup'`
    throw new OperationalError<OsError>({ code: 'noAddon' }, message, error)
  }
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- native boundary: addon-*.c exports these functions
  return module.exports as NativeAddon
}
