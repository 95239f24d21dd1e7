// SPDX-License-Identifier: Apache-2.0
/** Measures how long the requests of `fleet failover-test` went unanswered. */

/** One HTTP request. `status` is 0 if there was no response. */
export type RequestSample = Readonly<{ startMs: number; status: number }>

export type RequestSummary = Readonly<{
  total: number
  /** Number of requests without a response or with a 5xx status. */
  failed: number
  /** Longest time from the start of a failed request to the start of the next successful one. */
  longestGapMs: number
}>

/** Summarizes the requests that started at or after `fromMs` and before `toMs`. They may be in any order. */
export function summarizeRequests(samples: readonly RequestSample[], fromMs: number, toMs: number): RequestSummary {
  const sorted = samples
    .filter(({ startMs }) => startMs >= fromMs && startMs < toMs)
    .toSorted((a, b) => a.startMs - b.startMs)
  let longestGapMs = 0
  let gapStartMs: number | null = null
  for (const sample of sorted) {
    // A gap that has not ended counts up to its last request.
    if (gapStartMs !== null) longestGapMs = Math.max(longestGapMs, sample.startMs - gapStartMs)
    gapStartMs = hasFailed(sample) ? (gapStartMs ?? sample.startMs) : null
  }
  return { total: sorted.length, failed: sorted.filter(hasFailed).length, longestGapMs }
}

export function formatRequestSummary({ total, failed, longestGapMs }: RequestSummary): string {
  const failures = failed === 0 ? 'none failed' : `${failed} failed, longest gap ${(longestGapMs / 1000).toFixed(1)} s`
  return `${total} requests, ${failures}`
}

function hasFailed({ status }: RequestSample): boolean {
  return status === 0 || status >= 500
}
