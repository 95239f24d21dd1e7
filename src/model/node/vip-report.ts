// SPDX-License-Identifier: Apache-2.0
/** Defines what the controller's report says about a VIP of the API server. */
import * as v from 'valibot'
import { Address, boundedList, Flag, RawObject } from '../schema.ts'
import { MAX_CONTROL_PLANE_NODES } from './control-plane.ts'

export const VipReportSchema = v.object({
  address: Address,
  isServing: Flag,
  /** One entry for each node that has a Pod for this VIP. The entries are unchecked until their reader parses them. */
  observations: boundedList<unknown>(RawObject, MAX_CONTROL_PLANE_NODES),
  /** True if no Pod is known, and the controller does not watch static Pods. */
  arePodsHidden: Flag,
})
export type VipReport = Readonly<v.InferOutput<typeof VipReportSchema>>
