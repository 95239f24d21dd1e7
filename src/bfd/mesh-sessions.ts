// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the BFD mesh between speakers (RFC 5880 asynchronous mode on a dedicated port), a failure detector that
 * notices a dead speaker in a fraction of a second. A session that never came Up does not indicate a failure, because
 * the other speaker might not run one.
 *
 * fsm.ts implements each session, and the fast path sends and receives packets and checks detection deadlines. The fast
 * path also authenticates packets and rejects replays, so this file trusts every packet that it receives.
 */
import { createHmac } from 'node:crypto'
import { getErrorMessage } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { BfdFastPathCounters } from '../net/bfd-counters.ts'
import type { BfdAuthKeys, BfdFastPath, BfdReceivedPacket, FastPathId } from '../net/bfd-fast-path.ts'
import type { SocketAddress } from '../net/socket-interfaces.ts'
import { type BfdDiagnostic, type BfdState, decodeControlPacket } from './codec.ts'
import { createInitialBfdState } from './fsm.ts'
import { allocateDiscriminator, BfdSessionRunner } from './session-runner.ts'
import { computeDetectionTimeUs, computeTxIntervalUs } from './timing.ts'

/**
 * Another speaker with which this one runs a BFD mesh session. `instanceId` is the random ID of its process; a new
 * ID, as after a restart, creates a new session.
 */
export type MeshPeer = Readonly<{ name: string; address: string; port: number; instanceId: string }>

export type MeshSessionsOptions = Readonly<{
  /** BFD fast path. The mesh subscribes to its events and is responsible for closing it. */
  fastPath: BfdFastPath
  local: SocketAddress
  /** Random instance ID of this process, which all mesh peers know. */
  instanceId: string
  /** Desired interval between packets in milliseconds. The longer interval of the two sides applies. */
  intervalMs: number
  /** Number of intervals without a packet after which a session goes down (BFD Detect Mult). */
  multiplier: number
  /**
   * The memberlist encryption key, or null if there is none. If set, packets from senders without the key are rejected.
   */
  key: Uint8Array | null
  /** Returns a random number in [0, 1). */
  random: () => number
  log: Log
  onUp(name: string): void
  /**
   * Called when the detection time of a session that was Up expires, once per outage. The session keeps trying to come
   * Up again.
   */
  onLost(name: string): void
  /**
   * Called when the other speaker takes down a session that was Up, because it is leaving, no longer receives our
   * packets, or has removed us from its mesh peers.
   */
  onEnded?(name: string): void
  /**
   * Called after this process was stalled for `pausedMs` milliseconds. No speaker is declared dead because of the
   * stall.
   */
  onPaused(pausedMs: number): void
}>

export type MeshSessionStatus = Readonly<{
  name: string
  state: BfdState
  diag: BfdDiagnostic
  /** Current transmit interval in milliseconds, before jitter. */
  intervalMs: number
  /** Current detection time in milliseconds, or 0 while no packets are received from the speaker. */
  detectMs: number
}>

/** Minimum TTL that disables the TTL check, because speakers may be any number of hops apart. */
const ANY_TTL = 0
const SEND_TTL = 255
/** Domain separation label for deriving the BFD mesh authentication keys. */
const KEY_DERIVATION_LABEL = 'metallb-ts speaker watch 2'
const KEY_BYTES = 16

/** Runs authenticated BFD sessions with other speakers and reports when a speaker becomes reachable or is lost. */
export class BfdMeshSessions {
  readonly #options: MeshSessionsOptions
  readonly #socket: FastPathId
  /** Mesh peers by node name. `runner` is null if the local socket cannot reach the peer's address. */
  readonly #peers = new Map<string, Readonly<{ peer: MeshPeer; runner: BfdSessionRunner | null }>>()
  readonly #names = new Map<FastPathId, string>()
  #key: Uint8Array | null
  #closed = false

  /**
   * Binds the BFD mesh socket. Throws an OperationalError on network errors, in which case the caller must close the
   * fast path.
   */
  constructor(options: MeshSessionsOptions) {
    this.#options = options
    this.#key = options.key
    this.#socket = options.fastPath.openSocket(options.local, { ttl: SEND_TTL })
    options.fastPath.listen({
      onPacket: (arrival) => this.#onPacket(arrival),
      onDetectionTimeout: (session) => this.#onDetectTimeout(session),
      onPaused: (pausedMs) => options.onPaused(pausedMs),
    })
  }

