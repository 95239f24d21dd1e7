// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the BFD state machine (fsm.ts, timing.ts) for one peer, using the native thread that sends and receives the
 * packets. Contains no protocol decisions.
 */

import { OperationalError } from '../lib/errors.ts'
import type { BfdSessionCounters } from '../net/bfd-counters.ts'
import type {
  BfdEchoConfig,
  BfdFastPath,
  BfdFastPathPeer,
  BfdFastPathSession,
  FastPathId,
} from '../net/bfd-fast-path.ts'
import { type BfdControlPacket, clearPollAndFinalBits, encodeControlPacket } from './codec.ts'
import { type BfdEvent, buildControlPacket, stepBfdSession } from './fsm.ts'
import type { BfdStateVariables } from './state-variables.ts'
import { computeDetectionTimeUs, computeEchoTimers, computeTxIntervalUs, mayTransmit } from './timing.ts'

type RunnerOptions = Readonly<{
  fastPath: BfdFastPath
  socket: FastPathId
  /** Remote endpoint of the session. Its `discriminator` is the session's `localId`. */
  peer: BfdFastPathPeer
  initial: BfdStateVariables
  /** Called when the echo function cannot be started. The session runs without it until it next comes Up. */
  onEchoUnavailable?(reason: string): void
}>

const NO_BYTES = new Uint8Array(0)
const MAX_DISCRIMINATOR = 0xffff_ffff
const ADMIN_DOWN_REPEATS = 3
const POLL_REPEATS = 3

/** Returns a random, non-zero BFD discriminator that no other session uses (RFC 5880 §6.8.1). `random` is in [0, 1). */
export function allocateDiscriminator(random: number, inUse: ReadonlySet<number | undefined>): number {
  let id = 1 + Math.floor(random * MAX_DISCRIMINATOR)
  while (inUse.has(id)) id = (id % MAX_DISCRIMINATOR) + 1
  return id
}

/**
 * Drives one BFD session: feeds events to the state machine and mirrors its state into the native thread that sends and
 * receives the packets.
 */
export class BfdSessionRunner {
  readonly #options: RunnerOptions
  #id: FastPathId
  #session: BfdStateVariables
  #lastSent: Uint8Array = NO_BYTES
  /** Most recent control packet received from the peer. */
  #lastReceived: Uint8Array = NO_BYTES
  #echo: BfdEchoConfig | null = null
  #awaitsFinal = false

  /**
   * Opens the BFD session and starts transmitting. Throws an OperationalError with code `noAddress` if the peer's IP
   * family differs from the socket's.
   */
  constructor(options: RunnerOptions) {
    this.#options = options
    this.#session = options.initial
    this.#id = options.fastPath.openSession(options.socket, options.peer)
    this.#syncFastPath()
  }

  /** Session ID in the fast path. */
  get id(): FastPathId {
    return this.#id
  }

  get session(): BfdStateVariables {
    return this.#session
  }

  /** Handles a control packet received for this session, given in both decoded and wire form. */
  receive(packet: BfdControlPacket, bytes: Uint8Array): void {
    this.#lastReceived = bytes
    if (packet.final) this.#awaitsFinal = false
    this.dispatch({ type: 'packet', packet })
  }

