// SPDX-License-Identifier: Apache-2.0
import type { L2Responder } from '../../l2/responder.ts'
import type { Clock } from '../../lib/clock.ts'
import type { FailbackController } from '../standing/failback.ts'
import type { RollCall } from './roll-call.ts'

/** Stale gossip can cost a healthy node its contacts for a moment. */
const MIN_OUTWEIGHED_MS = 1000

/**
 * Begins the failback hold-down when this node has left addresses to a heavier group. The memberlist alone cannot tell
 * which side of a partition has served the clients, so the other one could take the addresses back when it heals.
 */
export function holdDownWhenOutweighed(
  rollCall: Pick<RollCall, 'onChange'>,
  failback: Pick<FailbackController, 'returnAfterOutage'>,
  { responder, clock }: Readonly<{ responder: Pick<L2Responder, 'has'>; clock: Clock }>,
): void {
  let sinceMs = Infinity
  let hasBegun = false

  rollCall.onChange(({ view, strangers }) => {
    const heavier = strangers.filter(({ weight }) => weight > view.weight)
    const isOutweighed = heavier.some(({ listed }) => listed.keys().some((ip) => responder.has(ip)))
    sinceMs = isOutweighed ? Math.min(sinceMs, clock.monotonicMs()) : Infinity

    const hadBegun = hasBegun
    hasBegun = clock.monotonicMs() - sinceMs >= MIN_OUTWEIGHED_MS
    if (hasBegun && !hadBegun) failback.returnAfterOutage()
  })
}
