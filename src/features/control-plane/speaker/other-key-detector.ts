// SPDX-License-Identifier: Apache-2.0
/**
 * Finds the peers that run a control-plane speaker with another key. Unreadable gossip alone does not show that,
 * because any host can send it, and the node that sent it may have stopped since. The peer must also accept connections
 * to its memberlist port without being a member.
 */
import { connect } from 'node:net'
import type { Clock, Timer } from '../../../lib/clock.ts'

export type OtherKeyDetectorOptions = Readonly<{
  port: number
  /** Returns the addresses of the peers that are not members, or none as long as all gossip has been readable. */
  listSuspects(): readonly string[]
  clock: Clock
}>

/** Well below the 2 s for which a new node checks the VIP, so that two nodes that start together notice each other. */
const PROBE_INTERVAL_MS = 500
const CONNECT_TIMEOUT_MS = 2000

export class OtherKeyDetector {
  readonly #options: OtherKeyDetectorOptions
  readonly #listening = new Set<string>()
  readonly #probing = new Set<string>()
  #timer: Timer

  constructor(options: OtherKeyDetectorOptions) {
    this.#options = options
    this.#timer = options.clock.after(PROBE_INTERVAL_MS, () => this.#tick())
  }

  listPeers(): readonly string[] {
    return this.#options.listSuspects().filter((address) => this.#listening.has(address))
  }

  close(): void {
    this.#timer.cancel()
  }

  #tick(): void {
    this.#timer = this.#options.clock.after(PROBE_INTERVAL_MS, () => this.#tick())

    const suspects = new Set(this.#options.listSuspects())
    for (const address of this.#listening.difference(suspects)) this.#listening.delete(address)
    for (const address of suspects.difference(this.#probing)) this.#probe(address)
  }

  #probe(host: string): void {
    this.#probing.add(host)
    const socket = connect({ host, port: this.#options.port, timeout: CONNECT_TIMEOUT_MS }).unref()

    const finish = ({ isListening }: Readonly<{ isListening: boolean }>) => {
      socket.destroy()
      this.#probing.delete(host)
      if (isListening) this.#listening.add(host)
      else this.#listening.delete(host)
    }

    socket.on('connect', () => finish({ isListening: true }))
    for (const event of ['error', 'timeout']) socket.on(event, () => finish({ isListening: false }))
  }
}
