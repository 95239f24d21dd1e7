// SPDX-License-Identifier: Apache-2.0
/**
 * Detects node name conflicts. A cloned machine keeps the name of the original, and two speakers with the same name
 * would both announce that node's addresses. Members report the address at which they know this node's name. A
 * different address may belong to a previous instance of this node whose death they have not noticed, so it is a
 * conflict only if the speaker there responds to a probe.
 */
import type { Gossip, Namesake } from '../../../gossip/session.ts'
import type { Clock } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import type { SocketAddress } from '../../../lib/sockets.ts'
import { supervise } from '../../../lib/supervise.ts'
import { decodeMetadata } from './ring-metadata.ts'

/** A speaker that claims this node's name in the memberlist. */
export type Bearer = Readonly<{ address: string; incarnation: number; announces: boolean }>

export type NodeNameOptions = Readonly<{
  node: string
  /** Returns this speaker as its peers currently see it. */
  own(): Bearer
  gossip(): Pick<Gossip, 'hasNamesakeAt' | 'join' | 'replace' | 'resync'>
  /** Called when another machine wins the name. */
  onTaken(): void
  clock: Clock
  log: Log
}>

const ANSWER_MS = 1000
const AGAIN_MS = 1000
const LATER_MS = 10_000
const SELDOM_MS = 60_000

/** Verifies reports that another machine uses this node's name, and decides which of the two keeps it. */
export class NodeName {
  readonly #options: NodeNameOptions
  #check: Promise<boolean> | null = null
  #saidMs = Number.NEGATIVE_INFINITY
  #replacedMs = Number.NEGATIVE_INFINITY

  constructor(options: NodeNameOptions) {
    this.#options = options
  }

  /**
   * Starts verifying a report that this node's name is in use at another address, unless a check is already in
   * progress.
   */
  told(other: Namesake): void {
    if (this.#check) return
    this.#check = this.#look(other)
    supervise('looking for a machine of the same name', this.#check)
  }

  /** Resolves to whether another machine holds this node's name, based on the reports so far. */
  async isTaken(): Promise<boolean> {
    return (await this.#check) ?? false
  }

  /** Discards the result of the last check. */
  forget(): void {
    this.#check = null
  }

  async #look(other: Namesake): Promise<boolean> {
    const { own, gossip, onTaken, clock } = this.#options
    const isThere = await gossip().hasNamesakeAt(other, ANSWER_MS)
    const announces = decodeMetadata(other.meta)?.announces !== false
    if (isThere && hasName({ ...other, announces }, own())) {
      this.#say(other)
      onTaken()
      return true
    }
    const isOldNews = !isThere && !this.#replace(other)
    clock.after(isOldNews ? LATER_MS : AGAIN_MS, () => {
      this.#check = null
      supervise('telling where this node is', this.#tell(isThere ? [other] : []))
    })
    return false
  }

  /**
   * Joins the conflicting nodes, which may not know this one, and resyncs. Members that still confuse the two report
   * the conflict again.
   */
  async #tell(namesakes: readonly SocketAddress[]): Promise<void> {
    const { gossip } = this.#options
    await gossip().join(namesakes)
    await gossip().resync()
  }

  /**
   * Replaces the other node's memberlist entry with this node's, and returns whether it did. It is rate-limited,
   * because the report may be stale and two partitioned nodes must not keep replacing each other.
   */
  #replace(other: Namesake): boolean {
    const nowMs = this.#options.clock.monotonicMs()
    if (nowMs - this.#replacedMs < SELDOM_MS) return false
    this.#replacedMs = nowMs
    this.#options.gossip().replace(other)
    return true
  }

  #say({ address }: SocketAddress): void {
    const { node, own, clock, log } = this.#options
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#saidMs < SELDOM_MS) return
    this.#saidMs = nowMs
    const message =
      `the machine at ${address} has the name of this node, "${node}", and was there before: the speaker at ` +
      `${own().address} stays out of the ring and answers for no address. Is one a copy of the other? Give it a name of its own`
    log.error(message, { event: 'nameInUse', node })
  }
}

/**
 * Returns whether `candidate` keeps a node name that `other` also claims. A speaker that announces wins, then the one
 * that started earlier. The lower address breaks ties, so that both sides reach the same result.
 */
export function hasName(one: Bearer, other: Bearer): boolean {
  if (one.announces !== other.announces) return one.announces
  if (one.incarnation !== other.incarnation) return one.incarnation < other.incarnation
  return one.address < other.address
}
