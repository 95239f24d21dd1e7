// SPDX-License-Identifier: Apache-2.0
/** One peer of the speaker: its session, its routes and its current setup. */
import { isDeepStrictEqual } from 'node:util'
import type { Clock } from '../lib/clock.ts'
import { Fault } from '../lib/fault.ts'
import type { PeerSockets, PeerStream } from '../lib/peer-sockets.ts'
import type { SocketAddress } from '../lib/sockets.ts'
import { supervise } from '../lib/supervise.ts'
import type { OwnAddresses } from './attributes.ts'
import type { Update } from './codec/message.ts'
import type { StopReason } from './fsm.ts'
import type { Config, Negotiated } from './negotiate.ts'
import type { OpenOffer } from './offer.ts'
import { Outlet } from './outlet.ts'
import type { Dial, OwnAddressesOf, PeerEvent, PeerSetup, PeerView } from './peer-setup.ts'
import type { Rib } from './rib.ts'
import { BgpSession, type Send } from './session.ts'
import type { OnMessage } from './session-counters.ts'
import { DIAL_LIMIT_MS } from './timing.ts'
import { warningOf } from './view.ts'

/** What all peers of a speaker share. */
export type Around = Readonly<{
  sockets: PeerSockets
  clock: Clock
  random: () => number
  rib: Rib
  ownAddresses: OwnAddressesOf
  onEvent(event: PeerEvent): void
  /** A session has messages to send. */
  poke(): void
  isDraining(): boolean
  /** Whether a session with this restart time, opened now, may continue one of the previous process. */
  isRestarting(restartSeconds: number): boolean
  /** Whether the peer has a session with a speaker whose OPEN had no capabilities. Never rejects. */
  tookBareOpen?: ((peer: string) => Promise<boolean>) | undefined
  /** Called with each message of each peer, for observers. */
  onMessage?: (peer: string, ...message: Parameters<OnMessage>) => void
}>

const NO_ADDRESSES: OwnAddresses = { ipv4: null, ipv6: null, linkLocal: null }
const CHANGED: StopReason = { kind: 'reconfigured', text: '' }

type Live = Readonly<{ outlet: Outlet; local: SocketAddress | null }> & { own: OwnAddresses }

export class SpeakerPeer {
  /** Its name in the Rib, which stays when the peer is renamed. */
  readonly key: string
  readonly #around: Around
  #setup: PeerSetup
  /** The last known way to reach the peer. A session that uses it lives on when the peer cannot be dialled any more. */
  #dial: Dial | null
  #session: BgpSession
  #live: Live | null = null
  #wasUp = false
  /** The last connection ended with the address of this node, and no session has come up since. */
  #needsAddress = false
  #received = { announced: 0, withdrawn: 0 }
  /** The previous session is over: the peer must not see two sessions of ours. */
  #isReady = false
  /** Resolves at the end of all previous sessions. */
  #before: Promise<unknown> | null = null
  #isGone = false
  #hasAsked = false

  constructor(
    setup: PeerSetup,
    around: Around,
    { key, before }: Readonly<{ key: string; before: Promise<void> | null }>,
  ) {
    this.key = key
    this.#around = around
    this.#setup = setup
    this.#dial = setup.reach.dial
    this.#session = this.#open()
    this.#begin(before)
  }

  get name(): string {
    return this.#setup.name
  }

  rename(name: string): void {
    this.#setup = { ...this.#setup, name }
  }

  get setup(): PeerSetup {
    return this.#setup
  }

  get isUp(): boolean {
    return this.#live !== null
  }

  get outlet(): Outlet | null {
    return this.#live?.outlet ?? null
  }

  /** Applies a new setup. The session ends only if it has to. */
  configure(setup: PeerSetup): void {
    const before = this.#setup
    const { dial } = setup.reach
    this.#setup = setup
    const isElsewhere = dial !== null && this.#dial !== null && !sameDial(this.#dial, dial)
    const isSameRouter = dial === null || dial.to.address === this.#dial?.to.address
    this.#dial = dial ?? this.#dial
    if (isElsewhere || needsNewSession(before.config, setup.config)) return this.#renew(isSameRouter)
    const { keepaliveMs, connectMs, passive } = setup.config
    if (!isDeepStrictEqual(setup.config, before.config)) this.#session.configure({ keepaliveMs, connectMs, passive })
    this.#follow()
  }

  accept(stream: PeerStream): void {
    this.#session.accept(stream)
  }

  peerDown(why: string, independent: boolean): void {
    this.#session.peerDown(why, independent)
  }

  probe(onUnanswered: () => void): void {
    this.#session.probe(onUnanswered)
  }

  peerUp(): void {
    this.#session.peerUp()
  }

