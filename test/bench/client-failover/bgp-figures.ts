// SPDX-License-Identifier: Apache-2.0
/** Derives the figures of the BGP benchmark. A figure for which nothing was observed is NaN, which exceeds any bound. */

import {
  type ConnectionRecord,
  countBroken,
  countOutcomes,
  MAX_OUTAGE_FAILED_PERCENT,
  OUTAGE_WINDOW_MS,
  selectOpenAt,
} from '../../framework/connections/connections.ts'
import { type Measurement, median } from '../measurement.ts'
import type { OpenFlowRecord } from './open-flows.ts'
import {
  buildDuplicatesFigure,
  buildLostQueriesFigure,
  buildReturnConnectionFigures,
  buildSlowOrFailedFigure,
  getReturnLimits,
  hasClusterPolicy,
  MAX_OUTAGE_AFFECTED_PERCENT,
  markAsReturn,
} from './outage-figures.ts'
import type { QueryRecord } from './queries.ts'
import type { Variant } from './variants.ts'

/** What the client and the routers saw of one event. Times are relative to its start. */
export type BgpEventResult = Readonly<{
  event: string
  /** The node that was turned off, and when it was turned on again. */
  outage?: Readonly<{ node: string; returnMs: number }>
  /** Time from the start of a restarted router until it had all next hops. */
  routerRecoveryMs?: number
  /** When a router gained or lost a next hop. */
  routeChangesMs: readonly number[]
  connections: readonly ConnectionRecord[]
  queries: readonly QueryRecord[]
  flows?: readonly OpenFlowRecord[]
}>

/** The event that must reset connections without the agent, to show that the benchmark can fail. */
export const CONTROL_EVENT = 'rollout'
/** The events for which the BGPPeers have graceful restart. */
export const GRACEFUL_RESTART_EVENTS: ReadonlySet<string> = new Set(['graceful-rollout', 'graceful-kill'])

const SERIES = ['cluster', 'local']
const MAX_ROUTINE_FAILED_PERCENT = 0.5
const MIN_CONTROL_RESET_PERCENT = 30
const MAX_MEDIAN_RESET_MS = 3000
const MAX_RESET_MS = 5000
const MAX_ROUTER_RECOVERY_MS = 8000

/** Returns the figures of one event, with the bounds for the chart's defaults. */
export function buildBgpFigures(result: BgpEventResult): Measurement[] {
  const afterReturn = buildForEachSeries(result, (series) => buildReturnFigures(series, 'defaults'))
  return [...buildEventFigures(result), ...afterReturn]
}

function buildEventFigures(result: BgpEventResult): Measurement[] {
  const { event, routerRecoveryMs: value } = result
  const figures = buildForEachSeries(result, buildConnectionFigures)
  figures.push(...buildForEachSeries(result, buildOutageFigures))
  if (event === 'power-loss') figures.push(...buildResetTimeFigures(result))
  if (value !== undefined) {
    figures.push({
      name: 'all next hops are back',
      value,
      unit: 'ms',
      threshold: MAX_ROUTER_RECOVERY_MS,
      timer: 'ConnectRetryTimer',
    })
  }
  return figures
}

/** Returns the figures of one event without the agent. Only graceful restart, the control and a return have bounds. */
export function buildNoAgentBgpFigures(result: BgpEventResult): Measurement[] {
  if (GRACEFUL_RESTART_EVENTS.has(result.event)) return buildBgpFigures(result)

  const unbounded = buildEventFigures(result).map((figure) => ({ ...figure, threshold: null }))
  const afterReturn = buildForEachSeries(result, (series) => buildReturnFigures(series, 'no-agent'))
  return [...unbounded, ...afterReturn, ...buildControlFigures(result)]
}

function buildControlFigures(result: BgpEventResult): Measurement[] {
  if (result.event !== CONTROL_EVENT) return []
  return buildForEachSeries(result, ({ connections, routeChangesMs }) => {
    const open = selectOpenAt(connections, routeChangesMs)
    const value = 100 - (100 * countBroken(open, 'reset')) / open.length
    return [{ name: 'not reset in the control', value, unit: '%', threshold: 100 - MIN_CONTROL_RESET_PERCENT }]
  })
}

