// SPDX-License-Identifier: Apache-2.0
/**
 * Periodically joins the speakers that are not in the memberlist. It contacts every discovered address in small
 * batches, once a minute as MetalLB does. If some do not respond, it retries sooner with exponential backoff, since
 * they may still be starting.
 */
import type { Memberlist, MemberlistCounters, MemberView } from '../../gossip/memberlist.ts'
import { runInBackground } from '../../lib/background-task.ts'
import { awaitWithTimeout, type Clock, type Timer } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { SocketAddress } from '../../net/socket-interfaces.ts'
import type { DiscoveredSpeaker, SpeakerDiscovery } from './discovery.ts'

const BACKOFF_MS = [500, 1000, 2000, 4000, 8000, 15_000, 30_000]
const JOIN_INTERVAL_MS = 60_000
/**
 * Number of speakers that are contacted at a time. Contacting all at once would cause a million push/pull exchanges in
 * a cluster of a thousand.
 */
const JOIN_BATCH_SIZE = 8
/**
 * Time to wait for a batch, which is enough for a live speaker to respond. The next batch then starts while late
 * responses may still arrive.
 */
const BATCH_WAIT_MS = 250
/** Maximum number of join rounds that undecryptable messages may trigger within `JOIN_INTERVAL_MS`. */
const MAX_TRIGGERED_ROUNDS = 3
const MIN_TRIGGERED_ROUND_GAP_MS = 1000

export type MemberlistJoinLoopOptions = Readonly<{
  node: string
  gossip: Pick<Memberlist, 'join' | 'members' | 'counters'>
  discovery: SpeakerDiscovery
  clock: Clock
  log: Log
  /** Called with the speaker addresses each time discovery returns them. */
  onDiscovered(peers: readonly SocketAddress[]): void
}>

/** Joins the discovered speakers that are missing from the memberlist, and retries with backoff. */
export class MemberlistJoinLoop {
  readonly #options: MemberlistJoinLoopOptions
  /** The speaker addresses that discovery last returned. */
  #discovered: readonly DiscoveredSpeaker[] = []
  /** Number of consecutive rounds that did not reach all speakers. */
  #failures = 0
  /** Number of unreadable gossip messages at the last check. */
  #unreadableCount = 0
  #hasKeyMismatch = false
  /** Times at which unreadable messages triggered join rounds, most recent first. */
  #triggeredMs: readonly number[] = []
  #timer: Timer | undefined
  #stopped = false

  constructor(options: MemberlistJoinLoopOptions) {
    this.#options = options
  }

