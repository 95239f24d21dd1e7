// SPDX-License-Identifier: Apache-2.0

import { formatConfigErrorSummary } from '../../daemon/config-problem-logger.ts'
import { buildConfigurationStateStatus } from '../../daemon/configuration-state-status.ts'
import type { AccessProblem } from '../../findings/access-problems.ts'
import type { Clock } from '../../lib/clock.ts'
import type { Problem } from '../../lib/config-problem.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { StatusAndEventSink } from '../../lib/kube-object.ts'
import type { UnstructuredObject } from '../../lib/unstructured.ts'
import type { PoolAndPeerStatusWriterOptions } from './pool-and-peer-status-writer.ts'

const CONDITION_TYPE = 'poolReconcilerValid'

/**
 * Writes the complete lists of configuration and access problems to the status of the ConfigurationState `controller`
 * (metallb-crds: ConfigurationState). Skips the write if the status is unchanged.
 */
export function writeConfigurationState(
  problems: readonly Problem[],
  accessProblems: readonly AccessProblem[],
  { statuses, writer, clock, namespace }: Omit<PoolAndPeerStatusWriterOptions, 'listDesired'>,
): void {
  const object = { kind: 'ConfigurationState', namespace, name: 'controller' }
  const current = statuses.get(object.kind, object.name) ?? null
  const summary = formatConfigErrorSummary(problems)
  const status = buildConfigurationStateStatus({
    type: CONDITION_TYPE,
    summary,
    access: { component: 'controller', node: '', problems: accessProblems },
    currentStatus: current,
    wallMs: clock.wallMs(),
  })

  if (!status) return

  statuses.set(object.kind, object.name, status)
  writer.enqueueStatus({ object, status, annotations: {} })
}

/**
 * Returns a function that writes access problems to the ConfigurationState `controller`. It is for a replica that holds
 * the Lease but has no reconciler, because its informers have not synced. A failed write is repeated by the next call.
 */
export function createStartupStateWriter({
  sink,
  clock,
  namespace,
}: Readonly<{ sink: StatusAndEventSink; clock: Clock; namespace: string }>) {
  const object = { kind: 'ConfigurationState', namespace, name: 'controller' }
  let currentStatus: UnstructuredObject | null = null
  return async (problems: readonly AccessProblem[]): Promise<void> => {
    // Nothing is written if there are no problems. The last written status is forgotten, because the reconciler may now
    // overwrite it.
    if (problems.length === 0) {
      currentStatus = null
      return
    }

    const access = { component: 'controller', node: '', problems } as const
    const input = { type: CONDITION_TYPE, summary: '', access, currentStatus, wallMs: clock.wallMs() }
    const status = buildConfigurationStateStatus(input)
    if (!status) return // The status is up to date.

    try {
      const outcome = await sink.writeStatus({ object, status, annotations: {} })
      if (outcome.type === 'written') currentStatus = status
    } catch (thrown) {
      if (!(thrown instanceof OperationalError)) throw thrown
    }
  }
}
