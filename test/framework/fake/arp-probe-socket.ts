// SPDX-License-Identifier: Apache-2.0
/** In-memory socket for ARP probes, on which the probed hosts reply immediately. */
import { decodeArpFrame, encodeArpFrame } from '../../../src/l2/arp.ts'
import { parseIp } from '../../../src/net/ip.ts'
import type { Link } from '../../../src/net/links.ts'
import type { ArpNdpProbeSocket } from '../../../src/net/neighbor-fast-path.ts'

export class SimArpProbeSocket implements ArpNdpProbeSocket {
  readonly #respond: (frame: Uint8Array) => readonly Uint8Array[]
  readonly #replies: Uint8Array[] = []

  constructor(respond: (frame: Uint8Array) => readonly Uint8Array[]) {
    this.#respond = respond
  }

  send(frame: Uint8Array): void {
    this.#replies.push(...this.#respond(frame))
  }

  /** Queues a reply that arrives later than its request. */
  deliver(frame: Uint8Array): void {
    this.#replies.push(frame)
  }

  receive(): Uint8Array | null {
    return this.#replies.shift() ?? null
  }

  close(): void {
    this.#replies.length = 0
  }
}

/**
 * Returns the ARP reply that the kernel of a host with this address would send, or null if the frame is not a request
 * for it.
 */
export function buildArpReply({ mac }: Link, address: string, frame: Uint8Array): Uint8Array | null {
  const request = decodeArpFrame(frame)
  if ('malformed' in request || request.operation !== 'request') return null
  if (BigInt(request.targetIp) !== parseIp(address)?.bits) return null

  const from = { source: mac ?? '', senderMac: mac ?? '', senderIp: request.targetIp }
  const to = { destination: request.senderMac, targetMac: request.senderMac, targetIp: request.senderIp }
  return encodeArpFrame({ operation: 'reply', ...from, ...to })
}
