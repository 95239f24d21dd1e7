// SPDX-License-Identifier: Apache-2.0
import type { ClusterFacts } from '../../diagnostics/cluster-facts.ts'
import { buildFact, type ExplainStep } from '../../diagnostics/explain-response.ts'
import type { AffectedService, Incident } from '../../findings/incident-history.ts'
import { describeImpact } from '../../findings/incident-text.ts'
import { formatTime } from '../../lib/time-format.ts'

const TITLE = 'Last outage'

/**
 * Returns the step about the last outage of a Service, or no step if none is recorded. If that outage was no failure,
 * the last failure is shown too, so that a Service's own rollouts do not hide it.
 */
export function listLastOutageSteps(key: string, { history }: ClusterFacts, nowMs: number): readonly ExplainStep[] {
  if (!history) return []
  if ('error' in history) return [{ title: TITLE, facts: [buildFact('note', `not known: ${history.error}`)] }]

  const outages = history.value.incidents
    .flatMap((incident) => {
      const services = incident.services.filter((row) => row.name === key && isOutage(row, incident))
      const startMs = Math.max(...services.map(({ since = incident.start }) => Date.parse(since)))
      return services.length > 0 ? { ...incident, services, omittedServices: 0, startMs } : []
    })
    .toSorted((a, b) => b.startMs - a.startMs)

  const lastFailure = outages.find(({ kind }) => kind === 'failure')
  const facts = outages
    .filter((outage, index) => index === 0 || outage === lastFailure)
    .map((outage) => {
      const { startMs, message, cause, kind } = outage
      const code = kind === 'planned' ? `${cause}, planned` : cause
      return buildFact(
        'note',
        `at ${formatTime(startMs)}, because ${message} (${code}): ${describeImpact(outage, nowMs)}`,
      )
    })
  return facts.length > 0 ? [{ title: TITLE, facts }] : []
}

/** A move whose gap is not known counts only after a failure. Otherwise, each failback would replace that failure. */
function isOutage({ effect, gapMilliseconds }: AffectedService, { kind }: Incident): boolean {
  if (effect !== 'moved') return effect === 'unannounced'
  return gapMilliseconds === undefined ? kind === 'failure' : gapMilliseconds > 0
}
