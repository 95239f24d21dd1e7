// SPDX-License-Identifier: Apache-2.0
/** Derives the figures of a node's outage that Layer 2 and BGP share. A figure for which nothing was observed is NaN. */
import type { Measurement } from '../measurement.ts'
import { type ConnectionRecord, countOutcomes } from './connections.ts'
import { isLost, type QueryRecord } from './queries.ts'

/** With the policy Cluster, the share of new connections that may be slow or fail, and of queries that may be lost. */
export const MAX_OUTAGE_AFFECTED_PERCENT = 5

/** A figure covers what began in the first `windowMs` of the outage. `threshold` is in percent, or null for no bound. */
export type OutageLimits = Readonly<{ windowMs: number; threshold: number | null }>

/** Reports whether the Service of a series has the policy Cluster, with which kube-proxy can choose a dead Pod. */
export function hasClusterPolicy(series: string): boolean {
  return series.startsWith('cluster')
}

/** Returns the share of one series' new connections that were slow or failed. */
export function buildSlowOrFailedFigure(
  connections: readonly ConnectionRecord[],
  { windowMs, threshold }: OutageLimits,
): Measurement {
  const inWindow = connections.filter(({ openedMs }) => openedMs >= 0 && openedMs < windowMs)
  const { slow, failed } = countOutcomes(inWindow)

  return {
    name: 'slow or failed',
    value: (100 * (slow + failed)) / inWindow.length,
    unit: '%',
    threshold,
    note: `${slow + failed} of ${inWindow.length}`,
  }
}

/** Returns the share of one series' UDP queries that were lost. */
export function buildLostQueriesFigure(
  queries: readonly QueryRecord[],
  { windowMs, threshold }: OutageLimits,
): Measurement {
  const inWindow = queries.filter(({ sentMs }) => sentMs >= 0 && sentMs < windowMs)
  const lost = inWindow.filter(isLost)

  return {
    name: 'lost UDP queries',
    value: (100 * lost.length) / inWindow.length,
    unit: '%',
    threshold,
    note: `${lost.length} of ${inWindow.length}`,
  }
}

/** Counts one series' UDP queries that got several answers. It has no window, because a duplicate is never allowed. */
export function buildDuplicatesFigure(queries: readonly QueryRecord[]): Measurement {
  const answered = queries.filter(({ latenciesMs }) => latenciesMs.length > 0)
  const duplicated = answered.filter(({ latenciesMs }) => latenciesMs.length > 1)

  return {
    name: 'UDP queries with a duplicate answer',
    value: answered.length === 0 ? Number.NaN : duplicated.length,
    unit: '',
    threshold: 0,
    note: `of ${answered.length} answered`,
  }
}
