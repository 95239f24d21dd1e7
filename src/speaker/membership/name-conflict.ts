// SPDX-License-Identifier: Apache-2.0
/**
 * Detects node name conflicts. A cloned machine keeps the name of the original, and two speakers with the same name
 * would both announce that node's addresses. Members report the address at which they know this node's name. A
 * different address may belong to a previous instance of this node whose death they have not noticed, so it is a
 * conflict only if the speaker there responds to a probe.
 */
import type { DuplicateNameNode, Memberlist } from '../../gossip/memberlist.ts'
import { runInBackground } from '../../lib/background-task.ts'
import type { Clock } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { SocketAddress } from '../../net/socket-interfaces.ts'
import { decodeSpeakerMetadata } from '../../plan/members/node-meta.ts'

/** A speaker that claims this node's name in the memberlist. */
export type NodeNameHolder = Readonly<{ address: string; incarnation: number; announces: boolean }>

export type NameConflictDetectorOptions = Readonly<{
  node: string
  /** Returns this speaker as its peers currently see it. */
  getSelf(): NodeNameHolder
  getGossip(): Pick<Memberlist, 'probeNameConflict' | 'join' | 'reclaimName' | 'resync'>
  /** Called when another machine wins the name. */
  onConflict(): void
  clock: Clock
  log: Log
}>

const PROBE_TIMEOUT_MS = 1000
const RECHECK_DELAY_MS = 1000
const STALE_RECHECK_DELAY_MS = 10_000
const RATE_LIMIT_INTERVAL_MS = 60_000

/**
 * Verifies reports that another machine uses this node's name in the memberlist, and decides which of the two machines
 * keeps the name.
 */
export class NameConflictDetector {
  readonly #options: NameConflictDetectorOptions
  #check: Promise<boolean> | null = null
  #lastLoggedMs = Number.NEGATIVE_INFINITY
  #lastReplacedMs = Number.NEGATIVE_INFINITY

  constructor(options: NameConflictDetectorOptions) {
    this.#options = options
  }

  /**
   * Starts verifying a report that this node's name is in use at another address, unless a check is already in
   * progress.
   */
  handleReport(other: DuplicateNameNode): void {
    if (this.#check) return

    this.#check = this.#verify(other)
    runInBackground('checking for a node name conflict', this.#check)
  }

  /** Resolves to whether another machine holds this node's name, based on the reports so far. */
  async hasConflict(): Promise<boolean> {
    return (await this.#check) ?? false
  }

  /** Discards the result of the last check. */
  reset(): void {
    this.#check = null
  }

  /**
   * Probes the other holder of this node's name, and resolves to whether this node must give the name up.
   *
   * - If the other speaker responds and wins, the conflict is reported.
   * - If it responds and loses, this node later contacts it, so that it notices the conflict too.
   * - If it does not respond, it is taken for a previous instance of this node, and its entry is replaced.
   */
  async #verify(other: DuplicateNameNode): Promise<boolean> {
    const { getSelf, getGossip, onConflict, clock } = this.#options
    const isAlive = await getGossip().probeNameConflict(other, PROBE_TIMEOUT_MS)
    // A speaker without metadata, such as MetalLB's, always announces.
    const announces = decodeSpeakerMetadata(other.meta)?.announces ?? true
    if (isAlive && isNameConflictWinner({ ...other, announces }, getSelf())) {
      this.#logConflict(other)
      onConflict()
      return true
    }

    let recheckDelayMs = RECHECK_DELAY_MS
    if (!isAlive) {
      const hasReplaced = this.#replace(other)
      if (!hasReplaced) recheckDelayMs = STALE_RECHECK_DELAY_MS
    }

    // Further reports are ignored until `#check` is cleared.
    const nodesToContact = isAlive ? [other] : []
    clock.after(recheckDelayMs, () => {
      this.#check = null
      runInBackground('republishing the address of this node', this.#republish(nodesToContact))
    })
    return false
  }

  /**
   * Joins the conflicting nodes, which might not know this node, and resyncs. Members that still confuse the two nodes
   * report the conflict again.
   */
  async #republish(conflictingNodes: readonly SocketAddress[]): Promise<void> {
    const { getGossip } = this.#options
    await getGossip().join(conflictingNodes)
    await getGossip().resync()
  }

  /**
   * Replaces the other node's memberlist entry with this node's, and returns whether it did. It is rate-limited,
   * because the report may be stale and two partitioned nodes must not keep replacing each other.
   */
  #replace(other: DuplicateNameNode): boolean {
    const nowMs = this.#options.clock.monotonicMs()
    if (nowMs - this.#lastReplacedMs < RATE_LIMIT_INTERVAL_MS) return false

    this.#lastReplacedMs = nowMs
    this.#options.getGossip().reclaimName(other)
    return true
  }

  #logConflict({ address }: SocketAddress): void {
    const { node, getSelf, clock, log } = this.#options
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#lastLoggedMs < RATE_LIMIT_INTERVAL_MS) return

    this.#lastLoggedMs = nowMs
    const message =
      `node name "${node}" is already in use by the machine at ${address}: the speaker at ` +
      `${getSelf().address} stays out of the memberlist and announces no address; if one machine is a clone of the other, give it a unique node name`
    log.error(message, { event: 'nameInUse', node })
  }
}

/**
 * Returns whether `candidate` keeps a node name that `other` also claims. A speaker that announces wins, then the one
 * that started earlier. The lower address breaks ties, so that both sides reach the same result.
 */
export function isNameConflictWinner(candidate: NodeNameHolder, other: NodeNameHolder): boolean {
  if (candidate.announces !== other.announces) return candidate.announces
  if (candidate.incarnation !== other.incarnation) return candidate.incarnation < other.incarnation
  return candidate.address < other.address
}