  /** Runs one join round and schedules the next. Resolves when all discovered speakers have been contacted. */
  async run(): Promise<void> {
    this.#timer?.cancel()
    const { discovery, clock, log, gossip, onDiscovered } = this.#options

    const peers = await discovery.listPeers()
    if (this.#stopped) return
    this.#discovered = peers
    onDiscovered(peers)

    // Each reply names further members, so the next batch is selected only after the previous one has had time to
    // respond.
    const contacted = new Set<SocketAddress>()
    const joins: Promise<number>[] = []
    let batch = this.#selectBatch(peers, contacted)
    while (batch.length > 0) {
      for (const peer of batch) contacted.add(peer)
      const join = gossip.join(batch)
      joins.push(join)
      await awaitWithTimeout(clock, BATCH_WAIT_MS, join)
      if (this.#stopped) return

      batch = this.#selectBatch(peers, contacted)
    }

    const joinedCounts = await Promise.all(joins)
    if (this.#stopped) return

    const joinedCount = joinedCounts.reduce((sum, count) => sum + count, 0)
    const isComplete = joinedCount === contacted.size
    if (isComplete) {
      this.#failures = 0
      this.#hasKeyMismatch = false
      // A key change causes some unreadable messages. They do not explain why a speaker is missing later.
      this.#unreadableCount = countUnreadable(gossip.counters())
    } else {
      log.debug?.(`${joinedCount} of ${contacted.size} speakers answered`)
      this.#failures++
      this.#warnIfKeyMismatch()
    }

    // Once the backoff steps are used up, the normal interval applies again.
    const backoffMs = BACKOFF_MS[this.#failures - 1] ?? JOIN_INTERVAL_MS
    const delayMs = isComplete ? JOIN_INTERVAL_MS : backoffMs
    this.#timer?.cancel() // A concurrent round may have finished in the meantime.
    this.#timer = clock.after(delayMs, () => runInBackground('joining peer speakers', this.run()))
  }

  /**
   * Returns the addresses of the discovered speakers that are not members. A speaker counts as a member if either its
   * address or its node name is known, since the node may have moved to a newer address.
   */
  listMissing(): readonly string[] {
    const members = this.#options.gossip.members().filter(({ name }) => name !== this.#options.node)
    // A speaker that has left does not count as missing. It may still reply to ARP/NDP until its peers have taken over.
    const known = members.filter((member) => isLiveMember(member) || member.state === 'left')

    const knownAddresses = new Set(known.map(({ address }) => address))
    const knownNames = new Set(known.map(({ name }) => name))
    return this.#discovered.flatMap(({ address, node = '' }) =>
      knownAddresses.has(address) || knownNames.has(node) ? [] : address,
    )
  }

  /**
   * Returns whether the rate limit allows an unreadable gossip message to trigger a join round now, and if so records
   * the round. Such a message may come from a speaker with a different encryption key. That speaker gets no response,
   * so only this node's join attempts tell it that this memberlist exists.
   */
  allowTriggeredRound(): boolean {
    const nowMs = this.#options.clock.monotonicMs()
    const recent = this.#triggeredMs.filter((atMs) => nowMs - atMs < JOIN_INTERVAL_MS)
    const sinceLastMs = nowMs - (recent[0] ?? -Infinity)
    if (recent.length >= MAX_TRIGGERED_ROUNDS || sinceLastMs < MIN_TRIGGERED_ROUND_GAP_MS) return false

    this.#triggeredMs = [nowMs, ...recent]
    return true
  }

  /**
   * Whether speakers are missing while unreadable gossip messages arrive, which suggests that the encryption keys
   * differ.
   */
  get hasKeyMismatch(): boolean {
    return this.#hasKeyMismatch
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }

  /**
   * Returns the next batch of speakers that are not in the memberlist. A few are enough, because each returns all the
   * members that it knows.
   */
  #selectBatch(peers: readonly SocketAddress[], contacted: ReadonlySet<SocketAddress>): SocketAddress[] {
    const members = this.#options.gossip.members()
    const joined = new Set(members.filter(isLiveMember).map(({ address, port }) => `${address} ${port}`))
    const missing = peers.filter((peer) => !contacted.has(peer) && !joined.has(`${peer.address} ${peer.port}`))

    // To spread the load, each node starts at the first peer with a higher address than its own, and wraps around.
    // The addresses are compared as strings, and the peers stay in the order in which discovery returned them.
    const localAddress = members.find(({ name }) => name === this.#options.node)?.address ?? ''
    const nextIndex = missing.findIndex(({ address }) => address > localAddress)
    const start = nextIndex === -1 ? 0 : nextIndex
    const rotated = [...missing.slice(start), ...missing.slice(0, start)]
    return rotated.slice(0, JOIN_BATCH_SIZE)
  }

  /**
   * Checks for a key mismatch after a round in which some speakers did not respond. If unreadable messages have arrived
   * since the last check, it sets `hasKeyMismatch` and warns, unless that flag is already set. The likely cause is a
   * Secret that was changed on only some nodes.
   */
  #warnIfKeyMismatch(): void {
    const counters = this.#options.gossip.counters()
    const before = this.#unreadableCount
    this.#unreadableCount = countUnreadable(counters)
    if (this.#hasKeyMismatch || this.#unreadableCount === before) return

    this.#hasKeyMismatch = true
    const { notDecrypted, notEncrypted, wrongLabel } = counters.drops
    const fields = { event: 'memberlistKeyMismatch', details: { notDecrypted, notEncrypted, wrongLabel } }
    this.#options.log.warn(
      'some speakers do not respond and gossip messages cannot be decrypted; speakers with different memberlist keys announce the same addresses',
      fields,
    )
  }
}

function countUnreadable({ drops }: MemberlistCounters): number {
  return drops.notDecrypted + drops.notEncrypted + drops.wrongLabel
}

/** Returns whether a memberlist member is alive or only suspected. */
export function isLiveMember({ state }: Pick<MemberView, 'state'>): boolean {
  return state === 'alive' || state === 'suspect'
}