  /**
   * Sends a BFD Poll (RFC 5880 §6.5), three times to tolerate packet loss, and returns whether the peer answered the
   * previous Poll. The Polls are sent in addition to the periodic packets, because changing the periodic packets would
   * restart the detection time and delay a failover.
   *
   * If the session is not Up, sends nothing and returns false.
   */
  poll(): boolean {
    if (this.#session.state !== 'Up') return false

    const hasAnswered = !this.#awaitsFinal
    this.#awaitsFinal = true

    const packet = encodeControlPacket({ ...buildControlPacket(this.#session), poll: true })
    for (let sent = 0; sent < POLL_REPEATS; sent++) this.#options.fastPath.send(this.#id, packet)
    return hasAnswered
  }

  /**
   * Reopens the session with a new minimum TTL or other socket settings, transparently to the peer. This changes `id`.
   * Throws an OperationalError on network errors, in which case the session continues unchanged.
   */
  reopen(peer: BfdFastPathPeer): void {
    const { fastPath, socket } = this.#options
    const id = fastPath.openSession(socket, peer)
    fastPath.closeSession(this.#id)

    this.#id = id
    this.#echo = null
    this.#lastSent = NO_BYTES // Forces immediate transmission of the packet.
    this.#syncFastPath()
  }

  /** Returns the packet counters since the BFD session was last opened or reopened. */
  counters(): BfdSessionCounters {
    return this.#options.fastPath.sessionCounters(this.#id)
  }

  /**
   * Signals AdminDown, so that the peer does not detect a failure, and closes the session. The packet is sent three
   * times because it is not acknowledged.
   */
  shutdown(): void {
    this.dispatch({ type: 'admin', enabled: false })

    // The dispatch has sent the first copy. `#lastSent` is empty if the session must not transmit.
    if (this.#lastSent.length > 0) {
      for (let sent = 1; sent < ADMIN_DOWN_REPEATS; sent++) this.#options.fastPath.send(this.#id, this.#lastSent)
    }

    this.close()
  }

  close(): void {
    this.#options.fastPath.closeSession(this.#id)
  }

  /** Applies an event to the BFD state machine and updates the fast path. Use `receive` for packets. */
  dispatch(event: BfdEvent): void {
    const [next, isPolled] = stepBfdSession(this.#session, event)
    this.#session = next

    if (isPolled) {
      const final = encodeControlPacket({ ...buildControlPacket(next), poll: false, final: true })
      this.#options.fastPath.send(this.#id, final)
    }
    this.#syncFastPath()
  }

  /**
   * Pushes the session state to the fast path, which sends the periodic packets. A changed packet is sent immediately,
   * as RFC 5880 §6.8.7 permits.
   */
  #syncFastPath(): void {
    // An empty packet tells the fast path to send nothing.
    const packet = mayTransmit(this.#session) ? encodeControlPacket(buildControlPacket(this.#session)) : NO_BYTES
    const shouldSendNow = packet.length > 0 && Buffer.compare(packet, this.#lastSent) !== 0
    this.#lastSent = packet

    const state: BfdFastPathSession = {
      packet,
      intervalUs: computeTxIntervalUs(this.#session),
      detectMult: this.#session.timers.detectMult,
      detectUs: computeDetectionTimeUs(this.#session),
      expected: this.#getExpectedPacket(),
    }
    this.#options.fastPath.setSession(this.#id, state, shouldSendNow)
    this.#syncEcho(computeEchoTimers(this.#session))
  }

  /**
   * Pushes the echo settings to the fast path, where null turns the echo function off. Unchanged settings are not
   * pushed, because each update restarts the echo detection timer.
   */
  #syncEcho(echo: BfdEchoConfig | null): void {
    if (echo?.intervalUs === this.#echo?.intervalUs && echo?.detectUs === this.#echo?.detectUs) return
    this.#echo = echo

    try {
      this.#options.fastPath.setEcho(this.#id, echo)
    } catch (error) {
      if (!(error instanceof OperationalError)) throw error
      this.#echo = null
      this.#options.onEchoUnavailable?.(error.message)

      // Treat this like a peer that loops no echo packets back: the session stays Up and relies on control packets.
      this.dispatch({ type: 'echoExpired', neverReturned: true })
    }
  }

  /**
   * Returns the packet that the fast path may receive from the peer without reporting it: a repetition of the last
   * received packet. A repetition can be ignored only while both sides are Up, so the result is empty in other states.
   * The Poll bit is cleared in the result, because every Poll must be reported and answered.
   */
  #getExpectedPacket(): Uint8Array {
    const { state, remoteState, remote } = this.#session
    if (state !== 'Up' || remoteState !== 'Up' || remote === null) return NO_BYTES
    return clearPollAndFinalBits(this.#lastReceived)
  }
}
