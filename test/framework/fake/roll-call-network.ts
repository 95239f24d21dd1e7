// SPDX-License-Identifier: Apache-2.0
/** Carries the frames of the roll call between simulated speakers. */
import type { Clock } from '../../../src/lib/clock.ts'
import type { Link, LinkMonitor } from '../../../src/net/links.ts'
import type { OpenRollCallSocket, RollCallDatagram } from '../../../src/net/roll-call-socket.ts'

/** A frame, with the memberlist address of its sender and the link on which it was sent. */
export type SimRollCallFrame = Readonly<{ from: string; link: Link; payload: Uint8Array }>

type Station = Readonly<{ links: Pick<LinkMonitor, 'list'>; clock: Clock; receive(datagram: RollCallDatagram): void }>

const DELAY_MS = 0.5

export class SimRollCallNetwork {
  /** Decides whether a frame reaches the speaker with the memberlist address `to`, if that has a carrier. */
  passes: (frame: SimRollCallFrame, to: string) => boolean
  /** Returns the switch to which the links with this name are connected. By default, each name has its own. */
  findSwitch: (link: string) => string = (link) => link
  /** Packet tap that sees each frame that a speaker sends. */
  onSend: (frame: SimRollCallFrame) => void = () => {}
  readonly #stations = new Map<string, Station>()

  constructor(passes: SimRollCallNetwork['passes']) {
    this.passes = passes
  }

  /** Returns the socket factory of a speaker, which replaces the previous one. `clock` is that of its process. */
  connect(address: string, { links, clock }: Omit<Station, 'receive'>): OpenRollCallSocket {
    return (listener) => {
      let isOpen = true
      const receive = (datagram: RollCallDatagram) => {
        if (isOpen) listener([datagram])
      }
      this.#stations.set(address, { links, clock, receive })

      return {
        send: (payload, link) => {
          this.onSend({ from: address, link, payload })
          this.inject({ from: address, link, payload })
        },
        close() {
          isOpen = false
        },
      }
    }
  }

  /** Delivers a frame, as when a host replays it. */
  inject(frame: SimRollCallFrame): void {
    const { from, link, payload } = frame
    const switchName = this.findSwitch(link.name)

    for (const [to, { links, clock, receive }] of this.#stations) {
      const cards = links.list().filter(({ name, carrier }) => carrier && this.findSwitch(name) === switchName)
      if (to === from || cards.length === 0 || !this.passes(frame, to)) continue

      for (const { index } of cards) clock.after(DELAY_MS, () => receive({ payload, index, mac: link.mac ?? '' }))
    }
  }
}
