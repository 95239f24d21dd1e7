// SPDX-License-Identifier: Apache-2.0
/** The sets of chart values that the benchmark compares. */

export type Variant = (typeof VARIANTS)[number]['name']

const NO_AGENT = ['speaker.connectionForwarding=false']
const OPT_IN = ['controller.markDeadNodePods=true', 'speaker.handover=true']

/** In this order, no rules of the agent can remain for a variant without it. */
export const VARIANTS = [
  { name: 'no-agent', values: NO_AGENT },
  { name: 'no-agent-opt-in', values: [...NO_AGENT, ...OPT_IN] },
  { name: 'defaults', values: [] },
  { name: 'opt-in', values: OPT_IN },
] as const

/** Reports whether the speaker Pods of a variant have the nftables agent. */
export function hasAgent(variant: Variant): boolean {
  return variant === 'defaults' || variant === 'opt-in'
}

/** Reports whether a variant marks the Pods of a dead node, and lets each speaker hand over to its successor. */
export function hasOptInValues(variant: Variant): boolean {
  return variant === 'opt-in' || variant === 'no-agent-opt-in'
}