  /** Ends a connection from one of the `lost` addresses. Else sends the routes again if our next hops have changed. */
  lookAtAddresses(lost: ReadonlySet<string>): void {
    if (this.#session.addressesLost(lost)) this.#needsAddress = true
    if (this.#needsAddress) this.#session.retry()
    const live = this.#live
    if (!live) return
    const own = this.#own(live.local)
    if (isDeepStrictEqual(own, live.own)) return
    live.own = own
    this.#around.rib.change(this.key, { own })
    this.#around.poke()
  }

  /** Ends the session for good. Resolves when its connections are closed. */
  async stop(reason: StopReason): Promise<void> {
    this.#isGone = true
    this.#session.stop(reason)
    await Promise.all([this.#before, this.#session.gone()])
  }

  view(): PeerView {
    const { name } = this
    return {
      name,
      to: this.#dial?.to ?? null,
      withheld: this.#setup.reach.withheld,
      session: this.#session.view(),
      routes: this.#around.rib.counts(this.key),
      received: { ...this.#received },
    }
  }

  #open(offer?: OpenOffer): BgpSession {
    const { clock, random, onMessage } = this.#around
    const { config } = this.#setup
    const restartSeconds = config.gracefulRestart?.restartSeconds ?? 0
    return new BgpSession({
      config,
      offer,
      restarting: !this.#wasUp && this.#around.isRestarting(restartSeconds),
      clock,
      random,
      connect: () => this.#connect(),
      onEstablished: (negotiated, send, local) => this.#onUp(negotiated, send, local),
      onDown: (why) => this.#onDown(why),
      onFailed: (why) => this.#onFailed(why),
      onUpdate: (update) => this.#count(update),
      onRefresh: (family) => {
        this.#around.rib.refresh(this.key, family)
        this.#around.poke()
      },
      ...(onMessage && { onMessage: (...message) => onMessage(this.name, ...message) }),
    })
  }

  #begin(before: Promise<unknown> | null): void {
    this.#before = before
    const session = this.#session
    const begin = (): void => {
      if (this.#session !== session) return
      this.#before = null
      this.#isReady = true
      this.#follow()
    }
    this.#isReady = false
    if (before === null) begin()
    else supervise('ending a BGP session', before.then(begin))
  }

  /** Replaces the session. The peer must see the old connection end before the new one begins. */
  #renew(isSameRouter: boolean): void {
    const old = this.#session
    this.#isReady = false // or the end of the old one would start it again
    old.stop(CHANGED)
    this.#session = this.#open(isSameRouter ? old.offer : undefined)
    this.#begin(Promise.all([this.#before, old.gone()]))
  }

  /** Starts or stops dialling, as the setup says. An established session stays. */
  #follow(): void {
    if (!this.#isReady || this.#isGone) return
    if (this.#setup.reach.dial !== null) return this.#session.start()
    const { state } = this.#session.view()
    if (state === 'Idle' || state === 'Connect' || state === 'Active') this.#session.stop(CHANGED)
  }

  async #connect(): Promise<PeerStream> {
    const { dial, withheld } = this.#setup.reach
    if (dial === null) throw new Fault({ code: withheld.reason }, withheld.message)
    return this.#around.sockets.dial({ ...dial, timeoutMs: DIAL_LIMIT_MS })
  }

  #onUp(negotiated: Negotiated, send: Send, local: SocketAddress | null): void {
    const { rib, clock, poke, isDraining, onEvent } = this.#around
    const session = this.#session
    const own = this.#own(local)
    this.#wasUp = true
    this.#needsAddress = false
    this.#received = { announced: 0, withdrawn: 0 }
    rib.establish(this.key, {
      asn: this.#setup.config.localAsn,
      transport: (local ?? this.#dial?.to)?.address.includes(':') === true ? 'ipv6' : 'ipv4',
      own,
      dialect: negotiated.dialect,
      draining: isDraining(),
    })
    const waitingBytes = (): number => session.view().waitingBytes
    this.#live = { outlet: new Outlet({ rib, peer: this.key, clock, send, waitingBytes, onReady: poke }), local, own }
    poke()
    onEvent({ type: 'up', peer: this.name, local, ...warningOf(session.view()) })
  }

  #onDown(why: string): void {
    this.#around.rib.close(this.key)
    this.#live?.outlet.close()
    this.#live = null
    this.#around.onEvent({ type: 'down', peer: this.name, why })
    this.#follow()
  }

  #onFailed(why: string): void {
    if (this.#setup.reach.dial !== null) this.#around.onEvent({ type: 'failed', peer: this.name, why })
    if (this.#session.offer.series && !this.#hasAsked) supervise('asking about a peer', this.#askOthers())
    this.#follow()
  }

  /** Only a speaker that has had no session yet asks: later it knows by itself what the peer takes. */
  async #askOthers(): Promise<void> {
    this.#hasAsked = true
    if (!this.#wasUp && (await this.#around.tookBareOpen?.(this.name))) this.#session.vouched()
  }

  #own(local: SocketAddress | null): OwnAddresses {
    return local === null ? NO_ADDRESSES : this.#around.ownAddresses(this.name, local)
  }

  /** Counts received routes. They are not used. */
  #count({ reach, unreach }: Update): void {
    for (const { prefixes } of reach) this.#received.announced += prefixes.length
    for (const { prefixes } of unreach) this.#received.withdrawn += prefixes.length
  }
}

/**
 * Whether the session has to start again, because its OPEN or its socket options have changed. The intervals of
 * KEEPALIVEs and dials, and whether we dial at all, do not matter.
 */
export function needsNewSession(before: Config, after: Config): boolean {
  return !isDeepStrictEqual(lasting(before), lasting(after))
}

/** Whether both dials reach the same peer in the same way. */
export function sameDial(a: Dial, b: Dial): boolean {
  return isDeepStrictEqual(definite(a), definite(b))
}

function lasting(config: Config): Config {
  // The order of families does not matter to the peer.
  return { ...config, keepaliveMs: null, connectMs: null, passive: false, families: config.families.toSorted() }
}

function definite({ to, from, device, md5, minTtl }: Dial): unknown {
  return [to.address, to.port, from ?? '', device ?? '', md5 ?? '', minTtl ?? 0]
}
