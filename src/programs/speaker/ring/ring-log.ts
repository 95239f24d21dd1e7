// SPDX-License-Identifier: Apache-2.0
/** Logs which members come and go, however often members report about themselves or each other. */
import type { MemberView } from '../../../gossip/session.ts'
import type { Clock } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import { decodeMetadata } from './ring-metadata.ts'

const ACCUSED_AGAIN_MS = 60_000

export class RingLog {
  readonly #log: Log
  readonly #clock: Clock
  /** Members that the log shows as present, with the `start` of their process. */
  readonly #there = new Map<string, string | undefined>()
  #hasJoined = false
  #accusedMs = Number.NEGATIVE_INFINITY

  constructor(log: Log, clock: Clock) {
    this.#log = log
    this.#clock = clock
  }

  /** Takes news of another member from gossip. Metadata change with each link of a node, such as those of its Pods. */
  heard({ name, state, meta }: MemberView): void {
    const { version, start } = decodeMetadata(meta) ?? {}
    const wasThere = this.#there.has(name)
    const isSame = wasThere && this.#there.get(name) === start
    if (state === 'alive') this.#there.set(name, start)
    else if (state !== 'suspect') this.#there.delete(name)
    const isNews = state === 'alive' ? !isSame : state !== 'suspect' && wasThere
    const at = isNews && this.#hasJoined ? this.#log.info : this.#log.debug
    at?.(`the speaker of node ${name} is ${state === 'left' ? 'gone' : state}`, {
      event: 'member',
      node: name,
      ...(version && { version }),
    })
  }

  /** From now on each speaker that comes or goes is news. */
  joined(nodes: readonly string[]): void {
    this.#hasJoined = true
    this.#log.info('joined the ring of speakers', { event: 'joinedRing', nodes: nodes.toSorted() })
  }

  /** The speaker is silent here, and the others will hear it from us. */
  lost(node: string): void {
    this.#there.delete(node)
    const message = `the speaker of node ${node} has fallen silent; its addresses go to others`
    this.#log.warn(message, { event: 'speakerLost', node })
  }

  /** The way to a member has changed. One lost packet can cause the way by TCP, so only `doctor` tells of that way. */
  detour({ name: node, detour }: MemberView): void {
    if (!detour || detour.way === 'tcp') return
    const [event, way] = detour.way === 'relay' ? ['speakerRelayed', `through ${detour.by}`] : ['ringTorn', 'the watch']
    const message = `the speaker of node ${node} answers only ${way}; open the port of the member list (TCP and UDP) between the nodes`
    this.#log.warn(message, { event, node })
  }

  /** Logs this at most once a minute, since anybody who can write to the ring can accuse without end. */
  accused(from: string): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#accusedMs < ACCUSED_AGAIN_MS) return
    this.#accusedMs = nowMs
    this.#log.warn(`the speaker of node ${from} took this one for dead`, { event: 'accused', node: from })
  }
}
