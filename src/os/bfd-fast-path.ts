// SPDX-License-Identifier: Apache-2.0
/**
 * The Linux implementation of the BFD fast path. It wraps the sockets, sessions and counters of the native thread that
 * sends and receives BFD packets.
 */
import { close } from 'node:fs'
import { constants } from 'node:os'
import { OperationalError } from '../lib/errors.ts'
import type { BfdFastPathCounters, BfdSessionCounters } from '../net/bfd-counters.ts'
import type {
  BfdEchoConfig,
  BfdFastPath,
  BfdFastPathListener,
  BfdFastPathPeer,
  BfdFastPathSession,
  FastPathId,
} from '../net/bfd-fast-path.ts'
import { formatIp, parseIp } from '../net/ip.ts'
import { decodeIpFromBytes, encodeIpToBytes, mapToIpv6, unmapIpv4 } from '../net/ip-bytes.ts'
import { asByteView } from '../net/mac-and-hex.ts'
import type { NetworkErrorDetails, SocketAddress } from '../net/socket-interfaces.ts'
import { createSystemError } from './errors.ts'
import { loadNativeAddon, type NativeHandle } from './native-addon.ts'

const EVENT_PACKET = 0
const EVENT_DETECT_TIMEOUT = 1
const EVENT_ECHO_TIMEOUT = 3
const { EADDRINUSE, EADDRNOTAVAIL, EAFNOSUPPORT, ENODEV } = constants.errno
const COUNTER_COUNT = 9
const SESSION_COUNTER_COUNT = 5
/** Maximum length of an interface name: the kernel's IFNAMSIZ without the terminating NUL. */
const MAX_INTERFACE_NAME_BYTES = 15
/** Tells the native thread to accept packets from any source port of the peer. */
const ANY_REMOTE_PORT = -1
const EMPTY = new Uint8Array(0)

/**
 * Generation numbers of a session's latest configuration, and the socket to which the session belongs. Each change of
 * the configuration gets the next number, which the native thread sends back with a timeout. A timeout that was queued
 * before the change is recognized by its older number.
 */
type SessionGenerations = { readonly socket: FastPathId; control: number; echo: number }

/**
 * Starts the native BFD thread. If the thread wakes more than `lateMs` late, that is treated as a process pause
 * (SIGSTOP, a suspended machine); 0 disables this. Throws an OperationalError with code `noAddon` or `system`.
 */
export function startBfdFastPath({ lateMs = 50 }: { lateMs?: number } = {}): BfdFastPath {
  return new LinuxBfdFastPath(lateMs)
}

class LinuxBfdFastPath implements BfdFastPath {
  readonly #native = loadNativeAddon()
  readonly #handle: NativeHandle
  /**
   * Generation numbers of each session's latest configuration. A timeout detected under an older generation is ignored.
   */
  readonly #generations = new Map<FastPathId, SessionGenerations>()
  #listener: BfdFastPathListener | undefined
  #finalCounters: BfdFastPathCounters | undefined

  constructor(lateMs: number) {
    // The meaning of `value` depends on the event. It is the TTL of a packet, the generation of the configuration under
    // which a timeout was detected, or the duration of a pause in milliseconds.
    const opened = this.#native.bfdOpen(lateMs, (kind, session, socket, value, from, bytes) => {
      switch (kind) {
        case EVENT_PACKET:
          this.#onPacket(session, socket, { ttl: value, from, bytes })
          break
        case EVENT_DETECT_TIMEOUT:
          if (this.#generations.get(session)?.control === value) this.#listener?.onDetectionTimeout(session)
          break
        case EVENT_ECHO_TIMEOUT:
          if (this.#generations.get(session)?.echo === value) this.#listener?.onEchoTimeout?.(session)
          break
        default:
          this.#listener?.onPaused(value)
      }
    })
    if (typeof opened === 'number') throw createSystemError(opened, 'start the BFD fast path')
    this.#handle = opened
  }

  listen(listener: BfdFastPathListener): void {
    this.#listener = listener
  }

