// SPDX-License-Identifier: Apache-2.0
import { decodeBgpMessage, encodeBgpMessage } from '../../../../src/bgp/codec/codec.ts'
import { BgpMessageFramer } from '../../../../src/bgp/codec/framer.ts'
import { type BgpMessage, INITIAL_CODEC_OPTIONS } from '../../../../src/bgp/codec/message-types.ts'
import { buildNotification } from '../../../../src/bgp/fsm-state.ts'
import type { BgpListenSocket, BgpPeerSecurity, BgpStream } from '../../../../src/net/bgp-sockets.ts'
import { formatCidr } from '../../../../src/net/prefix.ts'
import { listenForBgpPeers } from '../../../../src/os/bgp-tcp-listen.ts'

const KEEPALIVE_MS = 20_000

/**
 * A minimal in-process BGP router that accepts every session and records IPv4 routes, which is enough for the API
 * server tests.
 */
export class StubBgpRouter {
  /** Prefixes that were advertised to this router and not withdrawn. */
  readonly routes = new Set<string>()
  /** Total number of sessions accepted so far. */
  totalSessions = 0
  /** If false, an OPEN with capabilities is rejected with NOTIFICATION 2/4 (Unsupported Optional Parameter). */
  acceptsCapabilities = true
  readonly #asn: number
  #listener: BgpListenSocket | null = null
  readonly #streams = new Set<BgpStream>()

  constructor(asn: number) {
    this.#asn = asn
  }

  /** Resolves when the router accepts connections. If a password is given, peers must use it for TCP MD5. */
  async listen(address: string, port: number, password?: string): Promise<void> {
    this.#listener = await listenForBgpPeers({
      local: { address, port },
      peers: buildPeerAccess(password),
      onStream: (stream) => this.#serve(stream),
      onError: () => {},
    })
  }

  /** Sets the TCP MD5 password for future sessions. */
  setPassword(password: string): void {
    this.#listener?.setPeers(buildPeerAccess(password))
  }

  /** Number of currently open BGP connections. */
  get activeSessions(): number {
    return this.#streams.size
  }

  /** Drops all sessions as in a crash, and stops listening. */
  stop(): void {
    this.#listener?.close()
    for (const stream of this.#streams) stream.destroy()
  }

  #serve(stream: BgpStream): void {
    this.#streams.add(stream)
    const framer = new BgpMessageFramer()
    const send = (message: BgpMessage) => stream.write(encodeBgpMessage(message, INITIAL_CODEC_OPTIONS))
    const timer = setInterval(() => send({ type: 'keepalive' }), KEEPALIVE_MS)
    stream.listen({
      onData: (bytes) => {
        framer.push(bytes)
        for (let frame = framer.next(4096); frame !== null && !('malformed' in frame); frame = framer.next(4096)) {
          const message = decodeBgpMessage(frame, INITIAL_CODEC_OPTIONS)
          if ('type' in message) this.#handleMessage(message, send)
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

  #handleMessage(message: BgpMessage, send: (message: BgpMessage) => void): void {
    if (message.type === 'open' && message.capabilities.length > 0 && !this.acceptsCapabilities) {
      return send(buildNotification(2, 4))
    }
    if (message.type === 'open') {
      this.totalSessions++
      send({ type: 'open', asn: this.#asn, holdSeconds: 90, routerId: 0x0a00_0002, capabilities: [] })
      send({ type: 'keepalive' })
    }
    if (message.type !== 'update') return
    for (const prefix of message.unreach.flatMap(({ prefixes }) => prefixes)) this.routes.delete(formatCidr(prefix))
    for (const prefix of message.reach.flatMap(({ prefixes }) => prefixes)) this.routes.add(formatCidr(prefix))
  }
}

function buildPeerAccess(password?: string): ReadonlyMap<string, BgpPeerSecurity> {
  return new Map([['10.0.0.0/24', password === undefined ? {} : { md5: password }]])
}
