// SPDX-License-Identifier: Apache-2.0
/**
 * Performs the I/O of the SWIM failure detector: sends this member's probes, relays indirect pings for other members,
 * and acks their pings.
 */

import { runInBackground } from '../lib/background-task.ts'
import type { Clock } from '../lib/clock.ts'
import type { SocketAddress } from '../net/socket-interfaces.ts'
import type { LocalHealthAwareness } from './awareness.ts'
import { type DirectPingRetry, DirectPingRetryTracker } from './direct-ping-retry.ts'
import { SwimFailureDetector, type SwimProbeAction, type SwimProbeConfig, supportsNacks } from './failure-detector.ts'
import {
  formatMemberAddress,
  type IndirectReachabilityPath,
  isDeadOrLeft,
  isUnicastAddress,
  type Member,
  toSocketAddress,
} from './member.ts'
import type { MemberTable, RandomSource } from './member-table.ts'
import type { MembershipEffect, SwimMembership } from './membership-state.ts'
import type { AckMessage, GossipMessage, IndirectPingMessage, NackMessage, PingMessage } from './messages.ts'
import type { GossipTimers } from './pause-detecting-timers.ts'
import { PingLossTracker } from './ping-loss.ts'
import type { PushPullTransport } from './push-pull.ts'
import type { GossipSender } from './sender.ts'

type ProbeRunnerDeps = Readonly<{
  members: MemberTable
  membership: SwimMembership
  awareness: LocalHealthAwareness
  sender: GossipSender
  transport: PushPullTransport
  timers: GossipTimers
  clock: Clock
  random: RandomSource
  applyEffects: (effects: readonly MembershipEffect[]) => unknown
  /**
   * Returns whether this node's link is down, in which case a failed probe would not indicate a failure of its target.
   */
  isSuspended: () => boolean
}>

/** The path of a member that acks direct UDP pings, and so needs no fallback path. */
const DIRECT_PATH = undefined

export class SwimProbeRunner {
  readonly loss = new PingLossTracker()
  readonly #deps: ProbeRunnerDeps
  readonly #config: SwimProbeConfig
  readonly #detector: SwimFailureDetector
  readonly #relays: IndirectPingTable
  readonly #directPathChecks = new DirectPingRetryTracker()

  constructor(deps: ProbeRunnerDeps, config: SwimProbeConfig) {
    this.#deps = deps
    this.#config = config

    const { members, membership, awareness, random, clock } = deps
    const findMostUrgentSuspect = () => membership.findMostUrgentSuspect()
    const detectorDeps = { members, awareness, random, findMostUrgentSuspect }
    this.#detector = new SwimFailureDetector(detectorDeps, config, clock.monotonicMs())
    this.#relays = new IndirectPingTable(config.probeTimeoutMs)
  }