  /** Sets the speakers with which BFD mesh sessions run. Sessions with unchanged peers are left alone. */
  set(peers: readonly MeshPeer[]): void {
    if (this.#closed) return

    const desired = new Map(peers.map((peer) => [peer.name, peer]))
    for (const [name, { peer }] of this.#peers) {
      const updated = desired.get(name)
      const hasSameEndpoint = updated?.address === peer.address && updated.port === peer.port
      const isSameProcess = updated?.instanceId === peer.instanceId
      if (!hasSameEndpoint || !isSameProcess) this.#closeSession(name)
    }

    for (const peer of desired.values()) {
      if (this.#peers.has(peer.name)) continue
      const runner = this.#openSession(peer)
      this.#peers.set(peer.name, { peer, runner })
    }
  }

  /**
   * Replaces the memberlist key, and reopens all sessions with it. The old sessions end with AdminDown, which does not
   * count as a failure. A new session comes up once the other speaker has changed its key too.
   */
  changeKey(key: Uint8Array): void {
    const peers = Array.from(this.#peers.values(), ({ peer }) => peer)

    this.#key = key
    this.set([])
    this.set(peers)
  }

  /** Returns whether the BFD session with the named speaker is Up, which implies a packet within the detection time. */
  isUp(name: string): boolean {
    return this.getState(name) === 'Up'
  }

  /** Returns whether the session is Up, and its latest packets were at most half of the detection time apart. */
  isSteady(name: string): boolean {
    const runner = this.#peers.get(name)?.runner
    if (runner?.session.state !== 'Up') return false

    const detectMs = computeDetectionTimeUs(runner.session) / 1000
    return this.#options.fastPath.readSilenceMs(runner.id) <= detectMs / 2
  }

  /** Returns the time since the last packet from the named speaker, or the gap before that packet if it was longer. */
  readSilenceMs(name: string): number {
    const runner = this.#peers.get(name)?.runner
    return runner ? this.#options.fastPath.readSilenceMs(runner.id) : 0
  }

  /** Returns the state of the BFD session with the named speaker, or undefined if there is no session. */
  getState(name: string): BfdState | undefined {
    return this.#peers.get(name)?.runner?.session.state
  }

  /**
   * Sends a BFD Poll to the named speaker (RFC 5880 §6.5) and returns whether it answered the previous one. Periodic
   * packets may have been delayed in transit, whereas a Final proves that the speaker's process ran after the Poll was
   * sent.
   */
  poll(name: string): boolean {
    return this.#peers.get(name)?.runner?.poll() ?? false
  }

  *listStatuses(): Iterable<MeshSessionStatus> {
    for (const [name, { runner }] of this.#peers) {
      if (!runner) continue

      const { session } = runner
      const intervalMs = computeTxIntervalUs(session) / 1000
      const detectMs = computeDetectionTimeUs(session) / 1000
      yield { name, state: session.state, diag: session.diag, intervalMs, detectMs }
    }
  }

  /** Returns the fast path's packet counters since startup. They remain available after `close`. */
  counters(): BfdFastPathCounters {
    return this.#options.fastPath.counters()
  }

  /**
   * Ends all mesh sessions with AdminDown, so that no speaker declares this one dead, and closes the fast path.
   * Idempotent.
   */
  close(): void {
    if (this.#closed) return
    this.#closed = true
    for (const name of this.#peers.keys()) this.#closeSession(name)
    this.#options.fastPath.close()
  }

  /** Opens the BFD session with another speaker. Logs a warning and returns null if that fails. */
  #openSession({ name, address, port, instanceId: remoteInstanceId }: MeshPeer): BfdSessionRunner | null {
    const { fastPath, intervalMs, multiplier, log, random } = this.#options
    const intervalUs = Math.round(intervalMs * 1000)
    const timers = { desiredMinTxUs: intervalUs, requiredMinRxUs: intervalUs, detectMult: multiplier }

    const discriminatorsInUse = new Set([...this.#peers.values()].map((other) => other.runner?.session.localId))
    const localId = allocateDiscriminator(random(), discriminatorsInUse)
    const auth = deriveBfdAuthKeys(this.#key, this.#options.instanceId, remoteInstanceId)
    // The source port is not checked, because the address and the authentication tag are sufficient.
    const peer = { to: { address, port }, remotePort: null, discriminator: localId, minTtl: ANY_TTL, auth }

    try {
      const runner = new BfdSessionRunner({
        fastPath,
        socket: this.#socket,
        peer,
        initial: createInitialBfdState(localId, timers),
      })
      this.#names.set(runner.id, name)
      return runner
    } catch (error) {
      log.warn(`cannot open a BFD session with the speaker on node ${name}: ${getErrorMessage(error)}`, {
        event: 'speakerBfdUnavailable',
        node: name,
      })
      return null
    }
  }

  #closeSession(name: string): void {
    const runner = this.#peers.get(name)?.runner
    this.#peers.delete(name)
    if (!runner) return

    this.#names.delete(runner.id)
    runner.shutdown()
  }

  #onPacket({ session, bytes }: BfdReceivedPacket): void {
    const found = this.#findSession(session)
    const packet = decodeControlPacket(bytes)
    if (!found || 'malformed' in packet) return

    const { name, runner } = found
    const wasUp = this.isUp(name)
    runner.receive(packet, bytes)
    if (!wasUp && this.isUp(name)) this.#options.onUp(name)
    else if (wasUp && !this.isUp(name)) this.#options.onEnded?.(name)
  }

  #onDetectTimeout(session: FastPathId): void {
    const found = this.#findSession(session)
    if (!found) return

    const { name, runner } = found
    const wasUp = this.isUp(name)
    runner.dispatch({ type: 'detectExpired' })
    if (wasUp) this.#options.onLost(name)
  }

  #findSession(session: FastPathId | null): Readonly<{ name: string; runner: BfdSessionRunner }> | null {
    const name = session === null ? undefined : this.#names.get(session)
    if (name === undefined) return null

    const runner = this.#peers.get(name)?.runner
    return runner ? { name, runner } : null
  }
}

/**
 * Derives the keys that authenticate BFD packets between two speakers. Each speaker publishes its random instance ID in
 * the encrypted memberlist metadata, so both derive the same keys without a handshake. There is one key per direction,
 * valid only for these two processes.
 *
 * If `gossipKey` is null, memberlist traffic is unencrypted. The authentication tag then does not protect against an
 * eavesdropper, but still distinguishes a process from its predecessor.
 */
export function deriveBfdAuthKeys(
  gossipKey: Uint8Array | null,
  localInstanceId: string,
  remoteInstanceId: string,
): BfdAuthKeys {
  const deriveKey = (from: string, to: string) =>
    createHmac('sha256', gossipKey ?? '')
      .update(`${KEY_DERIVATION_LABEL} ${from} ${to}`)
      .digest()
      .subarray(0, KEY_BYTES)

  return {
    sendKey: deriveKey(localInstanceId, remoteInstanceId),
    receiveKey: deriveKey(remoteInstanceId, localInstanceId),
  }
}
