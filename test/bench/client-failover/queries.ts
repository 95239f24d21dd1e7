// SPDX-License-Identifier: Apache-2.0
/** Classifies the UDP queries and sessions of a client. */

/** A query is lost if it has no answer after this time. The client does not repeat it. */
const QUERY_TIMEOUT_MS = 1000

export type QueryRecord = {
  /** Name of the series, which stands for one client and one Service. */
  series: string
  sentMs: number
  /** The time from the query to each of its answers, in the order of their arrival. */
  latenciesMs: number[]
}

/**
 * A UDP session keeps one socket. It is broken if another Pod answered, if its Pod saw another source address, or if it
 * had no answer for as long as a new connection may take.
 */
export type SessionRecord = Readonly<{ isBroken: boolean }>

/** Reports whether the query got no answer in time. */
export function isLost({ latenciesMs }: QueryRecord): boolean {
  return latenciesMs.every((latencyMs) => latencyMs > QUERY_TIMEOUT_MS)
}
