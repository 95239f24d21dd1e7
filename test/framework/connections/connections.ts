// SPDX-License-Identifier: Apache-2.0
/** Classifies and counts the connections of a client. */

/** A new connection has failed if it has no answer after this time. */
export const ANSWER_TIMEOUT_MS = 5000
/** Just below the time after which TCP first retransmits a SYN (RFC 6298 §2.1). */
export const SLOW_ANSWER_MS = 900
/** Kubernetes' grace period of 50 s, its monitor period of 5 s, and a second for kube-proxy. */
export const OUTAGE_WINDOW_MS = 56_000
/** The share of the new connections that may fail in that time after a node has gone off. */
export const MAX_OUTAGE_FAILED_PERCENT = 2
/** The figures of a node's return cover this time from its boot. */
export const RETURN_WINDOW_MS = 60_000

export type ConnectionRecord = {
  /** Name of the time series, which stands for one client and one Service. */
  series: string
  /** The node that has the connection's conntrack entry, and that of its Pod. The first answer tells them. */
  path?: Readonly<{ ingressNode: string; podNode: string }>
  /** Set if an earlier connection of the client to this address had the same source port. */
  hasReusedPort?: true
  /** The time between the requests of a connection that is held open. */
  pauseMs?: number
  openedMs: number
  closedMs: number
  /** Time from the first SYN to the first answer, or null if there was none. */
  latencyMs: number | null
  /** Set if the connection got an RST at any time, or stopped getting answers while it was held open. */
  broken?: Readonly<{ kind: 'reset' | 'hung'; atMs: number }>
}

export type OutcomeCounts = Record<'fast' | 'slow' | 'failed', number>

/**
 * Parses an answer of test/framework/cluster/echo.c. A node masquerades the connections that it sends to another node, so
 * any source address that is not in `nodesByAddress` means that the Pod is on the ingress node.
 */
export function parsePath(
  answer: string,
  nodesByAddress: Readonly<Record<string, string>>,
): Required<ConnectionRecord>['path'] {
  const [podNode = '', sourceAddress = ''] = answer.split(/\s/)
  return { ingressNode: nodesByAddress[sourceAddress] ?? podNode, podNode }
}

/** Counts new connections by the time until their first answer. */
export function countOutcomes(connections: readonly Pick<ConnectionRecord, 'latencyMs'>[]): OutcomeCounts {
  const counts = { fast: 0, slow: 0, failed: 0 }
  for (const { latencyMs } of connections) {
    if (latencyMs === null || latencyMs > ANSWER_TIMEOUT_MS) counts.failed++
    else counts[latencyMs > SLOW_ANSWER_MS ? 'slow' : 'fast']++
  }
  return counts
}

/** Counts the connections that broke in this way. */
export function countBroken(connections: readonly ConnectionRecord[], kind: 'reset' | 'hung'): number {
  return connections.filter(({ broken }) => broken?.kind === kind).length
}

/** Returns the connections that had been answered and were still open at any of these times. */
export function selectOpenAt(connections: readonly ConnectionRecord[], timesMs: readonly number[]): ConnectionRecord[] {
  return connections.filter(
    ({ openedMs, latencyMs, closedMs }) =>
      latencyMs !== null && timesMs.some((atMs) => openedMs + latencyMs < atMs && atMs < closedMs),
  )
}

/**
 * Formats CSV with a row for each variant, series and second. A new connection counts in the second in which it was
 * opened, and a reset in the second in which it arrived.
 */
export function formatTimeSeries(
  runs: readonly Readonly<{ variant: string; connections: readonly Omit<ConnectionRecord, 'closedMs'>[] }>[],
): string {
  const rows = ['variant,series,second,fast,slow,failed,reset']
  for (const { variant, connections } of runs) {
    for (const [name, records] of Map.groupBy(connections, ({ series }) => series)) {
      const opened = Map.groupBy(records, ({ openedMs }) => toSecond(openedMs))
      const resets = records.flatMap(({ broken }) => (broken?.kind === 'reset' ? [toSecond(broken.atMs)] : []))
      const lastSecond = Math.max(...opened.keys(), ...resets)
      for (let second = Math.min(...opened.keys()); second <= lastSecond; second++) {
        const { fast, slow, failed } = countOutcomes(opened.get(second) ?? [])
        rows.push([variant, name, second, fast, slow, failed, resets.filter((at) => at === second).length].join())
      }
    }
  }
  return `${rows.join('\n')}\n`
}

function toSecond(ms: number): number {
  return Math.floor(ms / 1000)
}
