// SPDX-License-Identifier: Apache-2.0
import type { Problem } from '../../lib/problem.ts'
import { nextConfigurationState } from '../daemon/configuration-state.ts'
import { summaryOf } from '../daemon/problem-log.ts'
import type { PacedStatusesOptions } from './paced-statuses.ts'

/**
 * Makes the ConfigurationState `controller` say these problems, of which there are no others (metallb-crds:
 * ConfigurationState). An unchanged status is not written again.
 */
export function reportConfiguration(
  problems: readonly Problem[],
  { statuses, writer, clock, namespace }: Omit<PacedStatusesOptions, 'wanted'>,
): void {
  const object = { kind: 'ConfigurationState', namespace, name: 'controller' }
  const said = statuses.get(object.kind, object.name) ?? null
  const summary = summaryOf(problems)
  const status = nextConfigurationState({ type: 'poolReconcilerValid', summary, said, wallMs: clock.wallMs() })
  if (!status) return
  statuses.set(object.kind, object.name, status)
  writer.status({ object, status, annotations: {} })
}
