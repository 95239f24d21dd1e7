// SPDX-License-Identifier: Apache-2.0
import type { L2Responder } from '../../l2/responder.ts'
import type { Clock } from '../../lib/clock.ts'
import type { SpeakerList } from '../membership/speaker-list.ts'
import type { FailbackController } from '../standing/failback.ts'
import type { RollCall } from './roll-call.ts'

/** While a partition heals, a node of the larger side can be outweighed for a moment. */
const MIN_OUTWEIGHED_MS = 1000
/** After a partition has healed, a node learns within this time that the other side has declared it dead. */
const MAX_DEATH_NOTICE_MS = 1000

type HoldDownOptions = Readonly<{
  responder: Pick<L2Responder, 'has' | 'answers'>
  speakerList: Pick<SpeakerList, 'onDeclaredDead'>
  clock: Clock
}>

/**
 * Begins the failback hold-down when this node has left addresses to a heavier group, or all of them to an equal one. The
 * memberlist alone cannot tell which side of a partition has served the clients, so the other one could take the addresses
 * back when it heals.
 */
export function holdDownWhenOutweighed(
  rollCall: Pick<RollCall, 'onChange'>,
  failback: Pick<FailbackController, 'returnAfterOutage'>,
  { responder, speakerList, clock }: HoldDownOptions,
): void {
  let listedSinceMs = Infinity
  let lighterSideMs = -Infinity
  let lowestWeights: ReadonlyMap<string, number> = new Map()
  let hasBegun = false

  // A partition causes only one hold-down. Two nodes of one side would otherwise pass their addresses to and fro.
  const begin = () => {
    if (hasBegun) return

    hasBegun = true
    failback.returnAfterOutage()
  }

  rollCall.onChange(({ view, strangers }) => {
    const nowMs = clock.monotonicMs()
    if (strangers.length === 0) hasBegun = false

    // A stranger with a mute link still counts this node as a contact, which overstates its weight.
    const rivals = strangers.filter(({ weight, countsThisNode }) => weight >= view.weight && !countsThisNode)
    const heavier = rivals.filter(({ weight }) => weight > view.weight)

    // Equals keep what they have, so only one that is left with nothing has been replaced.
    const { answers } = responder
    const hasYieldedAll = rivals.length > 0 && answers.listAddresses().every((ip) => answers.isYielded(ip))
    const isListed = (hasYieldedAll ? rivals : heavier).some(({ listed }) =>
      listed.keys().some((ip) => responder.has(ip)),
    )
    listedSinceMs = isListed ? Math.min(listedSinceMs, nowMs) : Infinity

    // A stranger that has gained weight may be merging with this node's side.
    lowestWeights = new Map(
      strangers.map(({ key, weight }) => [key, Math.min(weight, lowestWeights.get(key) ?? weight)]),
    )
    const isLighterSide = view.isApart && heavier.some(({ key }) => (lowestWeights.get(key) ?? 0) > view.weight)
    if (view.isApart) lighterSideMs = isLighterSide ? nowMs : -Infinity

    if (isListed && (isLighterSide || nowMs - listedSinceMs >= MIN_OUTWEIGHED_MS)) begin()
  })

  // A short partition can end before the heavier side has listed what it has taken.
  speakerList.onDeclaredDead(() => {
    if (clock.monotonicMs() - lighterSideMs < MAX_DEATH_NOTICE_MS) begin()
  })
}
