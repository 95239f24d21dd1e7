// SPDX-License-Identifier: Apache-2.0
/** Parses the statuses of the control-plane speakers in the controller's report. */
import * as v from 'valibot'
import type { VipReport } from '../../model/node/vip-report.ts'
import { boundedText, lenientObject, listOf, Name, orElse } from '../../model/schema.ts'
import { ControlPlaneStatusSchema } from './status.ts'
import type { ControlPlaneObservation } from './summary.ts'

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

export type ControlPlaneReport = Omit<VipReport, 'observations'> &
  Readonly<{ observations: readonly ControlPlaneObservation[] }>

/** Parses and bounds the observations of a VIP, which the controller's report carries unchecked. */
export function parseControlPlaneReport(vip: VipReport): ControlPlaneReport {
  return { ...vip, observations: v.parse(listOf(Observation), vip.observations) }
}
