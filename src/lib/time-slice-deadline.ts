// SPDX-License-Identifier: Apache-2.0

/**
 * Length of one time slice in milliseconds. Timers and sockets may be delayed by at most 20 ms. A slice overruns by its
 * last step, and the slices of other tasks in the same event loop iteration must fit into that limit too.
 */
const TIME_SLICE_MS = 4
/** The longest slice of urgent work. It leaves room within that limit for one ordinary slice, and for both overruns. */
const MAX_TIME_SLICE_MS = 12

/**
 * Returns the time at which work that starts now must yield to the event loop, in milliseconds on the clock of
 * `performance.now()`. Urgent work can ask for a longer slice with `wantedMs`.
 */
export function computeTimeSliceDeadline(wantedMs = 0): number {
  return performance.now() + Math.min(Math.max(TIME_SLICE_MS, wantedMs), MAX_TIME_SLICE_MS)
}
