// SPDX-License-Identifier: Apache-2.0

import { formatConfigErrorSummary } from '../../daemon/config-problem-logger.ts'
import { buildConfigurationStateStatus } from '../../daemon/configuration-state-status.ts'
import type { Problem } from '../../lib/config-problem.ts'
import type { PoolAndPeerStatusWriterOptions } from './pool-and-peer-status-writer.ts'

/**
 * Writes the complete list of configuration problems to the status of the ConfigurationState `controller`
 * (metallb-crds: ConfigurationState). Skips the write if the status is unchanged.
 */
export function writeConfigurationState(
  problems: readonly Problem[],
  { statuses, writer, clock, namespace }: Omit<PoolAndPeerStatusWriterOptions, 'listDesired'>,
): void {
  const object = { kind: 'ConfigurationState', namespace, name: 'controller' }
  const current = statuses.get(object.kind, object.name) ?? null
  const summary = formatConfigErrorSummary(problems)
  const status = buildConfigurationStateStatus({
    type: 'poolReconcilerValid',
    summary,
    currentStatus: current,
    wallMs: clock.wallMs(),
  })
  if (!status) return
  statuses.set(object.kind, object.name, status)
  writer.enqueueStatus({ object, status, annotations: {} })
}
