// SPDX-License-Identifier: Apache-2.0
/**
 * The raw ICMPv6 socket for router discovery on one link. Reads are rate-limited, so that a flood cannot starve the
 * event loop.
 */
import type { Timer } from '../lib/clock.ts'
import { formatIp, parseIp } from '../lib/ip.ts'
import { ipBytes, readIp, UNSPECIFIED } from '../lib/ip-bytes.ts'
import type { Link } from '../lib/net.ts'
import { decodeRouterMessage, encodeRouterMessage, type RouterMessage } from '../lib/router-advertisement.ts'
import { systemFault } from './fault.ts'
import { type Handle, loadNative } from './native.ts'
import { RouterLink, type RouterLinkOptions } from './router-link.ts'

const ADDRESS_BYTES = 16
const HEAD_BYTES = ADDRESS_BYTES + 1
/**
 * Size of the receive buffer. Longer messages are truncated, but no router sends one that exceeds an Ethernet frame.
 */
const ROOM_BYTES = HEAD_BYTES + 1500
/**
 * Maximum number of messages read before backing off. Messages that overflow the socket buffer meanwhile are dropped.
 */
const MOST_AT_ONCE = 16
const PAUSE_MS = 50
const ALL_NODES = 'ff02::1'
const ALL_ROUTERS = 'ff02::2'
const DESTINATIONS = { advertisement: ALL_NODES, solicitation: ALL_ROUTERS } as const

export type RouterPortOptions = Omit<RouterLinkOptions, 'send'> &
  Readonly<{
    /** Returns whether an address belongs to this machine, two of whose links may be on the same network. */
    isOwn(address: string): boolean
  }>

export class RouterPort {
  readonly #native = loadNative()
  readonly #link: Link
  readonly #options: RouterPortOptions
  readonly #handle: Handle
  readonly #discovery: RouterLink
  readonly #room = new Uint8Array(ROOM_BYTES)
  #pause: Timer | undefined

  /**
   * Opens the socket and starts router discovery. Throws an OperationalError with code `noCapability`, `noLink`,
   * `linkDown` or `system`.
   */
  constructor(link: Link, options: RouterPortOptions) {
    this.#link = link
    this.#options = options
    const handle = this.#native.routersOpen(link.index, new TextEncoder().encode(link.name), () => this.#read())
    if (typeof handle === 'number') throw systemFault(handle, `listen for routers on ${link.name}`)
    this.#handle = handle
    this.#discovery = new RouterLink({ ...options, send: (type) => this.#send(type) })
  }

  get neighbours(): readonly string[] {
    return this.#discovery.neighbours
  }

  /**
   * Returns whether the link still has the index, link-local address and MAC address for which the socket was opened.
   */
  isFor({ index, linkLocal, mac }: Link): boolean {
    return index === this.#link.index && linkLocal === this.#link.linkLocal && mac === this.#link.mac
  }

  /** Stops router discovery and closes the socket. Must be called exactly once. */
  close(): void {
    this.#pause?.cancel()
    this.#discovery.close()
    this.#native.routersClose(this.#handle)
  }

  /**
   * Sends a router solicitation or advertisement. Send errors are treated as packet loss, because the next message
   * follows soon.
   */
  #send(type: RouterMessage['type']): void {
    const { linkLocal, mac: linkLayer } = this.#link
    const from = ipBytes(parseIp(linkLocal ?? '') ?? UNSPECIFIED)
    const message = encodeRouterMessage(
      type === 'advertisement' ? { type, lifetimeS: 0, linkLayer } : { type, linkLayer },
    )
    this.#native.routersSend(this.#handle, from, ipBytes(parseIp(DESTINATIONS[type]) ?? UNSPECIFIED), message)
  }

  #read(): void {
    for (let left = MOST_AT_ONCE; left > 0; left--) {
      const length = this.#native.routersRead(this.#handle, this.#room)
      if (length < 0) break // For example, the interface is down. The link monitor reports a deletion.
      if (length === 0) {
        this.#native.routersArm(this.#handle)
        return
      }
      this.#take(this.#room.subarray(0, length))
    }
    this.#pause = this.#options.clock.after(PAUSE_MS, () => this.#native.routersArm(this.#handle))
  }

  #take(received: Uint8Array): void {
    const from = formatIp(readIp(received, 'ipv6'))
    const hopLimit = received[ADDRESS_BYTES] ?? 0
    const message = decodeRouterMessage({ bytes: received.subarray(HEAD_BYTES), from, hopLimit })
    if ('malformed' in message || this.#options.isOwn(from)) return
    this.#discovery.heard(from, message)
  }
}
