// SPDX-License-Identifier: Apache-2.0
import type { Problem } from '../../lib/problem.ts'
import { nextConfigurationState } from '../daemon/configuration-state.ts'
import { summaryOf } from '../daemon/problem-log.ts'
import type { PacedStatusesOptions } from './paced-statuses.ts'

/**
 * Writes the complete list of configuration problems to the status of the ConfigurationState `controller`
 * (metallb-crds: ConfigurationState). Skips the write if the status is unchanged.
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
