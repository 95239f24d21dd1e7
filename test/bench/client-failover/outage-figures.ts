// SPDX-License-Identifier: Apache-2.0
/** Derives the figures of a node's outage that Layer 2 and BGP share. A figure for which nothing was observed is NaN. */

import {
  type ConnectionRecord,
  countOutcomes,
  RETURN_WINDOW_MS,
  selectOpenAt,
} from '../../framework/connections/connections.ts'
import type { Measurement } from '../measurement.ts'
import type { OpenFlowRecord } from './open-flows.ts'
import { isLost, type QueryRecord } from './queries.ts'
import { hasAgent, type Variant } from './variants.ts'

/** With the policy Cluster, the share of new connections that may be slow or fail, and of queries that may be lost. */
export const MAX_OUTAGE_AFFECTED_PERCENT = 5

/** The same shares in the minute after the boot that ends `BOUNDED_RETURN_EVENT`, with either policy and variant. */
const MAX_RETURN_AFFECTED_PERCENT = 1
/** The event `reboot` has no such bound. With BGP, it is so short that Kubernetes still lists the node's former Pods. */
const BOUNDED_RETURN_EVENT = 'power-loss'

const MAX_DEAD_POD_RESET_MS = 15_000
/** A connection with longer pauses is idle. Its wait begins with its next request, and not with the fault. */
const MAX_SENDING_PAUSE_MS = 500
/** The figure of each kind of open flow, and its bound in milliseconds. */
const OPEN_FLOW_FIGURES = [
  ['nodeOff', 'an idle connection is reset', MAX_DEAD_POD_RESET_MS],
  ['nodeBack', 'an idle connection is reset after the return', MAX_DEAD_POD_RESET_MS],
  ['udp', 'a UDP flow reaches another Pod', 12_000],
  ['http2', 'an HTTP/2 client reaches another Pod', MAX_DEAD_POD_RESET_MS],
] as const

/**
 * A figure covers what began in the `windowMs` after `fromMs`, which by default is the start of the outage. `threshold`
 * is in percent, or null for no bound.
 */
export type OutageLimits = Readonly<{ fromMs?: number; windowMs: number; threshold: number | null }>

/** Returns the limits for the minute after the boot at `returnMs`. */
export function getReturnLimits(event: string, returnMs: number): OutageLimits {
  const threshold = event === BOUNDED_RETURN_EVENT ? MAX_RETURN_AFFECTED_PERCENT : null
  return { fromMs: returnMs, windowMs: RETURN_WINDOW_MS, threshold }
}

/** Names a figure as one of the node's return. */
export function markAsReturn(figure: Measurement): Measurement {
  return { ...figure, name: `${figure.name} after the return` }
}

/** Reports whether the Service of a series has the policy Cluster, with which kube-proxy can choose a dead Pod. */
export function hasClusterPolicy(series: string): boolean {
  return series.startsWith('cluster')
}

/** Returns the share of one series' new connections that were slow or failed. */
export function buildSlowOrFailedFigure(
  connections: readonly ConnectionRecord[],
  { fromMs = 0, windowMs, threshold }: OutageLimits,
): Measurement {
  const inWindow = connections.filter(({ openedMs }) => openedMs >= fromMs && openedMs < fromMs + windowMs)
  const { slow, failed } = countOutcomes(inWindow)

  return {
    name: 'slow or failed',
    value: (100 * (slow + failed)) / inWindow.length,
    unit: '%',
    threshold,
    note: `${slow + failed} of ${inWindow.length}`,
  }
}

/**
 * Returns the share of new connections that were slow or failed after a node's return. Without the agent, a reused
 * source port may follow an old conntrack entry to the dead Pod. A second figure then counts only connections from
 * unused ports, and only that figure has the bound.
 */
export function buildReturnConnectionFigures(
  connections: readonly ConnectionRecord[],
  limits: OutageLimits,
  variant: Variant,
): Measurement[] {
  if (hasAgent(variant)) return [buildSlowOrFailedFigure(connections, limits)]

  const fromUnusedPorts = connections.filter(({ hasReusedPort }) => !hasReusedPort)
  return [
    buildSlowOrFailedFigure(connections, { ...limits, threshold: null }),
    { ...buildSlowOrFailedFigure(fromUnusedPorts, limits), name: 'slow or failed from unused ports' },
  ]
}

/** Returns the share of one series' UDP queries that were lost. */
export function buildLostQueriesFigure(
  queries: readonly QueryRecord[],
  { fromMs = 0, windowMs, threshold }: OutageLimits,
): Measurement {
  const inWindow = queries.filter(({ sentMs }) => sentMs >= fromMs && sentMs < fromMs + windowMs)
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

type DeadPodRecords = Readonly<{
  connections: readonly ConnectionRecord[]
  flows?: readonly OpenFlowRecord[]
  outage?: Readonly<{ node: string }>
}>

/**
 * Returns the longest time for which each kind of open flow to the dead node's Pod has waited. A flow that hangs counts
 * with the time at which its client gave up. It returns nothing for an event without such flows.
 */
export function buildDeadPodFigures(
  { connections, flows = [], outage }: DeadPodRecords,
  hasBounds: boolean,
): Measurement[] {
  if (flows.length === 0) return []

  const build = (name: string, threshold: number, timesMs: readonly number[]): Measurement => ({
    name: `dead Pod, ${name}`,
    value: timesMs.length > 0 ? Math.max(...timesMs) : Number.NaN,
    unit: 'ms',
    threshold: hasBounds ? threshold : null,
    timer: 'probes of a silent node',
    note: `of ${timesMs.length}`,
  })

  const sending = connections.filter(({ pauseMs = 0 }) => pauseMs <= MAX_SENDING_PAUSE_MS)
  const sendingMs = selectOpenAt(sending, [0]).flatMap(({ series, path, broken }) =>
    hasClusterPolicy(series) && broken && path?.podNode === outage?.node ? broken.atMs : [],
  )
  return [
    build('a connection that sends is reset', MAX_DEAD_POD_RESET_MS, sendingMs),
    ...OPEN_FLOW_FIGURES.map(([kind, name, threshold]) =>
      build(
        name,
        threshold,
        flows.flatMap((flow) => (flow.kind === kind ? flow.waitMs : [])),
      ),
    ),
  ]
}
