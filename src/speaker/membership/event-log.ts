// SPDX-License-Identifier: Apache-2.0
/** Logs members joining and leaving the memberlist, and filters out repeated gossip updates about them. */
import type { MemberView } from '../../gossip/memberlist.ts'
import type { Clock } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import { decodeSpeakerMetadata } from '../../plan/members/node-meta.ts'
import type { SpeakerLossReason } from './bfd-failure-detector.ts'

const REFUTATION_LOG_INTERVAL_MS = 60_000

/** Writes deduplicated and rate-limited log lines for memberlist events. */
export class MembershipEventLog {
  readonly #log: Log
  readonly #clock: Clock
  /** Instance IDs of the members that were last logged as present, by name. */
  readonly #present = new Map<string, string | undefined>()
  #hasJoined = false
  #lastRefutationMs = Number.NEGATIVE_INFINITY

  constructor(log: Log, clock: Clock) {
    this.#log = log
    this.#clock = clock
  }

  /**
   * Logs a gossip update about another member. It uses the info level only if the member joined, restarted or left,
   * because metadata changes with every link of a node, including those of its Pods.
   */
  logMemberUpdate({ name, state, meta }: MemberView): void {
    const { version, instanceId } = decodeSpeakerMetadata(meta) ?? {}

    // A suspected member may yet refute the suspicion, so it still counts as present.
    const wasPresent = this.#present.has(name)
    const hasJoinedOrRestarted = state === 'alive' && (!wasPresent || this.#present.get(name) !== instanceId)
    const isGone = state === 'dead' || state === 'left'

    if (state === 'alive') this.#present.set(name, instanceId)
    if (isGone) this.#present.delete(name)

    // The members that this node finds while it joins are logged together, by `logJoined`.
    const isChange = hasJoinedOrRestarted || (isGone && wasPresent)
    const write = isChange && this.#hasJoined ? this.#log.info : this.#log.debug
    write?.(`the speaker of node ${name} is ${state === 'left' ? 'gone' : state}`, {
      event: 'member',
      node: name,
      ...(version && { version }),
    })
  }

  /** Logs the completed join. From now on, speakers that join or leave are logged at the info level. */
  logJoined(nodes: readonly string[]): void {
    this.#hasJoined = true
    this.#log.info('joined the memberlist', { event: 'joinedMemberlist', nodes: nodes.toSorted() })
  }

  /** Logs that the local failure detector has declared a speaker dead. This node gossips that to the other members. */
  logLost(node: string, reason: SpeakerLossReason): void {
    this.#present.delete(node)
    const message = `the speaker of node ${node} is unresponsive; its addresses fail over to other nodes`
    this.#log.warn(message, { event: 'speakerLost', node, details: { reason } })
  }

  /**
   * Logs a warning when a member is reachable only indirectly. Reachability over TCP only is left to `doctor`, because
   * a single lost packet can cause it.
   */
  logIndirectReachability({ name: node, reachableVia }: MemberView): void {
    if (!reachableVia || reachableVia.way === 'tcp') return

    const isRelayed = reachableVia.way === 'relay'
    const event = isRelayed ? 'speakerIndirectOnly' : 'gossipPortBlocked'
    const path = isRelayed ? `through ${reachableVia.by}` : 'over BFD'
    const message = `the speaker of node ${node} is reachable only ${path}; open the memberlist port (TCP and UDP) between the nodes`
    this.#log.warn(message, { event, node })
  }

  /**
   * Logs that a member declared this node dead. It logs at most once a minute, because any sender that can write to the
   * memberlist can repeat the message indefinitely.
   */
  logRefutation(from: string): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#lastRefutationMs < REFUTATION_LOG_INTERVAL_MS) return

    this.#lastRefutationMs = nowMs
    this.#log.warn(`the speaker of node ${from} declared this speaker dead`, { event: 'deathRefuted', node: from })
  }
}
