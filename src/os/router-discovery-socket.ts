// SPDX-License-Identifier: Apache-2.0
/**
 * The raw ICMPv6 socket for router discovery on one link. Reads are rate-limited, so that a flood cannot starve the
 * event loop.
 */
import type { Timer } from '../lib/clock.ts'
import { formatIp, parseIp } from '../net/ip.ts'
import { decodeIpFromBytes, encodeIpToBytes, IPV6_UNSPECIFIED } from '../net/ip-bytes.ts'
import type { Link } from '../net/links.ts'
import { decodeRouterMessage, encodeRouterMessage, type RouterDiscoveryMessage } from '../net/router-advertisement.ts'
import { createSystemError } from './errors.ts'
import { loadNativeAddon, type NativeHandle } from './native-addon.ts'
import { RouterDiscoverySession, type RouterDiscoverySessionOptions } from './router-discovery-session.ts'

const ADDRESS_BYTES = 16
const HEADER_BYTES = ADDRESS_BYTES + 1
/**
 * Size of the receive buffer. Longer messages are truncated, but no router sends one that exceeds an Ethernet frame.
 */
const BUFFER_BYTES = HEADER_BYTES + 1500
/**
 * Maximum number of messages read before backing off. Messages that overflow the socket buffer meanwhile are dropped.
 */
const MAX_MESSAGES_PER_READ = 16
const READ_BACKOFF_MS = 50
const ALL_NODES = 'ff02::1'
const ALL_ROUTERS = 'ff02::2'
const DESTINATIONS = { advertisement: ALL_NODES, solicitation: ALL_ROUTERS } as const

export type RouterDiscoverySocketOptions = Omit<RouterDiscoverySessionOptions, 'send'> &
  Readonly<{
    /** Returns whether an address belongs to this machine, two of whose links may be on the same network. */
    isLocalAddress(address: string): boolean
    /** Whether to mark the sent messages as a speaker's, and to ignore those of other speakers. */
    isSpeaker: boolean
  }>

export class RouterDiscoverySocket {
  readonly #native = loadNativeAddon()
  readonly #link: Link
  readonly #options: RouterDiscoverySocketOptions
  readonly #handle: NativeHandle
  readonly #discovery: RouterDiscoverySession
  readonly #buffer = new Uint8Array(BUFFER_BYTES)
  #backoffTimer: Timer | undefined

  /**
   * Opens the socket and starts router discovery. Throws an OperationalError with code `noCapability`, `noLink`,
   * `linkDown` or `system`.
   */
  constructor(link: Link, options: RouterDiscoverySocketOptions) {
    this.#link = link
    this.#options = options
    const handle = this.#native.routersOpen(link.index, new TextEncoder().encode(link.name), () => this.#read())
    if (typeof handle === 'number') throw createSystemError(handle, `listen for routers on ${link.name}`)
    this.#handle = handle
    this.#discovery = new RouterDiscoverySession({ ...options, send: (type) => this.#send(type) })
  }

  get neighbors(): readonly string[] {
    return this.#discovery.neighbors
  }

  /**
   * Returns whether the link still has the index, link-local address and MAC address for which the socket was opened.
   */
  matchesLink({ index, linkLocal, mac }: Link): boolean {
    return index === this.#link.index && linkLocal === this.#link.linkLocal && mac === this.#link.mac
  }

  /** Stops router discovery and closes the socket. Must be called exactly once. */
  close(): void {
    this.#backoffTimer?.cancel()
    this.#discovery.close()
    this.#native.routersClose(this.#handle)
  }

  /**
   * Sends a router solicitation or advertisement. Send errors are treated as packet loss, because the next message
   * follows soon.
   */
  #send(type: RouterDiscoveryMessage['type']): void {
    const { linkLocal, mac: linkLayer } = this.#link
    const from = encodeIpToBytes(parseIp(linkLocal ?? '') ?? IPV6_UNSPECIFIED)
    const to = encodeIpToBytes(parseIp(DESTINATIONS[type]) ?? IPV6_UNSPECIFIED)

    const options = { linkLayer, ...(this.#options.isSpeaker && { isFromSpeaker: true as const }) }
    const message = encodeRouterMessage(
      type === 'advertisement' ? { type, lifetimeS: 0, ...options } : { type, ...options },
    )
    this.#native.routersSend(this.#handle, from, to, message)
  }

  /**
   * Reads the waiting messages. The addon calls this once after each `routersArm`, when the socket is readable. An
   * empty socket is armed again at once. After an error or MAX_MESSAGES_PER_READ messages, it is armed after a pause.
   */
  #read(): void {
    for (let remaining = MAX_MESSAGES_PER_READ; remaining > 0; remaining--) {
      const length = this.#native.routersRead(this.#handle, this.#buffer)
      if (length < 0) break // For example, the interface is down. The link monitor reports a deletion.
      if (length === 0) {
        this.#native.routersArm(this.#handle)
        return
      }
      this.#handlePacket(this.#buffer.subarray(0, length))
    }

    this.#backoffTimer = this.#options.clock.after(READ_BACKOFF_MS, () => this.#native.routersArm(this.#handle))
  }

  #handlePacket(received: Uint8Array): void {
    const from = formatIp(decodeIpFromBytes(received, 'ipv6'))
    const hopLimit = received[ADDRESS_BYTES] ?? 0
    const message = decodeRouterMessage({ bytes: received.subarray(HEADER_BYTES), from, hopLimit })

    if ('malformed' in message || this.#options.isLocalAddress(from)) return
    if (message.isFromSpeaker && this.#options.isSpeaker) return
    this.#discovery.handleMessage(from, message)
  }
}