  /** Starts periodic probing. With an interval of 0 no member is probed, but incoming pings are still acked. */
  start(): void {
    if (this.#config.probeIntervalMs > 0) this.#armProbe()
  }

  /**
   * Discards all pending probes, indirect pings and path checks, because this process was paused and may have missed
   * acks.
   */
  abandon(nowMs: number): void {
    this.#detector.abandon(nowMs)
    this.#relays.clear()
    this.#directPathChecks.clear()
  }

  handleMessage(message: PingMessage | IndirectPingMessage | AckMessage | NackMessage, from: SocketAddress): void {
    switch (message.type) {
      case 'ping':
        this.#handlePing(message, from)
        break
      case 'indirectPing':
        this.#handleIndirectPing(message, from)
        break
      case 'ack':
        this.#handleAck(message.sequence, from)
        break
      case 'nack':
        this.#detector.nack(message.sequence)
        break
    }
  }

  #handlePing(ping: PingMessage, from: SocketAddress): void {
    // A ping without a node name is meant for whichever member has this address.
    const isForAnotherNode = ping.node !== '' && ping.node !== this.#deps.members.self.name
    if (isForAnotherNode) return

    const ack = { type: 'ack', sequence: ping.sequence, payload: new Uint8Array(0) } as const
    const to = getReplyAddress(ping) ?? from
    const member = this.#findMemberAtAddress(ping.sourceNode, to)
    if (!member || !isDeadOrLeft(member)) {
      this.#send(ping.sourceNode, to, ack)
      return
    }

    // The sender is alive but recorded here as dead or left. Add a dead message to the ack, so that the sender can
    // refute it. The sender is no longer probed, so it would otherwise learn of its state only at the next push/pull. A
    // sender that is recorded as left gets the message too, because an attacker may have replayed the leave of a
    // previous process.
    const { name: node, incarnation } = member
    const death = { type: 'dead', incarnation, node, from: this.#deps.members.self.name } as const
    this.#deps.sender.sendToMember(member, ack, death)
  }

  /**
   * Pings a target on behalf of another member. The ping has a local sequence number, under which the request is
   * remembered, so that the ack can be passed on with the requester's sequence number.
   */
  #handleIndirectPing(request: IndirectPingMessage, from: SocketAddress): void {
    const target = { address: request.target, port: request.port }
    if (!isUnicastAddress(target.address) || target.port === 0) return

    const localSequence = this.#detector.nextSequence()
    const requester = getReplyAddress(request) ?? from
    const relay = { to: requester, sequence: request.sequence, wantsNack: request.nack }
    const isAdded = this.#relays.add(localSequence, relay, this.#deps.clock.monotonicMs())
    if (!isAdded) return

    this.#send(request.node, toSocketAddress(target), this.#buildPing(request.node, localSequence))
    this.#armRelays()
  }

