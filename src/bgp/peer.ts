// SPDX-License-Identifier: Apache-2.0
/** Manages one BGP peer of the speaker: its session, its advertised routes and its current configuration. */
import { isDeepStrictEqual } from 'node:util'
import { runInBackground } from '../lib/background-task.ts'
import type { Clock } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import type { BgpSockets, BgpStream } from '../net/bgp-sockets.ts'
import type { SocketAddress } from '../net/socket-interfaces.ts'
import type { CapabilityFallback } from './capability-fallback.ts'
import type { NegotiatedSession } from './capability-negotiation.ts'
import type { UpdateMessage } from './codec/message-types.ts'
import type { BgpStopReason } from './fsm.ts'
import type { NextHopAddresses } from './outbound-attributes.ts'
import type { BgpDialOptions, BgpPeerConfig, BgpPeerEvent, BgpPeerStatus, NextHopResolver } from './peer-config.ts'
import type { Rib } from './rib.ts'
import { BgpSession, type SendMessageFn } from './session.ts'
import type { BgpMessageObserver } from './session-counters.ts'
import { requiresNewSession } from './session-reset.ts'
import { buildCapabilityWarning } from './session-status.ts'
import { DIAL_TIMEOUT_MS } from './timers.ts'
import { UpdateSender } from './update-sender.ts'

/** Dependencies shared by all BGP peers of a speaker. */
export type BgpPeerDeps = Readonly<{
  sockets: BgpSockets
  clock: Clock
  random: () => number
  rib: Rib
  resolveNextHops: NextHopResolver
  onEvent(event: BgpPeerEvent): void
  /** Schedules sending because a session has pending UPDATEs. */
  triggerSend(): void
  isDraining(): boolean
  /**
   * Returns whether a session opened now with the given restart time may resume a session of the previous process
   * (graceful restart).
   */
  isRestarting(restartSeconds: number): boolean
  /** Resolves to whether the peer has a session with another speaker whose OPEN had no capabilities. Never rejects. */
  acceptedOpenWithoutCapabilities?: ((peer: string) => Promise<boolean>) | undefined
  /**
   * Returns text to add to the failure message of a connection that used this source address. Returns '' if the address
   * is the expected one.
   */
  describeSource?: ((peer: string, address: string) => string) | undefined
  /** Optional observer that is called with every message of every peer. */
  onMessage?: (peer: string, ...message: Parameters<BgpMessageObserver>) => void
}>

const NO_ADDRESSES: NextHopAddresses = { ipv4: null, ipv6: null, linkLocal: null }
const RECONFIGURED: BgpStopReason = { kind: 'reconfigured', text: '' }

type EstablishedState = Readonly<{ updateSender: UpdateSender; local: SocketAddress | null }> & {
  localAddresses: NextHopAddresses
}

/** Runs the BGP session with one peer, applies configuration changes to it and connects it to the RIB. */
export class BgpPeerRunner {
  /** Key of this peer in the RIB. It does not change when the peer is renamed. */
  readonly key: string
  readonly #deps: BgpPeerDeps
  #peerConfig: BgpPeerConfig
  /** Last known dial options. A session that uses them continues even if the peer can no longer be dialed. */
  #dial: BgpDialOptions | null
  #session: BgpSession
  #established: EstablishedState | null = null
  #wasUp = false
  /** True if the last connection ended because this node lost its address, and no session has come up since. */
  #needsAddress = false
  #received = { announced: 0, withdrawn: 0 }
  /** True once the previous session has closed. The peer must never see two sessions from this node. */
  #isReady = false
  /** Resolves when all previous sessions with the peer have closed. */
  #previousSessionsClosed: Promise<unknown> | null = null
  #isStopped = false
  #hasQueriedSpeakers = false

  /**
   * `previousSessionClosed` resolves when the session of a removed peer with the same key has closed, and the new
   * session starts only then. It is null if there is no such session.
   */
  constructor(
    peerConfig: BgpPeerConfig,
    deps: BgpPeerDeps,
    { key, previousSessionClosed }: Readonly<{ key: string; previousSessionClosed: Promise<void> | null }>,
  ) {
    this.key = key
    this.#deps = deps
    this.#peerConfig = peerConfig
    this.#dial = peerConfig.transport.dial
    this.#session = this.#createSession()
    this.#startAfter(previousSessionClosed)
  }

  get name(): string {
    return this.#peerConfig.name
  }

  rename(name: string): void {
    this.#peerConfig = { ...this.#peerConfig, name }
  }