  openSocket(local: SocketAddress, { ttl, device }: Readonly<{ ttl: number; device?: string }>): FastPathId {
    const result = this.#native.bfdOpenSocket(this.#handle, encodeAddress(local), ttl, encodeDevice(device))
    if (result < 0) throw toNetworkError(result, `receive on UDP ${local.address} port ${local.port}`)
    return result
  }

  closeSocket(socket: FastPathId): void {
    for (const [session, generations] of this.#generations) {
      if (generations.socket === socket) this.#generations.delete(session)
    }
    this.#native.bfdCloseSocket(this.#handle, socket)
    this.#closeUnusedDescriptors()
  }

  openSession(socket: FastPathId, peer: BfdFastPathPeer): FastPathId {
    const { to, remotePort, discriminator, minTtl, source, device, auth } = peer

    // The native thread takes an empty array for an option that is not set.
    const remoteAddress = encodeAddress(to)
    const sourceAddress = source ? encodeAddress({ address: source.address, port: 0 }) : EMPTY
    const deviceName = encodeDevice(device)
    const authKeys = auth ? Uint8Array.of(...auth.sendKey, ...auth.receiveKey) : EMPTY

    // The result is the ID of the session, or a negative errno.
    const result = this.#native.bfdOpenSession(
      this.#handle,
      socket,
      remoteAddress,
      remotePort ?? ANY_REMOTE_PORT,
      discriminator,
      minTtl,
      sourceAddress,
      deviceName,
      authKeys,
    )

    if (result < 0) {
      const from = source ? ` from ${source.address}` : ''
      const onDevice = device ? ` on interface ${device}` : ''
      throw toNetworkError(result, `open a BFD session with ${to.address}${from}${onDevice}`)
    }

    this.#generations.set(result, { socket, control: 0, echo: 0 })
    return result
  }

  setSession(session: FastPathId, state: BfdFastPathSession, sendNow: boolean): void {
    const generations = this.#generations.get(session)
    if (!generations) return // The session is closed.

    // With a new generation, a detection timeout that is still queued for the old configuration is ignored.
    generations.control = (generations.control + 1) % 2 ** 32

    const { intervalUs, detectMult, detectUs, packet, expected } = state
    const settings = Float64Array.of(generations.control, intervalUs, detectMult, detectUs, sendNow ? 1 : 0)
    const result = this.#native.bfdConfigure(this.#handle, session, asByteView(settings), packet, expected)
    if (result < 0) throw toNetworkError(result, 'change a BFD session')
  }

  send(session: FastPathId, packet: Uint8Array): void {
    this.#native.bfdSend(this.#handle, session, packet) // Failures only increment a counter.
  }

  setEcho(session: FastPathId, echo: BfdEchoConfig | null): void {
    const generations = this.#generations.get(session)
    if (!generations) return // The session is closed.

    // With a new generation, an echo timeout that is still queued for the old configuration is ignored.
    generations.echo = (generations.echo + 1) % 2 ** 32

    // An `echo` of null stops the Echo function, which the native thread expects as intervals of 0.
    const settings = Float64Array.of(generations.echo, echo?.intervalUs ?? 0, echo?.detectUs ?? 0)
    const result = this.#native.bfdConfigureEcho(this.#handle, session, asByteView(settings))
    if (result < 0) throw toNetworkError(result, 'send BFD echoes')
    this.#closeUnusedDescriptors()
  }

  sessionCounters(session: FastPathId): BfdSessionCounters {
    const counts = new BigUint64Array(SESSION_COUNTER_COUNT)
    if (!this.#finalCounters) this.#native.bfdReadSession(this.#handle, session, asByteView(counts))
    const [controlIn = 0, controlOut = 0, echoIn = 0, echoOut = 0, looped = 0] = Array.from(counts, Number)
    return { controlIn, controlOut, echoIn, echoOut, looped }
  }

  readSilenceMs(session: FastPathId): number {
    return this.#generations.has(session) ? this.#native.bfdReadSilence(this.#handle, session) : 0
  }

  isDeviceDeleted(session: FastPathId): boolean {
    return this.#generations.has(session) && this.#native.bfdIsInterfaceDeleted(this.#handle, session) === 1
  }

  closeSession(session: FastPathId): void {
    this.#generations.delete(session)
    this.#native.bfdCloseSession(this.#handle, session)
    this.#closeUnusedDescriptors()
  }

  heartbeat(withinMs: number): void {
    this.#native.bfdHeartbeat(this.#handle, withinMs)
  }

  counters(): BfdFastPathCounters {
    if (this.#finalCounters) return this.#finalCounters

    const counts = new BigUint64Array(COUNTER_COUNT)
    this.#native.bfdRead(this.#handle, asByteView(counts))

    const [sent = 0, sendErrors = 0, accepted = 0, reported = 0, authFailed = 0, ...drops] = Array.from(counts, Number)
    const [ttl = 0, flood = 0, oversized = 0, byInterface = 0] = drops
    const dropped = { ttl, flood, oversized, interface: byInterface }
    return { sent, sendErrors, accepted, reported, authFailed, dropped }
  }

  close(): void {
    this.#finalCounters ??= this.counters()
    this.#generations.clear()
    this.#native.bfdClose(this.#handle)
  }

  /**
   * Closes the descriptors that the native thread no longer uses. This is asynchronous, because closing a packet socket
   * takes milliseconds.
   */
  #closeUnusedDescriptors(): void {
    let fd = this.#native.bfdTakeUnusedFd(this.#handle)
    while (fd >= 0) {
      close(fd, () => undefined)
      fd = this.#native.bfdTakeUnusedFd(this.#handle)
    }
  }

  /**
   * Passes a received packet to the listener. The native thread gives a negative `session` if no session matches the
   * packet, and a negative `ttl` if the kernel did not report the TTL.
   */
  #onPacket(session: number, socket: number, packet: { ttl: number; from: Uint8Array; bytes: Uint8Array }): void {
    const hasSession = session >= 0
    if (hasSession && !this.#generations.has(session)) return // The session was closed while this event was queued.

    this.#listener?.onPacket({
      socket,
      session: hasSession ? session : null,
      from: decodeAddress(packet.from),
      ttl: packet.ttl < 0 ? null : packet.ttl,
      bytes: packet.bytes,
    })
  }
}