function buildForEachSeries(
  result: BgpEventResult,
  build: (result: BgpEventResult, series: string) => Measurement[],
): Measurement[] {
  return SERIES.flatMap((name) => {
    const connections = result.connections.filter(({ series }) => series === name)
    const queries = result.queries.filter(({ series }) => series === name)
    return build({ ...result, connections, queries }, name).map((figure) => ({
      ...figure,
      name: `${name}, ${figure.name}`,
    }))
  })
}

function buildConnectionFigures({ event, connections, routeChangesMs, outage }: BgpEventResult): Measurement[] {
  const selectNew = (toMs = Infinity) => connections.filter(({ openedMs }) => openedMs >= 0 && openedMs < toMs)
  if (!outage) {
    // With graceful restart, no route should change.
    const timesMs = GRACEFUL_RESTART_EVENTS.has(event) ? [0, ...routeChangesMs] : routeChangesMs
    return [buildBrokenFigure(connections, timesMs), buildFailedFigure(selectNew(), MAX_ROUTINE_FAILED_PERCENT)]
  }
  const { node, returnMs } = outage
  // A connection without an answer has no known path, and counts as failed.
  const alive = connections.filter(
    ({ path, openedMs, latencyMs }) =>
      path && (openedMs + (latencyMs ?? 0) >= returnMs || ![path.ingressNode, path.podNode].includes(node)),
  )
  const duringOutage = [
    buildBrokenFigure(
      alive.filter(({ broken }) => !broken || broken.atMs < returnMs),
      routeChangesMs.filter((atMs) => atMs < returnMs),
    ),
    buildFailedFigure(selectNew(Math.min(returnMs, OUTAGE_WINDOW_MS)), MAX_OUTAGE_FAILED_PERCENT),
  ]
  const afterReturn = buildBrokenFigure(
    alive.filter(({ closedMs }) => closedMs >= returnMs),
    routeChangesMs.filter((atMs) => atMs >= returnMs),
  )
  return [...duringOutage, markAsReturn(afterReturn)]
}

function buildReturnFigures({ event, connections, queries, outage }: BgpEventResult, variant: Variant): Measurement[] {
  if (!outage) return []

  const limits = getReturnLimits(event, outage.returnMs)
  return [...buildReturnConnectionFigures(connections, limits, variant), buildLostQueriesFigure(queries, limits)].map(
    markAsReturn,
  )
}

function buildOutageFigures({ connections, queries, outage }: BgpEventResult, series: string): Measurement[] {
  if (!outage) return []

  const limits = {
    windowMs: Math.min(outage.returnMs, OUTAGE_WINDOW_MS),
    threshold: hasClusterPolicy(series) ? MAX_OUTAGE_AFFECTED_PERCENT : null,
  }
  const udpFigures = [buildLostQueriesFigure(queries, limits), buildDuplicatesFigure(queries)]

  return hasClusterPolicy(series) ? [buildSlowOrFailedFigure(connections, limits), ...udpFigures] : udpFigures
}

function buildBrokenFigure(connections: readonly ConnectionRecord[], timesMs: readonly number[]): Measurement {
  const open = selectOpenAt(connections, timesMs).length
  const value = open === 0 ? Number.NaN : connections.filter(({ broken }) => broken).length
  return { name: 'reset or hung', value, unit: '', threshold: 0, note: `${open} open` }
}

function buildFailedFigure(connections: readonly ConnectionRecord[], threshold: number | null): Measurement {
  const { failed, slow } = countOutcomes(connections)
  const note = `${failed} of ${connections.length}, ${slow} slow`
  return { name: 'failed', value: (100 * failed) / connections.length, unit: '%', threshold, note }
}

/** A connection that hangs counts with the time at which its client gave up. */
function buildResetTimeFigures({ connections, outage }: BgpEventResult): Measurement[] {
  const timesMs = connections.flatMap(({ series, path, broken }) =>
    series === 'local' && broken && path?.podNode === outage?.node ? [broken.atMs] : [],
  )
  const common = { unit: 'ms', timer: 'probes of a silent node', note: `${timesMs.length} lost` } as const
  const values = timesMs.length > 0 ? timesMs : [Number.NaN]
  return [
    { ...common, name: 'local, median time to the reset', value: median(values), threshold: MAX_MEDIAN_RESET_MS },
    { ...common, name: 'local, longest time to the reset', value: Math.max(...values), threshold: MAX_RESET_MS },
  ]
}
