// SPDX-License-Identifier: Apache-2.0
/** Classifies the UDP queries of a client. */

/** A query is lost if it has no answer after this time. The client does not repeat it. */
export const QUERY_TIMEOUT_MS = 1000

export type QueryRecord = {
  /** Name of the series, which stands for one client and one Service. */
  series: string
  sentMs: number
  /** The time from the query to each of its answers, in the order of their arrival. */
  latenciesMs: number[]
}

/** Reports whether the query got no answer in time. */
export function isLost({ latenciesMs }: QueryRecord): boolean {
  return latenciesMs.every((latencyMs) => latencyMs > QUERY_TIMEOUT_MS)
}
