// SPDX-License-Identifier: Apache-2.0
/**
 * Detects a *silent link*: neither a peer nor a gateway answers ARP or NDP on it. A node on such a link cannot tell
 * whether it is cut off or the last survivor, so it claims and announces every address.
 *
 * If the node is cut off, its announcements do no harm until the link passes frames again. The detector therefore
 * probes once more before each round of announcements, and reports the first reply.
 */
import type { L2Responder } from '../../l2/responder.ts'
import { runInBackground } from '../../lib/background-task.ts'
import { type Clock, sleep } from '../../lib/clock.ts'
import { Listeners } from '../../lib/listeners.ts'
import type { MemberlistLink } from './memberlist-link.ts'
import type { SpeakerList } from './speaker-list.ts'

/**
 * Timeout of the probe before a round. It is short, because a link that returns during this wait goes unnoticed. A
 * kernel on a wired network replies sooner.
 */
const GUARD_TIMEOUT_MS = 5
/** A poll must end before the first join does (2 s), and before a suspicion can expire (4 s). */
const POLL_DELAY_MS = 500
const POLL_TIMEOUT_MS = 250
/** The probes are broadcasts, and the last survivor may send them for days. */
const MAX_PROBED_PEERS = 3
/** A node that meets no peer within this time after its link has begun to work was the first to start. */
const MEET_PEERS_TIMEOUT_MS = 5000

type SilentLinkDetectorOptions = Readonly<{
  link: Pick<MemberlistLink, 'probe' | 'state'>
  speakerList: SpeakerList
  responder: Pick<L2Responder, 'setGuard'>
  /** Whether --l2-failback keeps a returning node from taking its addresses back at once. */
  delaysFailback: boolean
  clock: Clock
}>

/** Polls the link while it is silent, until the first reply after the start, and while this node may be cut off. */
export class SilentLinkDetector {
  readonly #options: SilentLinkDetectorOptions
  readonly #closing = new AbortController()
  readonly #heardListeners = new Listeners<[hasHeardPeer: boolean]>()
  /** The memberlist addresses of the speakers that are probed. */
  #peers: readonly string[] = []
  #aliveCount = 0
  #isPolling = false
  #isSilent = false
  /** Whether a peer or a gateway has been heard since the start. */
  #hasEverHeard = false
  /** Whether a peer or a gateway has been heard since the current poll began. */
  #hasJustHeard = false
  #hasStartedApart = false

  constructor(options: SilentLinkDetectorOptions) {
    const { link, speakerList } = options
    this.#options = options

    speakerList.onDiscovered((peers) => {
      this.#peers = peers.slice(0, MAX_PROBED_PEERS).map(({ address }) => address)
      if (!this.#hasEverHeard && link.state !== 'up') this.#onSilence()
      this.#startPolling()
    })

    // With a delayed failback, the peers take this node's addresses and keep them, long before it suspects a peer. The
    // link then counts as silent as soon as a BFD check hears nobody.
    speakerList.onBfdContact((isHeard) => {
      if (isHeard) this.#onHeard(true)
      else if (options.delaysFailback) this.#onSilence()
      this.#startPolling()
    })

    // Gossip also proves that the link works, which matters where no probe can be sent.
    speakerList.onChange(() => {
      const aliveCountBefore = this.#aliveCount
      this.#aliveCount = speakerList.listLivePeers().filter(({ state }) => state === 'alive').length
      if (this.#aliveCount > aliveCountBefore) this.#onHeard(true)
      this.#startPolling()
    })
  }

  get isSilent(): boolean {
    return this.#isSilent
  }

  /** Whether this speaker has started on a silent link, so that it may have missed peers that already announce. */
  get hasStartedApart(): boolean {
    return this.#hasStartedApart
  }

  /** Adds a listener for the end of a silence. `hasHeardPeer` is false if only a gateway has answered. */
  onHeard(listener: (hasHeardPeer: boolean) => void): void {
    this.#heardListeners.add(listener)
  }

  close(): void {
    this.#closing.abort()
  }

  get #needsPoll(): boolean {
    if (this.#closing.signal.aborted || this.#peers.length === 0) return false

    return this.#isSilent || !this.#hasEverHeard || this.#options.speakerList.mayBeCutOff
  }

  #startPolling(): void {
    if (!this.#isPolling) runInBackground('probing the link', this.#poll())
  }

  async #poll(): Promise<void> {
    this.#isPolling = true

    while (this.#needsPoll) {
      this.#hasJustHeard = false
      await sleep(this.#options.clock, POLL_DELAY_MS, this.#closing.signal)
      if (!this.#needsPoll) break

      await this.#probe(POLL_TIMEOUT_MS)
      if (!this.#hasJustHeard) this.#onSilence()
    }

    this.#isPolling = false
  }

  /** Probes the peers and the gateways. Any reply counts, so the link is never silent if a router answers by proxy. */
  async #probe(timeoutMs: number): Promise<void> {
    const { link, clock } = this.#options
    const { signal } = this.#closing

    const finishers = this.#peers.map((address) => link.probe(address))
    await sleep(clock, timeoutMs, signal)
    if (signal.aborted) return

    const replies = finishers.map((finish) => finish())
    const hasHeardPeer = replies.some(({ hasPeerReplied }) => hasPeerReplied)
    if (hasHeardPeer || replies.some(({ hasGatewayReplied }) => hasGatewayReplied)) this.#onHeard(hasHeardPeer)
  }

  #onSilence(): void {
    if (this.#peers.length === 0) return

    this.#isSilent = true
    this.#hasStartedApart ||= !this.#hasEverHeard
    this.#options.responder.setGuard(() => this.#probe(GUARD_TIMEOUT_MS))
  }

  #onHeard(hasHeardPeer: boolean): void {
    this.#hasEverHeard = true
    this.#hasJustHeard = true
    if (!this.#isSilent) return

    this.#isSilent = false
    this.#heardListeners.emit(hasHeardPeer)
    this.#options.responder.setGuard(null)

    this.#options.clock.after(MEET_PEERS_TIMEOUT_MS, () => {
      this.#hasStartedApart = false
    })
  }
}