  #buildPing(node: string, sequence: number): PingMessage {
    const { address, port, name } = this.#deps.members.self
    return { type: 'ping', sequence, node, sourceAddress: address, sourcePort: port, sourceNode: name }
  }

  /** Handles an ack, which may answer the current probe, a direct path check or a ping relayed for another member. */
  #handleAck(sequence: number, from: SocketAddress): void {
    const isSentBy = (name: string) => this.#findMemberAtAddress(name, from) !== undefined
    this.loss.recordAck(sequence, isSentBy)

    // An ack that comes from one of the probe's helpers was relayed. Look for the helper before `ack` ends the probe.
    const helper = this.#detector.helpers.find(({ name }) => isSentBy(name))
    const ackedName = this.#detector.ack(sequence)
    if (ackedName !== undefined) {
      this.#recordAck(ackedName, helper ? { way: 'relay', by: helper.name } : DIRECT_PATH)
      this.#armProbe()
      return
    }

    const checkedName = this.#directPathChecks.ack(sequence)
    if (checkedName !== undefined) {
      this.#recordAck(checkedName, DIRECT_PATH)
      return
    }

    const relay = this.#relays.ack(sequence)
    if (relay) this.#replyToRequester(relay, 'ack')
  }

  /**
   * Records that a member has acked, and over which path. A direct or TCP path is recorded at once. A relayed ack may
   * be due to a single lost packet, so it only starts a check of the direct path.
   */
  #recordAck(name: string, reachableVia: IndirectReachabilityPath | undefined): void {
    const { membership, members, clock, timers, applyEffects } = this.#deps
    membership.recordAck(name)

    const member = members.get(name)
    if (!member) return
    member.lastAckMs = clock.monotonicMs()

    if (reachableVia?.way !== 'relay') {
      this.#directPathChecks.remove(name)
      const effects = membership.setReachableVia(member, reachableVia)
      if (effects.length > 0) applyEffects(effects)
      return
    }

    const isKnownToNeedRelay = member.reachableVia?.way === 'relay'
    if (isKnownToNeedRelay) return

    this.#directPathChecks.start({ name, by: reachableVia.by, sequence: this.#detector.nextSequence() })
    if (!timers.isArmed('directPathChecks')) timers.arm('directPathChecks', member.lastAckMs, this.#runDirectPathChecks)
  }

  /**
   * Sends the next UDP ping to each member whose direct path is in doubt. An ack ends a check. A check that has used up
   * its pings is concluded with a TCP ping.
   */
  readonly #runDirectPathChecks = (nowMs: number): void => {
    const { members, sender, timers } = this.#deps
    for (const check of this.#directPathChecks.takeRound()) {
      const member = members.get(check.name)
      if (!member) {
        this.#directPathChecks.remove(check.name)
      } else if (check.pingsLeft > 0) {
        // Do not piggyback updates: each has a limited number of transmissions, and this path probably loses them.
        sender.sendToAddress(toSocketAddress(member), this.#buildPing(member.name, check.sequence))
      } else {
        runInBackground('gossip TCP ping', this.#finishDirectPathCheck(member, check))
      }
    }

    if (this.#directPathChecks.size > 0) {
      timers.arm('directPathChecks', nowMs + this.#config.probeTimeoutMs / 2, this.#runDirectPathChecks)
    }
  }

  /**
   * Finishes a direct path check in which no UDP ping was acked. A TCP ping decides whether the member is reachable
   * over TCP or only through the relay.
   */
  async #finishDirectPathCheck(member: Member, check: DirectPingRetry): Promise<void> {
    const { transport, membership, applyEffects } = this.#deps
    const { disableTcpPings, probeTimeoutMs } = this.#config
    const ping = this.#buildPing(member.name, check.sequence)
    const isAckedOverTcp = !disableTcpPings && (await transport.ping(toSocketAddress(member), ping, probeTimeoutMs))

    // `ack` is called only to end the check. A UDP ack may already have ended it during the TCP ping.
    const wasRunning = this.#directPathChecks.ack(check.sequence) !== undefined
    if (!wasRunning || isDeadOrLeft(member)) return

    const path: IndirectReachabilityPath = isAckedOverTcp ? { way: 'tcp' } : { way: 'relay', by: check.by }
    applyEffects(membership.setReachableVia(member, path))
  }

  #replyToRequester({ to, sequence }: IndirectPingRequest, type: 'ack' | 'nack'): void {
    const message = type === 'ack' ? ({ type, sequence, payload: new Uint8Array(0) } as const) : { type, sequence }
    this.#deps.sender.sendToAddress(to, message)
  }

  /** Sends a message, and piggybacks queued updates only if the destination is a member at its known address. */
  #send(name: string, to: SocketAddress, message: GossipMessage): void {
    const member = this.#findMemberAtAddress(name, to)
    if (member) this.#deps.sender.sendToMember(member, message)
    else this.#deps.sender.sendToAddress(to, message)
  }

  #findMemberAtAddress(name: string, { address, port }: SocketAddress): Member | undefined {
    const member = this.#deps.members.get(name)
    return member?.port === port && formatMemberAddress(member.address) === address ? member : undefined
  }

  readonly #probe = (nowMs: number): void => {
    if (this.#deps.isSuspended()) {
      this.abandon(nowMs)
      this.#deps.timers.arm('probe', nowMs + this.#config.probeIntervalMs, this.#probe)
      return
    }

    for (const action of this.#detector.advance(nowMs)) this.#execute(action, nowMs)
    this.#armProbe()
  }

  #execute(action: SwimProbeAction, nowMs: number): void {
    const { sender, membership } = this.#deps

    switch (action.type) {
      case 'ping':
        this.loss.recordPing(action.ping.sequence, action.to.name, nowMs)
        if (action.suspectMessage) sender.sendToMember(action.to, action.ping, action.suspectMessage)
        else sender.sendToMember(action.to, action.ping)
        break
      case 'indirectPing':
        for (const helper of action.helpers) {
          sender.sendToMember(helper, { ...action.request, nack: supportsNacks(helper) })
        }
        break
      case 'pingStream':
        runInBackground('gossip TCP ping', this.#pingStream(action))
        break
      case 'tcpAck':
        this.#recordAck(action.name, { way: 'tcp' })
        break
      case 'suspect':
        this.#deps.applyEffects(membership.suspectMember(action.name, action.incarnation, nowMs))
        break
    }
  }

  async #pingStream({ to, ping, withinMs }: Extract<SwimProbeAction, { type: 'pingStream' }>): Promise<void> {
    const isAcked = await this.#deps.transport.ping(toSocketAddress(to), ping, withinMs)
    if (!isAcked) return

    this.#detector.tcpAck(ping.sequence)
    this.loss.recordAck(ping.sequence, () => false)
  }

  #armProbe(): void {
    this.#deps.timers.arm('probe', this.#detector.nextMs, this.#probe)
  }

  #armRelays(): void {
    const atMs = this.#relays.nextMs()
    if (atMs === undefined || this.#deps.timers.isArmed('relays')) return

    this.#deps.timers.arm('relays', atMs, (nowMs) => {
      for (const relay of this.#relays.expire(nowMs)) this.#replyToRequester(relay, 'nack')
      this.#armRelays()
    })
  }
}

