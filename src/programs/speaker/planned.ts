// SPDX-License-Identifier: Apache-2.0
/** What the speaker tells its other parts about its decisions. */
import type { Problem } from '../../lib/problem.ts'
import type { BgpPlan } from '../../plan/bgp.ts'
import type { Gate } from '../../plan/gate.ts'
import type { L2Plan } from '../../plan/l2.ts'
import type { DrainResult } from './drain-report.ts'

/** The plans of this node for one Service. Both are null if the Service is gone or is not ours. */
export type Planned = Readonly<{
  key: string
  uid: string
  l2: L2Plan | null
  bgp: BgpPlan | null
  gate: Gate | null
}>

/** Gets each decision, with its reason, after the responder and the BGP sessions did. */
export interface SpeakerObserver {
  /** Called each time that a Service was planned, even if its plan is unchanged. */
  planned(planned: Planned): void
  /** Called when speakers have come, gone or changed. Only the Services that this touches are planned again. */
  ringChanged(): void
  /** Called when the configuration is different, with its problems but those of BGP on other nodes. */
  problems(problems: readonly Problem[]): void
  /** This node is drained, and has handed over what others can announce. Null: it is not drained any more. */
  drained(result: DrainResult | null): void
}
