// SPDX-License-Identifier: Apache-2.0
/**
 * Derives the figures that judge `controller.markDeadNodePods` and `speaker.handover`. A figure for which nothing was
 * observed is NaN, which exceeds any bound.
 */

import { type ConnectionRecord, selectOpenAt } from '../../framework/connections/connections.ts'
import type { Measurement } from '../measurement.ts'
import { buildSlowOrFailedFigure, getReturnLimits, markAsReturn } from './outage-figures.ts'
import type { SessionRecord } from './queries.ts'
import { hasAgent, hasOptInValues, type Variant } from './variants.ts'

/** What was observed of one event. Times are relative to its start. */
export type OptInEventResult = Readonly<{
  event: string
  connections: readonly ConnectionRecord[]
  sessions: readonly SessionRecord[]
  /** For each Pod of the workloads that stopped being ready, when it first did. */
  markedMs: readonly number[]
  /** When the victim was turned on again. */
  returnMs?: number
}>

/** The Services of the ingress controller. Only that of `loses-replica` has a Pod on the victim. */
export const INGRESS_SERIES = { stays: 'address-stays', moves: 'address-moves', losesReplica: 'loses-replica' }

export const OUTAGE_WINDOW_MS = 60_000
const MAX_AFFECTED_PERCENT = 3
/** Without the agent, an address moves only after the grace period. */
const MAX_AFFECTED_PERCENT_WITH_SLOW_MOVE = 10

/** Returns the figures of one event, with the bounds of its variant. */
export function buildOptInFigures(result: OptInEventResult, variant: Variant): Measurement[] {
  if (result.returnMs !== undefined) return buildOutageFigures(result, result.returnMs, variant)
  if (result.event.startsWith('gap')) return [buildBrokenConnectionsFigure(result), buildMarksFigure(result, null)]
  if (!result.event.endsWith('upgrade')) return [buildMarksFigure(result, 0)]

  const figures = [buildBrokenConnectionsFigure(result), buildBrokenSessionsFigure(result)]
  if (hasOptInValues(variant)) return [...figures, buildMarksFigure(result, 0)]
  return hasAgent(variant) ? figures.map(removeBound) : figures.flatMap(buildControlFigures)
}

function buildOutageFigures(result: OptInEventResult, returnMs: number, variant: Variant): Measurement[] {
  const figures = Object.values(INGRESS_SERIES).flatMap((series) => {
    const requests = result.connections.filter((record) => record.series === series)
    const movesSlowly = series === INGRESS_SERIES.moves && !hasAgent(variant)
    const threshold = movesSlowly ? MAX_AFFECTED_PERCENT_WITH_SLOW_MOVE : MAX_AFFECTED_PERCENT
    const addSeries = (figure: Measurement) => ({ ...figure, name: `${series}, ${figure.name}` })

    const outage = addSeries(buildSlowOrFailedFigure(requests, { windowMs: OUTAGE_WINDOW_MS, threshold }))
    const back = addSeries(markAsReturn(buildSlowOrFailedFigure(requests, getReturnLimits(result.event, returnMs))))

    if (series === INGRESS_SERIES.losesReplica) return [outage, back].map(removeBound)
    return hasOptInValues(variant) ? [outage, back] : [...buildControlFigures(outage), removeBound(back)]
  })

  const firstMs = result.markedMs.length > 0 ? Math.min(...result.markedMs) : Number.NaN
  return [...figures, { name: 'the first Pod is not ready', value: firstMs, unit: 'ms', threshold: null }]
}

/** With the values off, a figure must exceed its bound. Otherwise, the benchmark would not show what they achieve. */
function buildControlFigures(figure: Measurement): Measurement[] {
  const isMissed = figure.threshold !== null && figure.value > figure.threshold
  const name = `${figure.name}, control fails to miss the bound`

  return [removeBound(figure), { name, value: isMissed ? 0 : 1, unit: '', threshold: 0 }]
}

function removeBound(figure: Measurement): Measurement {
  return { ...figure, threshold: null }
}

/** Counts the connections that had an answer and then broke, including those that were opened during the event. */
function buildBrokenConnectionsFigure({ connections }: OptInEventResult): Measurement {
  const answered = connections.filter(({ latencyMs }) => latencyMs !== null)
  const openAtStart = selectOpenAt(connections, [0]).length

  return {
    name: 'broken TCP connections',
    value: openAtStart === 0 ? Number.NaN : answered.filter(({ broken }) => broken).length,
    unit: '',
    threshold: 0,
    note: `of ${answered.length}, ${openAtStart} open at the start`,
  }
}

function buildBrokenSessionsFigure({ sessions }: OptInEventResult): Measurement {
  const value = sessions.length === 0 ? Number.NaN : sessions.filter(({ isBroken }) => isBroken).length
  return { name: 'broken UDP sessions', value, unit: '', threshold: 0, note: `of ${sessions.length}` }
}

function buildMarksFigure({ markedMs }: OptInEventResult, threshold: number | null): Measurement {
  return { name: 'Pods marked', value: markedMs.length, unit: '', threshold }
}