/** Returns the address at which the sender of a ping expects the ack, or undefined for older members that send none. */
function getReplyAddress(ping: PingMessage | IndirectPingMessage): SocketAddress | undefined {
  const { sourceAddress, sourcePort } = ping
  if (sourcePort === 0 || !isUnicastAddress(sourceAddress)) return undefined
  return { address: formatMemberAddress(sourceAddress), port: sourcePort }
}

type IndirectPingRequest = Readonly<{ to: SocketAddress; sequence: number; wantsNack: boolean }>
type PendingIndirectPing = IndirectPingRequest & {
  readonly nackAtMs: number
  readonly endMs: number
  /** Whether no nack is owed any more, because it has been sent or the requester wants none. */
  isNacked: boolean
}

/** Maximum number of indirect pings relayed concurrently. Further requests are ignored. */
const MAX_PENDING_INDIRECT_PINGS = 512
/**
 * Fraction of the probe timeout after which a nack is sent, so that it arrives within the timeout (Lifeguard, §IV-A).
 */
const NACK_TIMEOUT_FRACTION = 0.8

/**
 * Tracks the indirect pings that this member relays for others. The requester receives the ack under its own sequence
 * number, or a nack if no ack arrives in time.
 */
export class IndirectPingTable {
  readonly #timeoutMs: number
  /** Pending requests by local sequence number. All have the same timeout, so insertion order is expiry order. */
  readonly #waiting = new Map<number, PendingIndirectPing>()

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs
  }

  /**
   * Registers a request under the sequence number of the local ping. Returns false if too many requests are pending.
   */
  add(localSequence: number, relay: IndirectPingRequest, nowMs: number): boolean {
    if (this.#waiting.size >= MAX_PENDING_INDIRECT_PINGS) return false

    const nackAtMs = nowMs + this.#timeoutMs * NACK_TIMEOUT_FRACTION
    const endMs = nowMs + this.#timeoutMs
    this.#waiting.set(localSequence, { ...relay, nackAtMs, endMs, isNacked: !relay.wantsNack })
    return true
  }

  /** Removes and returns the request whose local ping was acked, or returns undefined if there is none. */
  ack(localSequence: number): IndirectPingRequest | undefined {
    const relay = this.#waiting.get(localSequence)
    this.#waiting.delete(localSequence)
    return relay
  }

  /** Returns the requests for which a nack is now due, and removes those that have timed out. */
  expire(nowMs: number): IndirectPingRequest[] {
    const nacks: IndirectPingRequest[] = []
    for (const [localSequence, waiting] of this.#waiting) {
      if (waiting.nackAtMs > nowMs) break // The requests are in order of expiry, so no later one is due.

      if (!waiting.isNacked) nacks.push(waiting)
      waiting.isNacked = true

      // A request outlives its nack until the full timeout, so that a late ack is still passed on.
      if (waiting.endMs <= nowMs) this.#waiting.delete(localSequence)
    }
    return nacks
  }

  /** Returns when `expire` must be called next, or undefined if no request is pending. */
  nextMs(): number | undefined {
    let next: number | undefined
    for (const { nackAtMs, endMs, isNacked } of this.#waiting.values()) {
      next = Math.min(next ?? Infinity, isNacked ? endMs : nackAtMs)
      if (!isNacked) break
    }
    return next
  }

  /** Drops all pending requests without sending nacks, because this process was paused and may have missed the acks. */
  clear(): void {
    this.#waiting.clear()
  }
}