/** Encodes a socket address as 16 address bytes, with IPv4 as ::ffff:a.b.c.d, followed by the port. */
function encodeAddress({ address, port }: SocketAddress): Uint8Array {
  const ip = parseIp(address)
  if (!ip) throw new OperationalError<NetworkErrorDetails>({ code: 'noAddress' }, `'${address}' is not an IP address`)
  return Uint8Array.of(...encodeIpToBytes(mapToIpv6(ip)), port >> 8, port & 0xff)
}

function encodeDevice(device: string | undefined): Uint8Array {
  const name = Buffer.from(device ?? '')
  if (name.length > MAX_INTERFACE_NAME_BYTES || name.includes(0)) {
    throw createSystemError(-ENODEV, `use the interface '${device}'`)
  }
  return name
}

function decodeAddress(bytes: Uint8Array): SocketAddress {
  const [high = 0, low = 0] = bytes.subarray(16)
  return { address: formatIp(unmapIpv4(decodeIpFromBytes(bytes, 'ipv6'))), port: (high << 8) | low }
}

function toNetworkError(result: number, action: string): Error {
  if (result === -EADDRINUSE) {
    return new OperationalError<NetworkErrorDetails>(
      { code: 'addressInUse' },
      `cannot ${action}: the address is already in use by another process`,
    )
  }
  if (result === -EADDRNOTAVAIL) {
    return new OperationalError<NetworkErrorDetails>(
      { code: 'noAddress' },
      `cannot ${action}: this node does not have the address`,
    )
  }
  if (result === -EAFNOSUPPORT) {
    return new OperationalError<NetworkErrorDetails>(
      { code: 'noAddress' },
      `cannot ${action}: the socket has a different IP family`,
    )
  }
  return createSystemError(result, action)
}
