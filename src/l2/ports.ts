// SPDX-License-Identifier: Apache-2.0
/**
 * Manages the interfaces on which ARP or NDP requests are answered. Each is attached to the native fast path and has
 * its own announcement schedule.
 */
import { reasonOf } from '../lib/fault.ts'
import type { Log } from '../lib/log.ts'
import type { LinkChoice, NeighborProtocol, NeighborReflex } from '../lib/neighbors.ts'
import type { Link } from '../lib/net.ts'
import { Burst } from './burst.ts'
import type { Claim } from './claims.ts'
import { SPOKEN } from './protocol.ts'

export type Port = {
  link: Link
  /** Returns the frames of one announcement round for an address on this interface. */
  round: (ip: string) => readonly Uint8Array[]
  readonly burst: Burst
}
export type Rescan = Readonly<{
  /** Interfaces that were just attached or regained carrier, on which the claimed addresses must be announced. */
  fresh: readonly Port[]
  /** Whether the mapping from interface names to attached links has changed. */
  moved: boolean
  /** Whether a link could not be attached, so that the scan should be retried. */
  failed: boolean
}>

export class Ports {
  readonly #reflex: NeighborReflex
  readonly #log: Log
  readonly #protocol: NeighborProtocol
  readonly #ports = new Map<string, Port>()
  /** Names of links that could not be attached. Each failure is logged only once, not on every retry. */
  readonly #failing = new Set<string>()

  constructor(protocol: NeighborProtocol, reflex: NeighborReflex, log: Log) {
    this.#protocol = protocol
    this.#reflex = reflex
    this.#log = log
  }

  /** Attaches and detaches links, so that exactly those in `links` that support the protocol are attached. */
  rescan(links: ReadonlyMap<string, Link>): Rescan {
    const fresh: Port[] = []
    let moved = false
    let failed = false
    const { isSpokenOn } = SPOKEN[this.#protocol]
    for (const [name, { link }] of this.#ports) {
      const now = links.get(name)
      if (now && isSpokenOn(now) && now.index === link.index && now.mac === link.mac) continue
      this.#reflex.detach({ protocol: this.#protocol, index: link.index })
      this.#ports.delete(name)
      moved = true
    }
    for (const link of links.values()) {
      if (!isSpokenOn(link)) continue
      const known = this.#ports.get(link.name)
      const port = known ?? this.#attach(link)
      if (!port) {
        failed = true
      } else if (!known || (link.carrier && !port.link.carrier)) {
        fresh.push(port)
        moved ||= !known
      }
      if (port && port.link !== link) {
        port.link = link
        port.round = SPOKEN[this.#protocol].announcing(link)
      }
    }
    return { fresh, moved, failed }
  }

  #attach(link: Link): Port | undefined {
    const { name, announcing } = SPOKEN[this.#protocol]
    const event = `create${name}Responder`
    try {
      this.#reflex.attach(this.#protocol, link)
    } catch (error) {
      if (!this.#failing.has(link.name)) {
        this.#log.error(reasonOf(error), { event, interface: link.name })
      }
      this.#failing.add(link.name)
      return undefined
    }
    this.#failing.delete(link.name)
    this.#log.debug?.(`created ${name} responder for interface`, { event, interface: link.name })
    const port = { link, round: announcing(link), burst: new Burst() }
    this.#ports.set(link.name, port)
    return port
  }

  /** Returns whether the link with this name is attached. */
  has(name: string): boolean {
    return this.#ports.has(name)
  }

  /**
   * Returns the indexes of the links on which a claim applies, or 'all'. Interfaces that are not attached are ignored.
   */
  reach({ interfaces }: Claim): LinkChoice {
    if (interfaces === 'all') return 'all'
    return interfaces.flatMap((name) => this.#ports.get(name)?.link.index ?? [])
  }

  /** Yields the attached interfaces on which a claim applies. */
  *of({ interfaces }: Claim): Generator<Port> {
    for (const [name, port] of this.#ports) if (interfaces === 'all' || interfaces.includes(name)) yield port
  }

  /** Sends one announcement round for an address and returns the number of frames sent. */
  sendRound({ link, round }: Port, ip: string): number {
    const at = { protocol: this.#protocol, index: link.index }
    let sent = 0
    for (const frame of round(ip)) if (this.#reflex.send(at, frame) === 'sent') sent++
    return sent
  }

  all(): Iterable<Port> {
    return this.#ports.values()
  }
}
