// SPDX-License-Identifier: Apache-2.0
/** Writes and reads what a speaker's ConfigurationState says about the maintenance of its drained node. */

import * as v from 'valibot'
import { type ConfigurationState, getCondition, type StatusField } from '../model/configuration-state.ts'
import { Count, type EntriesOf, parseWithFallbacks } from '../model/schema.ts'
import { hasFinding } from './speaker-findings.ts'

/**
 * Type of a condition that says whether a drained node is still cordoned. The condition exists from the first cordon
 * until the drain ends. The speaker writes it because the Node object does not record that it was uncordoned.
 */
export const CORDONED_DURING_DRAIN_CONDITION = 'metallb.io/cordonedDuringDrain'

/** The condition that replaces `metallb.io/nodeDrained` when a drain ends. Its `lastTransitionTime` says when. */
export const UNDRAINED_CONDITION = {
  type: 'metallb.io/undrained',
  status: 'True',
  reason: 'Undrained',
  message: 'the last drain of the node has ended',
} as const

/** Builds the condition `metallb.io/cordonedDuringDrain` without its `lastTransitionTime`. */
export function buildCordonedDuringDrainCondition(isCordoned: boolean) {
  return {
    type: CORDONED_DURING_DRAIN_CONDITION,
    status: isCordoned ? 'True' : 'False',
    reason: isCordoned ? 'Cordoned' : 'Uncordoned',
    message: isCordoned
      ? 'the node is drained and cordoned'
      : 'the node was uncordoned, but its load balancer drain has not been ended with "kubectl metallb undrain"',
  } as const
}

/**
 * Returns when the drained node was uncordoned (RFC 3339), or null if it is cordoned or never was during this drain.
 */
export function readUncordonTime(state: ConfigurationState): string | null {
  const condition = getCondition(state, CORDONED_DURING_DRAIN_CONDITION)
  return condition.status === 'False' ? condition.lastTransitionTime : null
}

/**
 * Returns when the speaker of a node that is not drained ended its last drain, in milliseconds since the epoch. Returns
 * `nowMs` if the speaker has not reported the end yet, and NaN if there was no drain.
 */
export function readUndrainTimeMs(state: ConfigurationState, nowMs: number): number {
  if (hasFinding(state, 'nodeDrained')) return nowMs
  return Date.parse(getCondition(state, UNDRAINED_CONDITION.type).lastTransitionTime)
}

const Drain = v.object({ remaining: Count } satisfies EntriesOf<StatusField<'drain'>>)

/** Returns whether the speaker has reported that it still announces Services although its node is drained. */
export function isAnnouncingDespiteDrain(state: ConfigurationState): boolean {
  return parseWithFallbacks(Drain, state.status.drain).remaining > 0
}
