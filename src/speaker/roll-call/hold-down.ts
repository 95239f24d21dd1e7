// SPDX-License-Identifier: Apache-2.0
import type { L2Responder } from '../../l2/responder.ts'
import type { Clock } from '../../lib/clock.ts'
import type { SpeakerList } from '../membership/speaker-list.ts'
import type { FailbackController } from '../standing/failback.ts'
import type { RollCall } from './roll-call.ts'

/** While a partition heals, stale gossip can cost a healthy node its contacts for a moment. */
const MIN_OUTWEIGHED_MS = 1000
/** After a partition has healed, a node learns within this time that the other side has declared it dead. */
const MAX_DEATH_NOTICE_MS = 1000

type HoldDownOptions = Readonly<{
  responder: Pick<L2Responder, 'has'>
  speakerList: Pick<SpeakerList, 'onDeclaredDead'>
  clock: Clock
}>

/**
 * Begins the failback hold-down when this node has left addresses to a heavier group. The memberlist alone cannot tell
 * which side of a partition has served the clients, so the other one could take the addresses back when it heals.
 */
export function holdDownWhenOutweighed(
  rollCall: Pick<RollCall, 'onChange'>,
  failback: Pick<FailbackController, 'returnAfterOutage'>,
  { responder, speakerList, clock }: HoldDownOptions,
): void {
  let sinceMs = Infinity
  let hasBegun = false
  let lighterSideMs = -Infinity

  rollCall.onChange(({ view, strangers }) => {
    const nowMs = clock.monotonicMs()

    // A stranger that still counts this node, as one with a mute link does, is heavier only by that mistake.
    const heavier = strangers.filter(({ weight, countsThisNode }) => weight > view.weight && !countsThisNode)
    if (view.isApart) lighterSideMs = heavier.length > 0 ? nowMs : -Infinity

    const isOutweighed = heavier.some(({ listed }) => listed.keys().some((ip) => responder.has(ip)))
    sinceMs = isOutweighed ? Math.min(sinceMs, nowMs) : Infinity

    const hadBegun = hasBegun
    hasBegun = isOutweighed && (hadBegun || view.isApart || nowMs - sinceMs >= MIN_OUTWEIGHED_MS)
    if (hasBegun && !hadBegun) failback.returnAfterOutage()
  })

  // A short partition can end before the heavier side has listed what it has taken.
  speakerList.onDeclaredDead(() => {
    if (clock.monotonicMs() - lighterSideMs < MAX_DEATH_NOTICE_MS) failback.returnAfterOutage()
  })
}
