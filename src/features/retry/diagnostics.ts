// SPDX-License-Identifier: Apache-2.0
import * as v from 'valibot'
import type { DiagnosticsFeature } from '../../cluster-state/responses/feature.ts'
import { buildFact } from '../../diagnostics/explain-response.ts'
import { CRD_OUTDATED_CONDITION } from '../../lib/kube-object.ts'
import { type ConfigurationState, isConditionTrue, type StatusField } from '../../model/configuration-state.ts'
import { formatList } from '../../model/message-format.ts'
import { boundedList, boundedText, type EntriesOf, parseOrNull } from '../../model/schema.ts'
import { MAX_SKIPPED_INTERFACES } from './plan.ts'

const RedispatchReport = v.object({
  offReason: boundedText(),
  skippedInterfaces: boundedList(boundedText(), MAX_SKIPPED_INTERFACES),
} satisfies EntriesOf<StatusField<'redispatch'>>)

export const RETRY_DIAGNOSTICS: DiagnosticsFeature = {
  explainNode(state) {
    // An outdated CRD would have dropped the report.
    if (isConditionTrue(state, CRD_OUTDATED_CONDITION)) return []
    return [{ title: 'New flows', facts: [buildFact('note', describeRedispatch(state))] }]
  },
}

function describeRedispatch({ status }: ConfigurationState): string {
  const report = parseOrNull(RedispatchReport, status.redispatch)
  const offReason = report?.offReason ?? 'connection retry is off'
  if (offReason !== '') return `they are not redispatched away from the Pods of a dead node: ${offReason}`

  const skipped = report?.skippedInterfaces ?? []
  const exception = skipped.length === 0 ? '' : `, except those that arrive on ${formatList(skipped)}`
  return `they are redispatched away from the Pods of a dead node${exception}`
}
