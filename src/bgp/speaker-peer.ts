// SPDX-License-Identifier: Apache-2.0
/** Manages one BGP peer of the speaker: its session, its advertised routes and its current configuration. */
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

/** Dependencies shared by all BGP peers of a speaker. */
export type Around = Readonly<{
  sockets: PeerSockets
  clock: Clock
  random: () => number
  rib: Rib
  ownAddresses: OwnAddressesOf
  onEvent(event: PeerEvent): void
  /** Schedules sending because a session has pending UPDATEs. */
  poke(): void
  isDraining(): boolean
  /**
   * Returns whether a session opened now with the given restart time may resume a session of the previous process
   * (graceful restart).
   */
  isRestarting(restartSeconds: number): boolean
  /** Resolves to whether the peer has a session with another speaker whose OPEN had no capabilities. Never rejects. */
  tookBareOpen?: ((peer: string) => Promise<boolean>) | undefined
  /** Optional observer that is called with every message of every peer. */
  onMessage?: (peer: string, ...message: Parameters<OnMessage>) => void
}>

const NO_ADDRESSES: OwnAddresses = { ipv4: null, ipv6: null, linkLocal: null }
const CHANGED: StopReason = { kind: 'reconfigured', text: '' }

type Live = Readonly<{ outlet: Outlet; local: SocketAddress | null }> & { own: OwnAddresses }

/** Runs the BGP session with one peer, applies configuration changes to it and connects it to the RIB. */
export class SpeakerPeer {
  /** Key of this peer in the RIB. It does not change when the peer is renamed. */
  readonly key: string
  readonly #around: Around
  #setup: PeerSetup
  /** Last known dial options. A session that uses them continues even if the peer can no longer be dialed. */
  #dial: Dial | null
  #session: BgpSession
  #live: Live | null = null
  #wasUp = false
  /** True if the last connection ended because this node lost its address, and no session has come up since. */
  #needsAddress = false
  #received = { announced: 0, withdrawn: 0 }
  /** True once the previous session has closed. The peer must never see two sessions from this node. */
  #isReady = false
  /** Resolves when all previous sessions with the peer have closed. */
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

  /** Applies a new peer configuration. The BGP session is reset only if the change requires it. */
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

  /**
   * Handles a change of this node's addresses. Closes a connection that uses one of the `lost` addresses, and otherwise
   * re-advertises the routes if the next hops have changed.
   */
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

  /** Stops the BGP session permanently. Resolves when its connections are closed. */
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

  /** Replaces the BGP session with a new one, which starts only after the old connection has closed. */
  #renew(isSameRouter: boolean): void {
    const old = this.#session
    this.#isReady = false // Otherwise the old session's down event would restart it.
    old.stop(CHANGED)
    this.#session = this.#open(isSameRouter ? old.offer : undefined)
    this.#begin(Promise.all([this.#before, old.gone()]))
  }

  /** Starts or stops dialing according to the peer configuration. An established session is kept. */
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

  /**
   * Checks whether the peer accepted an OPEN without capabilities from another speaker. Only a speaker that has had no
   * session with the peer needs this; afterwards it knows what the peer accepts.
   */
  async #askOthers(): Promise<void> {
    this.#hasAsked = true
    if (!this.#wasUp && (await this.#around.tookBareOpen?.(this.name))) this.#session.vouched()
  }

  #own(local: SocketAddress | null): OwnAddresses {
    return local === null ? NO_ADDRESSES : this.#around.ownAddresses(this.name, local)
  }

  /** Counts the prefixes of a received UPDATE. The routes are not used. */
  #count({ reach, unreach }: Update): void {
    for (const { prefixes } of reach) this.#received.announced += prefixes.length
    for (const { prefixes } of unreach) this.#received.withdrawn += prefixes.length
  }
}

/**
 * Returns whether a configuration change requires a new BGP session because it affects the OPEN or the socket options.
 * The keepalive interval, connect retry interval and passive mode do not.
 */
export function needsNewSession(before: Config, after: Config): boolean {
  return !isDeepStrictEqual(lasting(before), lasting(after))
}

/** Returns whether two sets of dial options reach the same BGP peer with the same socket options. */
export function sameDial(a: Dial, b: Dial): boolean {
  return isDeepStrictEqual(definite(a), definite(b))
}

function lasting(config: Config): Config {
  // The order of address families is irrelevant to the peer.
  return { ...config, keepaliveMs: null, connectMs: null, passive: false, families: config.families.toSorted() }
}

function definite({ to, from, device, md5, minTtl }: Dial): unknown {
  return [to.address, to.port, from ?? '', device ?? '', md5 ?? '', minTtl ?? 0]
}
