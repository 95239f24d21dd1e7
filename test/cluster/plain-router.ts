// SPDX-License-Identifier: Apache-2.0
import { decode, encode } from '../../src/bgp/codec/codec.ts'
import { Framer } from '../../src/bgp/codec/framer.ts'
import { INITIAL_DIALECT, type Message } from '../../src/bgp/codec/message.ts'
import { notification } from '../../src/bgp/fsm-state.ts'
import type { PeerAccess, PeerListener, PeerStream } from '../../src/lib/peer-sockets.ts'
import { formatCidr } from '../../src/lib/prefix.ts'
import { listenTcp } from '../../src/os/bgp-tcp-listen.ts'

const KEEPALIVE_MS = 20_000

/**
 * A minimal in-process BGP router that accepts every session and records IPv4 routes, which is enough for the API
 * server tests.
 */
export class PlainRouter {
  /** Prefixes that were advertised to this router and not withdrawn. */
  readonly routes = new Set<string>()
  /** Total number of sessions accepted so far. */
  sessions = 0
  /** If false, an OPEN with capabilities is rejected with NOTIFICATION 2/4 (Unsupported Optional Parameter). */
  takesCapabilities = true
  readonly #asn: number
  #listener: PeerListener | null = null
  readonly #streams = new Set<PeerStream>()

  constructor(asn: number) {
    this.#asn = asn
  }

  /** Resolves when the router accepts connections. If a password is given, peers must use it for TCP MD5. */
  async listen(address: string, port: number, password?: string): Promise<void> {
    this.#listener = await listenTcp({
      local: { address, port },
      peers: whoKnows(password),
      onStream: (stream) => this.#serve(stream),
      onFault: () => {},
    })
  }

  /** Sets the TCP MD5 password for future sessions. */
  setPassword(password: string): void {
    this.#listener?.setPeers(whoKnows(password))
  }

  /** Number of currently open BGP connections. */
  get open(): number {
    return this.#streams.size
  }

  /** Drops all sessions as in a crash, and stops listening. */
  stop(): void {
    this.#listener?.close()
    for (const stream of this.#streams) stream.destroy()
  }

  #serve(stream: PeerStream): void {
    this.#streams.add(stream)
    const framer = new Framer()
    const say = (message: Message) => stream.write(encode(message, INITIAL_DIALECT))
    const timer = setInterval(() => say({ type: 'keepalive' }), KEEPALIVE_MS)
    stream.listen({
      onData: (bytes) => {
        framer.push(bytes)
        for (let whole = framer.next(4096); whole !== null && !('malformed' in whole); whole = framer.next(4096)) {
          const message = decode(whole, INITIAL_DIALECT)
          if ('type' in message) this.#hear(message, say)
        }
      },
      onEnd: () => stream.end(),
      onClose: () => {
        clearInterval(timer)
        this.#streams.delete(stream)
        this.routes.clear()
      },
    })
  }

  #hear(message: Message, say: (message: Message) => void): void {
    if (message.type === 'open' && message.capabilities.length > 0 && !this.takesCapabilities)
      return say(notification(2, 4))
    if (message.type === 'open') {
      this.sessions++
      say({ type: 'open', asn: this.#asn, holdSeconds: 90, routerId: 0x0a00_0002, capabilities: [] })
      say({ type: 'keepalive' })
    }
    if (message.type !== 'update') return
    for (const prefix of message.unreach.flatMap(({ prefixes }) => prefixes)) this.routes.delete(formatCidr(prefix))
    for (const prefix of message.reach.flatMap(({ prefixes }) => prefixes)) this.routes.add(formatCidr(prefix))
  }
}

function whoKnows(password?: string): ReadonlyMap<string, PeerAccess> {
  return new Map([['10.0.0.0/24', password === undefined ? {} : { md5: password }]])
}