  get peerConfig(): BgpPeerConfig {
    return this.#peerConfig
  }

  get isUp(): boolean {
    return this.#established !== null
  }

  get updateSender(): UpdateSender | null {
    return this.#established?.updateSender ?? null
  }

  /** Applies a new peer configuration. The BGP session is reset only if the change requires it. */
  configure(peerConfig: BgpPeerConfig): void {
    const before = this.#peerConfig
    const { dial } = peerConfig.transport
    this.#peerConfig = peerConfig

    // `dial` is null while the peer cannot be dialed. That does not count as a change: the last known options stay.
    const isReset = requiresNewSession({ config: before.config, dial: this.#dial }, { config: peerConfig.config, dial })
    const isSameRouter = dial === null || dial.to.address === this.#dial?.to.address
    this.#dial = dial ?? this.#dial

    if (isReset) {
      this.#replaceSession({ isSameRouter })
      return
    }

    const { keepaliveMs, connectMs, passive } = peerConfig.config
    if (!isDeepStrictEqual(peerConfig.config, before.config)) {
      this.#session.configure({ keepaliveMs, connectMs, passive })
    }
    this.#syncDialing()
  }

  accept(stream: BgpStream): void {
    this.#session.accept(stream)
  }

  peerDown(reason: string, independent: boolean): void {
    this.#session.peerDown(reason, independent)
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
  onAddressesChanged(lost: ReadonlySet<string>): void {
    const hasLostConnection = this.#session.onAddressesLost(lost)
    if (hasLostConnection) this.#needsAddress = true

    // Until a session is up again, any change may have brought a usable address, so the backoff is skipped.
    if (this.#needsAddress) this.#session.retry()

    const established = this.#established
    if (!established) return
    const localAddresses = this.#resolveNextHops(established.local)
    if (isDeepStrictEqual(localAddresses, established.localAddresses)) return

    established.localAddresses = localAddresses
    this.#deps.rib.updateEgress(this.key, { localAddresses })
    this.#deps.triggerSend()
  }

  /** Closes the BGP connection if it is bound to this device, which no longer exists. */
  onDeviceDeleted(device: string): void {
    if (this.#dial?.device === device) this.#session.onDeviceDeleted(device)
  }

  /** Stops the BGP session permanently. Resolves when its connections are closed. */
  async stop(reason: BgpStopReason): Promise<void> {
    this.#isStopped = true
    this.#session.stop(reason)
    await Promise.all([this.#previousSessionsClosed, this.#session.waitForClose()])
  }

  getStatus(): BgpPeerStatus {
    const { name } = this
    const { families } = this.#peerConfig.config
    const canSend = Object.fromEntries(families.map((family) => [family, this.#deps.rib.canSend(this.key, family)]))

    return {
      name,
      to: this.#dial?.to ?? null,
      dialBlocker: this.#peerConfig.transport.dialBlocker,
      session: this.#session.getStatus(),
      routes: this.#deps.rib.getCounts(this.key),
      ...(this.#established && { canSend }),
      received: { ...this.#received },
    }
  }

  #createSession(fallback?: CapabilityFallback): BgpSession {
    const { clock, random, onMessage } = this.#deps
    const { config } = this.#peerConfig
    const restartSeconds = config.gracefulRestart?.restartSeconds ?? 0

    return new BgpSession({
      config,
      fallback,
      restarting: !this.#wasUp && this.#deps.isRestarting(restartSeconds),
      clock,
      random,
      connect: () => this.#connect(),
      onEstablished: (negotiated, send, local) => this.#onUp(negotiated, send, local),
      onDown: (reason) => this.#onDown(reason),
      onFailed: (reason) => this.#onFailed(reason),
      describeSource: (address) => this.#deps.describeSource?.(this.name, address) ?? '',
      onUpdate: (update) => this.#countReceived(update),
      onRefresh: (family) => {
        this.#deps.rib.refresh(this.key, family)
        this.#deps.triggerSend()
      },
      ...(onMessage && { onMessage: (...message) => onMessage(this.name, ...message) }),
    })
  }

  /** Allows the current session to start once `previousSessionsClosed` resolves, or immediately if that is null. */
  #startAfter(previousSessionsClosed: Promise<unknown> | null): void {
    this.#previousSessionsClosed = previousSessionsClosed
    this.#isReady = false

    const session = this.#session
    const start = (): void => {
      const wasReplacedWhileWaiting = this.#session !== session
      if (wasReplacedWhileWaiting) return

      this.#previousSessionsClosed = null
      this.#isReady = true
      this.#syncDialing()
    }

    if (previousSessionsClosed === null) start()
    else runInBackground('ending a BGP session', previousSessionsClosed.then(start))
  }

  /** Replaces the BGP session with a new one, which starts only after the old connection has closed. */
  #replaceSession({ isSameRouter }: Readonly<{ isSameRouter: boolean }>): void {
    const old = this.#session
    this.#isReady = false // Otherwise the old session's down event would restart it.
    old.stop(RECONFIGURED)

    // What the old session has learned about rejected capabilities applies only to the same router.
    this.#session = this.#createSession(isSameRouter ? old.fallback : undefined)
    this.#startAfter(Promise.all([this.#previousSessionsClosed, old.waitForClose()]))
  }

  /** Starts or stops dialing according to the peer configuration. A session that has a connection is kept. */
  #syncDialing(): void {
    if (!this.#isReady || this.#isStopped) return

    const canDial = this.#peerConfig.transport.dial !== null
    if (canDial) {
      this.#session.start()
      return
    }

    const { state } = this.#session.getStatus()
    const hasNoConnection = state === 'Idle' || state === 'Connect' || state === 'Active'
    if (hasNoConnection) this.#session.stop(RECONFIGURED)
  }

  async #connect(): Promise<BgpStream> {
    const { dial, dialBlocker } = this.#peerConfig.transport
    if (dial === null) throw new OperationalError({ code: dialBlocker.reason }, dialBlocker.message)
    return this.#deps.sockets.dial({ ...dial, timeoutMs: DIAL_TIMEOUT_MS })
  }

  #onUp(negotiated: NegotiatedSession, send: SendMessageFn, local: SocketAddress | null): void {
    const { rib, clock, triggerSend, isDraining, onEvent } = this.#deps
    const session = this.#session
    const localAddresses = this.#resolveNextHops(local)

    this.#wasUp = true
    this.#needsAddress = false
    this.#received = { announced: 0, withdrawn: 0 }

    const endpoint = local ?? this.#dial?.to
    rib.establish(this.key, {
      asn: this.#peerConfig.config.localAsn,
      transport: endpoint?.address.includes(':') === true ? 'ipv6' : 'ipv4',
      localAddresses,
      codecOptions: negotiated.codecOptions,
      draining: isDraining(),
    })

    const waitingBytes = (): number => session.getStatus().waitingBytes
    this.#established = {
      updateSender: new UpdateSender({ rib, peer: this.key, clock, send, waitingBytes, onReady: triggerSend }),
      local,
      localAddresses,
    }

    triggerSend()
    onEvent({ type: 'up', peer: this.name, local, ...buildCapabilityWarning(session.getStatus()) })
  }

  #onDown(reason: string): void {
    this.#deps.rib.close(this.key)
    this.#established?.updateSender.close()
    this.#established = null

    this.#deps.onEvent({ type: 'down', peer: this.name, reason })
    this.#syncDialing()
  }

  #onFailed(reason: string): void {
    if (this.#peerConfig.transport.dial !== null) this.#deps.onEvent({ type: 'failed', peer: this.name, reason })

    const hasPeerRejectedOpen = this.#session.fallback.series !== null
    if (hasPeerRejectedOpen && !this.#hasQueriedSpeakers) {
      runInBackground('querying other speakers about a BGP peer', this.#queryOtherSpeakers())
    }
    this.#syncDialing()
  }

  /**
   * Checks whether the peer accepted an OPEN without capabilities from another speaker. The check is needed only before
   * this speaker's first session with the peer, because that session shows what the peer accepts.
   */
  async #queryOtherSpeakers(): Promise<void> {
    this.#hasQueriedSpeakers = true
    if (this.#wasUp) return

    const wasAccepted = await this.#deps.acceptedOpenWithoutCapabilities?.(this.name)
    if (wasAccepted) this.#session.confirmFallback()
  }

  #resolveNextHops(local: SocketAddress | null): NextHopAddresses {
    return local === null ? NO_ADDRESSES : this.#deps.resolveNextHops(this.name, local)
  }

  /** Counts the prefixes of a received UPDATE. The routes are not used. */
  #countReceived({ reach, unreach }: UpdateMessage): void {
    for (const { prefixes } of reach) this.#received.announced += prefixes.length
    for (const { prefixes } of unreach) this.#received.withdrawn += prefixes.length
  }
}
