// SPDX-License-Identifier: Apache-2.0
/** In-memory socket for ARP probes, on which the probed hosts reply immediately. */
import { decode, encode } from '../../src/l2/arp.ts'
import { parseIp } from '../../src/lib/ip.ts'
import type { AnswerPort } from '../../src/lib/neighbors.ts'
import type { Link } from '../../src/lib/net.ts'

export class SimAnswerPort implements AnswerPort {
  readonly #ask: (frame: Uint8Array) => readonly Uint8Array[]
  readonly #answers: Uint8Array[] = []

  constructor(ask: (frame: Uint8Array) => readonly Uint8Array[]) {
    this.#ask = ask
  }

  send(frame: Uint8Array): void {
    this.#answers.push(...this.#ask(frame))
  }

  /** Queues a reply that arrives later than its request. */
  deliver(frame: Uint8Array): void {
    this.#answers.push(frame)
  }

  receive(): Uint8Array | null {
    return this.#answers.shift() ?? null
  }

  close(): void {
    this.#answers.length = 0
  }
}

/**
 * Returns the ARP reply that the kernel of a host with this address would send, or null if the frame is not a request
 * for it.
 */
export function answerOf({ mac }: Link, address: string, question: Uint8Array): Uint8Array | null {
  const asked = decode(question)
  if ('malformed' in asked || asked.operation !== 'request' || BigInt(asked.targetIp) !== parseIp(address)?.bits)
    return null
  const from = { source: mac ?? '', senderMac: mac ?? '', senderIp: asked.targetIp }
  const to = { destination: asked.senderMac, targetMac: asked.senderMac, targetIp: asked.senderIp }
  return encode({ operation: 'reply', ...from, ...to })
}
