// SPDX-License-Identifier: Apache-2.0
/**
 * Sends one TCP SYN to a chosen MAC address through a packet socket, waits for the reply, and resets the connection.
 * The handshake never completes, so the application accepts no connection. Neither the SYN nor the reply passes this
 * node's netfilter rules. The reply may arrive on any interface, because traffic between nodes may take a tunnel.
 */
import { randomInt } from 'node:crypto'
import { type Clock, sleep } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Ip, IpFamily } from '../../net/ip.ts'
import { encodeIpToBytes } from '../../net/ip-bytes.ts'
import type { Link } from '../../net/links.ts'
import { openTcpSynSocket, type TcpSynSocket } from '../../os/packet-sockets.ts'
import { reserveSourcePort } from '../../os/source-port-reservation.ts'
import {
  encodeTcpSegment,
  isReplyToHandshake,
  parseTcpSynReply,
  type TcpHandshake,
  type TcpSynReply,
} from './tcp-syn.ts'

/**
 * `mac` is the destination of the frame, and `source` a permanent address of `link`. `ttl` defaults to 64. Set
 * `bypassesTc` on a node with an eBPF data plane, which would otherwise send the SYN straight to a Pod.
 */
export type SynRequest = Readonly<{
  link: Link
  source: Ip
  mac: string
  ip: Ip
  port: number
  ttl?: number
  bypassesTc?: boolean
}>

/** `senderMac` is '' if the reply has arrived on an interface without MAC addresses. */
export type SynResult = Readonly<{ type: TcpSynReply['type']; senderMac: string } | { type: 'timeout' | 'notSent' }>

/**
 * Waits between the reads of the socket. The first read normally finds the reply, long before the server retransmits
 * its SYN-ACK. The sum is the timeout, after which a client would have retransmitted its SYN.
 */
const READ_DELAYS_MS = [100, 900]
/** These ports lie above Linux's default range of ephemeral ports, and above the default range of NodePorts. */
const DEFAULT_SOURCE_PORTS = { first: 61_000, count: 65_536 - 61_000 }
const MAX_PORT_ATTEMPTS = 8
/** Bounds the work per read, so that a flood cannot block the event loop. */
const MAX_FRAMES_PER_READ = 256

export type SynSenderOptions = Readonly<{ clock: Clock; log: Log; sourcePorts?: typeof DEFAULT_SOURCE_PORTS }>

type PendingSyn = { readonly request: SynRequest; readonly handshake: TcpHandshake; result: SynResult | null }

/** Sends SYN probes and matches their replies. It has no rate limit of its own. */
export class SynSender {
  readonly #options: SynSenderOptions
  /** The upper 16 bits of all sequence numbers, by which the socket filter tells replies from the node's traffic. */
  readonly #sequencePrefix = randomInt(0x1_0000)
  readonly #sockets = new Map<IpFamily, TcpSynSocket>()
  /** The mode of the open sockets. */
  #bypassesTc = false
  /** The probes in flight by source port. */
  readonly #pending = new Map<number, PendingSyn>()
  #portCounter = randomInt(0x1_0000)

  constructor(options: SynSenderOptions) {
    this.#options = options
  }

  /**
   * Sends a SYN and resolves to its reply, or to `timeout`, within a second. The result is `notSent` if no socket could
   * be opened, or if the socket was closed during the wait.
   */
  async send(request: SynRequest): Promise<SynResult> {
    const { link, source, mac, ip, port, ttl } = request
    const opened = this.#openSockets(request)
    if (!opened) return { type: 'notSent' }

    const { socket, sourcePort, releasePort } = opened
    const handshake = {
      from: { ip: encodeIpToBytes(source), port: sourcePort },
      to: { ip: encodeIpToBytes(ip), port },
      // The upper 16 bits are the prefix. The lower ones stay below 0xffff, so that the acknowledgment number of the
      // reply, which is one higher, has the same prefix.
      sequence: this.#sequencePrefix * 0x1_0000 + randomInt(0xffff),
    }
    const pending: PendingSyn = { request, handshake, result: null }
    this.#pending.set(sourcePort, pending)

    // Only the SYN gets the requested TTL. The RST that is later built from `handshake` must have the default TTL, or
    // the receiving node would count it as a forwarded connection.
    const syn = encodeTcpSegment('open', { ...handshake, ...(ttl !== undefined && { ttl }) })
    socket.send(syn, link, mac)

    // `closeSockets` may be called during a wait.
    let isSocketOpen = true
    for (const delayMs of READ_DELAYS_MS) {
      await sleep(this.#options.clock, delayMs)
      isSocketOpen = this.#sockets.get(source.family) === socket
      if (isSocketOpen) this.#readReplies(socket, pending)
      if (pending.result || !isSocketOpen) break
    }

    this.#pending.delete(sourcePort)
    releasePort()
    return pending.result ?? { type: isSocketOpen ? 'timeout' : 'notSent' }
  }

  /** Closes the sockets. The probes in flight end as `notSent`, and the next probe opens the sockets again. */
  closeSockets(): void {
    for (const socket of this.#sockets.values()) socket.close()
    this.#sockets.clear()
  }

  /**
   * Returns the packet socket for a probe, which is opened on first use, and a source port that stays reserved until
   * `releasePort` is called. After a failure it tries the next port, and returns null after MAX_PORT_ATTEMPTS.
   */
  #openSockets({ link, source, bypassesTc = false }: SynRequest) {
    // A socket's mode is set when it is opened, so a request for the other mode needs new sockets.
    if (bypassesTc !== this.#bypassesTc) this.closeSockets()
    this.#bypassesTc = bypassesTc

    const { family } = source
    const { first, count } = this.#options.sourcePorts ?? DEFAULT_SOURCE_PORTS
    for (let attempt = 0; attempt < MAX_PORT_ATTEMPTS; attempt++) {
      // Each probe needs a new source port. For a port that it already knows, conntrack on the announcing node would
      // repeat its earlier NAT decision.
      const sourcePort = first + (this.#portCounter % count)
      this.#portCounter++

      try {
        const socket = this.#sockets.getOrInsertComputed(family, () =>
          openTcpSynSocket(family, this.#sequencePrefix, bypassesTc),
        )
        return { socket, sourcePort, releasePort: reserveSourcePort(source, sourcePort) }
      } catch (thrown) {
        if (!(thrown instanceof OperationalError)) throw thrown
        this.#options.log.debug?.('cannot send a data path probe', { interface: link.name, error: thrown.message })
      }
    }
    return null
  }

  /**
   * Reads the queued frames, and stops early once `awaited` has its reply. Records the reply to any pending probe, and
   * answers a SYN-ACK with an RST.
   */
  #readReplies(socket: TcpSynSocket, awaited: PendingSyn): void {
    for (let count = 0; count < MAX_FRAMES_PER_READ && !awaited.result; count++) {
      const received = socket.receive()
      if (!received) return

      const reply = parseTcpSynReply(received.packet)
      const pending = reply && this.#pending.get(reply.localPort)
      if (!reply || !pending) continue
      if (pending.result || !isReplyToHandshake(reply, pending.handshake)) continue

      pending.result = { type: reply.type, senderMac: received.senderMac }
      const { link, mac } = pending.request
      if (reply.type === 'synAck') socket.send(encodeTcpSegment('reset', pending.handshake), link, mac)
    }
  }
}
