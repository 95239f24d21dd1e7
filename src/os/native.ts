// SPDX-License-Identifier: Apache-2.0
/** The native part: the types of its functions (src/os/native/addon-*.c), and the path of its file. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { Fault } from '../lib/fault.ts'
import type { OsFault } from './fault.ts'

declare const handle: unique symbol
/** An object that only the native part can read. */
export type Handle = { readonly [handle]: true }

/** Results that are numbers are 0 or a negative errno, unless noted. Arrays of numbers are passed as their bytes. */
export type Native = Readonly<{
  neighborOpen(
    pauseMs: number,
    listener: (kind: number, pausedMs: number, key: Uint8Array, index: number, mac: Uint8Array) => void,
  ): Handle | number
  neighborAttach(reflex: Handle, protocol: number, index: number, mac: Uint8Array, filter: Uint8Array): number
  /** Returns a descriptor to close. */
  neighborDetach(reflex: Handle, protocol: number, index: number): number
  neighborFilter(reflex: Handle, protocol: number, index: number, filter: Uint8Array): number
  neighborSwap(
    reflex: Handle,
    protocol: number,
    keys: Uint8Array,
    firsts: Uint8Array,
    counts: Uint8Array,
    indexes: Uint8Array,
  ): number
  neighborSend(reflex: Handle, protocol: number, index: number, frame: Uint8Array): number
  neighborConfirm(reflex: Handle): void
  neighborRead(reflex: Handle, protocol: number, counts: Uint8Array, drops: Uint8Array): number
  neighborBeat(reflex: Handle, withinMs: number): void
  neighborClose(reflex: Handle): void
  /** Opens a non-blocking packet socket for one EtherType on one interface; a descriptor to read, write and close. */
  packetOpen(etherType: number, index: number, filter: Uint8Array): number
  /** Returns a descriptor to close with `multicastClose`. */
  multicastOpen(): number
  multicastJoin(descriptor: number, group: Uint8Array, index: number): number
  multicastLeave(descriptor: number, group: Uint8Array, index: number): number
  /** Returns a descriptor to close with `multicastClose`. */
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
  ): Handle | number
  bfdOpenSocket(reflex: Handle, local: Uint8Array, ttl: number, device: Uint8Array): number
  bfdCloseSocket(reflex: Handle, socket: number): void
  bfdOpenSession(
    reflex: Handle,
    socket: number,
    to: Uint8Array,
    remotePort: number,
    discriminator: number,
    minTtl: number,
    source: Uint8Array,
    device: Uint8Array,
    keys: Uint8Array,
  ): number
  bfdOrder(reflex: Handle, session: number, numbers: Uint8Array, packet: Uint8Array, expected: Uint8Array): number
  bfdOrderEcho(reflex: Handle, session: number, numbers: Uint8Array): number
  /** Returns an unused descriptor to close; negative if there is none. */
  bfdUnused(reflex: Handle): number
  bfdSend(reflex: Handle, session: number, packet: Uint8Array): number
  bfdCloseSession(reflex: Handle, session: number): void
  /** 1: an interface to which the session is bound was deleted. */
  bfdIsCutOff(reflex: Handle, session: number): number
  bfdRead(reflex: Handle, counts: Uint8Array): void
  bfdReadSession(reflex: Handle, session: number, counts: Uint8Array): void
  bfdBeat(reflex: Handle, withinMs: number): void
  bfdClose(reflex: Handle): void
  linksDump(): Uint8Array | number
  /** Sends one netlink request and returns the replies; see `netlink_request` in netlink.h. */
  netlinkRequest(protocol: number, request: Uint8Array): Uint8Array | number
  linksWatch(listener: () => void): Handle | number
  linksUnwatch(watch: Handle): void
  /** The listener is called once for each `routersArm`, and once at the start. */
  routersOpen(index: number, name: Uint8Array, listener: () => void): Handle | number
  routersArm(routers: Handle): void
  /** Returns the number of bytes in `out`: sender (16), hop limit (1) and message; 0 if none is waiting. */
  routersRead(routers: Handle, out: Uint8Array): number
  routersSend(routers: Handle, from: Uint8Array, to: Uint8Array, message: Uint8Array): number
  routersClose(routers: Handle): void
  turnsWatch(boundsMs: Uint8Array): Handle
  turnsRead(turns: Handle, out: Uint8Array): void
  peerUser(fd: number): number
  /** Returns a descriptor to close with `tcpClose`, unless Node has taken it. */
  tcpOpen(version: 4 | 6): number
  tcpPrepare(fd: number, isListening: boolean): number
  tcpSetDevice(fd: number, name: Uint8Array): number
  tcpKeepSource(fd: number): number
  tcpRetransmits(fd: number): number
  tcpSetHops(fd: number, ttl: number, minTtl: number): number
  tcpSetKey(fd: number, ip: Uint8Array, prefixBits: number, key: Uint8Array): number
  tcpBind(fd: number, ip: Uint8Array, port: number, scope: Uint8Array): number
  /** Returns the length of the headers in `out`. */
  tcpSyn(fd: number, out: Uint8Array): number
  /** Opens a second listener on the same port, from which nobody accepts connections. */
  tcpPit(fd: number): number
  /** The filter returns which socket gets a new connection: 0 for the listener, 1 for its pit. */
  tcpChoose(fd: number, filter: Uint8Array): number
  tcpClose(fd: number): void
}>

let loaded: Native | undefined

/** Loads the native part once per process. Throws Fault `noAddon` if it was not built, or for another machine. */
export function loadNative(): Native {
  loaded ??= load(addonPath())
  return loaded
}

/** Next to the bundle, which is CommonJS and has no import.meta; in a checkout, where tools/build-native puts it. */
function addonPath(): string {
  return typeof __dirname === 'string'
    ? join(__dirname, 'metallb.node')
    : join(import.meta.dirname, '../../build/native/metallb.node')
}

function load(path: string): Native {
  if (!existsSync(path)) {
    throw new Fault<OsFault>(
      { code: 'noAddon' },
      `the native part is missing at ${path}: run 'make setup' in the checkout`,
    )
  }
  const module: { exports: unknown } = { exports: {} }
  try {
    process.dlopen(module, path)
  } catch (error) {
    const message = `the native part at ${path} does not load on this machine: run 'make clean setup'`
    throw new Fault<OsFault>({ code: 'noAddon' }, message, error)
  }
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the border: addon-*.c exports these functions
  return module.exports as Native
}
