// SPDX-License-Identifier: Apache-2.0
/** Determines what became of the GlobalServices of a drained cluster. */
import { EXIT_CODE } from '../../../cli/exit-codes-and-output.ts'
import type { GlobalServiceCopy } from './global-services.ts'

/**
 * - `moved`: other clusters serve it now
 * - `remains`: the drained cluster still serves it
 * - `outage`: no cluster serves it any more
 * - `unknown`: its status does not reflect the drain, so it may be stale
 */
export type DrainOutcome = Readonly<{
  key: string
  outcome: 'moved' | 'remains' | 'outage' | 'unknown'
  message: string
}>

/**
 * Compares the GlobalServices of `cluster` before and after they got the drain annotation. A GlobalService is omitted
 * if the cluster served it neither before nor after. It is still included if an earlier run of the drain has left it
 * without a serving cluster.
 */
export function evaluateDrain(
  cluster: string,
  before: readonly GlobalServiceCopy[],
  after: readonly GlobalServiceCopy[],
): readonly DrainOutcome[] {
  const wasServingByKey = new Map(before.map(({ key, status }) => [key, status?.serving.includes(cluster) ?? false]))
  return after.flatMap(({ key, status }): DrainOutcome[] => {
    if (!status) return []
    const { serving, message, isDrained, endpoints } = status

    // A GlobalService that was created after the drain began has no annotation, so no confirmation is expected.
    const wasAnnotated = wasServingByKey.has(key)
    if (wasAnnotated && !isDrained) {
      return [{ key, outcome: 'unknown', message: `the fleet controller of ${cluster} has not confirmed the drain` }]
    }

    if (serving.includes(cluster)) return [{ key, outcome: 'remains', message }]

    const isUnservedDespiteEndpoints = serving.length === 0 && isDrained && endpoints > 0
    if (isUnservedDespiteEndpoints) return [{ key, outcome: 'outage', message }]

    const wasServing = wasServingByKey.get(key) ?? false
    if (!wasServing) return []
    return [{ key, outcome: serving.length > 0 ? 'moved' : 'outage', message }]
  })
}

export function getDrainExitStatus(outcomes: readonly DrainOutcome[]): number {
  if (outcomes.some(({ outcome }) => outcome === 'unknown')) return EXIT_CODE.fatal
  return outcomes.every(({ outcome }) => outcome === 'moved') ? EXIT_CODE.ok : EXIT_CODE.problemsFound
}
