// SPDX-License-Identifier: Apache-2.0
/**
 * Admin API of the controller under /api/v1/: its state, its pending writes, and the diagnostics for the CLI and UI
 * (diagnostics/).
 */

import { readLinkAnswers } from '../../advice/link-answers.ts'
import type { Clock } from '../../lib/clock.ts'
import { jsonInteger } from '../../lib/json-integer.ts'
import type { Fields } from '../../lib/unchecked.ts'
import { VERSION } from '../../lib/version.ts'
import type { Documents } from '../listeners/documents.ts'
import type { History } from '../listeners/history.ts'
import type { ControllerView } from './controller.ts'
import type { Holding } from './holding.ts'
import { plannedRoutes } from './planned-routes.ts'
import { NO_CLUSTER } from './questions/cluster-reader.ts'
import { explain } from './questions/explain.ts'
import { doctorOf, type StatusSources, statusOf } from './questions/status.ts'

export type ControllerDocumentSources = Omit<StatusSources, 'nowMs'> &
  Readonly<{ history: History; clock: Pick<Clock, 'wallMs'> }>

/**
 * Creates the controller's admin API handlers, which cover every endpoint that a speaker has. `peers` returns the
 * planned routes, and `members` is always empty.
 */
export function controllerDocuments(sources: ControllerDocumentSources): Documents {
  const { view, history, leader, cluster, clock } = sources
  const { configuration } = view
  return {
    state: () => ({
      program: 'controller',
      version: VERSION,
      leads: view.leads(),
      leader: leader(),
      configured: configuration.model !== null,
      problems: configuration.problems,
      pools: view.counters().map(({ name, ...counters }) => ({ name, ...inIntegers(counters) })),
      services: servicesOf(view),
    }),
    plan: () => ({ writes: writesOf(view) }),
    peers: () => ({ planned: true, peers: [], routes: plannedRoutes(view) }),
    members: () => ({ members: [] }),
    history: () => history.document(),
    explain: (asked) => {
      const [kind, name] = [asked.get('kind') ?? '', asked.get('name') ?? '']
      return explain(
        { ...sources, heard: readLinkAnswers(asked.get('heard') ?? '') },
        { kind, name, nowMs: clock.wallMs() },
      )
    },
    moves: async () => ({ at: new Date(clock.wallMs()).toISOString(), version: VERSION, moves: await cluster.moves() }),
    status: async () => {
      const status = await statusOf({ ...sources, nowMs: clock.wallMs() })
      // There may be thousands of Services, so they are streamed one by one.
      return { ...status, services: status.services.values() }
    },
    ...(cluster !== NO_CLUSTER && { doctor: () => doctorOf({ ...sources, nowMs: clock.wallMs() }) }),
  }
}

function* servicesOf({ services }: ControllerView): Generator<Fields> {
  for (const { service, readable, held } of services.values()) {
    if (!readable) yield { service: service.key, readable, ips: held.ips }
    else if (service.type === 'LoadBalancer') yield { service: service.key, readable, ...fieldsOf(held) }
  }
}

/** Yields the current and the desired status of each Service that has a pending write. */
function* writesOf({ services }: ControllerView): Generator<Fields> {
  for (const { service, held, writing } of services.values()) {
    if (writing) yield { service: service.key, from: fieldsOf(held), to: fieldsOf(writing) }
  }
}

function fieldsOf({ ips, pool, condition }: Holding): Fields {
  return { ips, pool, reason: condition?.reason ?? null, message: condition?.message ?? null }
}

function inIntegers(counters: Readonly<Record<string, bigint>>): Fields {
  return Object.fromEntries(Object.entries(counters).map(([name, count]) => [name, jsonInteger(count)]))
}
