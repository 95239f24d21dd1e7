// SPDX-License-Identifier: Apache-2.0
/** Defines and parses what the controller's report says about the VIPs of the API server. */
import * as v from 'valibot'
import { Address, boundedList, boundedText, Flag, lenientObject, Name, orElse } from '../../model/schema.ts'
import { ControlPlaneStatusSchema, MAX_CONTROL_PLANE_NODES } from './status.ts'
import type { ControlPlaneObservation } from './summary.ts'

/** A cluster has one VIP, or two while its address changes. */
export const MAX_CONTROL_PLANE_VIPS = 8

const Observation = v.pipe(
  lenientObject({
    endpoint: boundedText(),
    node: orElse(Name, null),
    status: orElse(ControlPlaneStatusSchema, null),
    error: boundedText(),
  }),
  v.transform(
    ({ status, error, ...source }): ControlPlaneObservation =>
      status ? { ...source, status } : { ...source, error: error || 'the report has no valid status' },
  ),
)

export const ControlPlaneReportSchema = v.object({
  address: Address,
  isServing: Flag,
  /** One entry for each node that has a Pod for this VIP. */
  observations: boundedList(Observation, MAX_CONTROL_PLANE_NODES),
  /** True if no Pod is known, and the controller does not watch static Pods. */
  arePodsHidden: Flag,
})
export type ControlPlaneReport = Readonly<v.InferOutput<typeof ControlPlaneReportSchema>>
