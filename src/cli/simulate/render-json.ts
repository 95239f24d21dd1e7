// SPDX-License-Identifier: Apache-2.0
/**
 * Streams the result of `simulate` as JSON. 10,000 Services on 100 nodes produce about 300 MB of text, so only one
 * Service's chunk is held in memory at a time. The keys have a fixed order, and all but `shares` are always present.
 */

import type { Problem } from '../../lib/config-problem.ts'
import { toLosslessJsonInt64 } from '../../lib/stringify-int64.ts'
import type { SimulatedService } from './allocation.ts'
import { diffSnapshots } from './service-diff.ts'
import type { SimulationResult, StepSnapshot } from './simulation.ts'
import type { Verdict } from './verdict.ts'

/**
 * Yields the simulation result as chunks that together form one newline-terminated JSON document. It has the key
 * `disruptions` only with a verdict.
 */
export function* renderSimulationJson(result: SimulationResult, verdict: Verdict | null): Generator<string> {
  const { problems, configured, snapshot, pools, ignored, assumptions } = result

  yield `{"problems":`
  yield* streamArray(problems, problemToJson)

  yield `,\n"configured":${configured},\n"services":`
  yield* streamArray(snapshot.services.values(), (assigned) => serviceToJson(assigned, snapshot))

  yield `,\n"pools":`
  yield* streamArray(pools, poolToJson)

  yield `,\n"changes":`
  yield* streamArray(listChanges(result), (change) => change)

  if (verdict) {
    yield `,\n"disruptions":`
    yield* streamArray(verdict.disruptions, (disruption) => disruption)
  }

  const ignoredByKind = Object.fromEntries([...ignored].toSorted(([a], [b]) => (a < b ? -1 : 1)))
  yield `,\n"ignored":${JSON.stringify(ignoredByKind)},\n"assumptions":`
  yield* streamArray(assumptions, (assumption) => assumption)
  yield '}\n'
}

/** Yields the changes of sessions, with the nodes whose sessions are interrupted, and then those of Services. */
function* listChanges({ before, snapshot }: SimulationResult): Generator<object> {
  const { namespace } = snapshot.settings
  for (const { peer, effect, nodes, fields } of snapshot.sessionChanges) {
    yield { namespace, name: peer, what: 'session', before: nodes, after: effect === 'reset' ? nodes : [], fields }
  }
  yield* diffSnapshots(before, snapshot)
}

/**
 * Yields a JSON array with one item per line, so that each line in a diff of two outputs corresponds to one Service.
 */
function* streamArray<T>(items: Iterable<T>, toJson: (item: T) => object): Generator<string> {
  let isEmpty = true
  for (const item of items) {
    const separator = isEmpty ? '[' : ','
    yield `${separator}\n${JSON.stringify(toJson(item))}`
    isEmpty = false
  }
  yield isEmpty ? '[]' : '\n]'
}

function poolToJson({ name, ...counters }: SimulationResult['pools'][number]): object {
  const entries = Object.entries(counters).map(([key, count]) => [key, toLosslessJsonInt64(count)])
  return { name, ...Object.fromEntries(entries) }
}

function problemToJson({ severity, object, field, code, message, file = '', line = 0 }: Problem): object {
  const { kind, namespace, name } = object
  return { severity, kind, namespace, name, field, code, message, file, line }
}

function serviceToJson(assigned: SimulatedService, { announcements }: StepSnapshot): object {
  const { service, handled, ips, pool, error, events } = assigned
  const { l2, bgp, notAnnounced } = announcements.getAnnouncements(assigned)
  const eventsJson = events.map(({ type, reason, message }) => ({ type, reason, message }))
  const errorJson = error && { code: error.code, message: error.message }
  const { namespace, name } = service
  const shares = announcements.listShares(assigned)

  return {
    namespace,
    name,
    handled,
    ips,
    pool,
    error: errorJson,
    events: eventsJson,
    l2,
    bgp,
    notAnnounced,
    ...(shares.length > 0 && { shares }),
  }
}
