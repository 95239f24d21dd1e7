// SPDX-License-Identifier: Apache-2.0

/** Leaves room for the other work of an event loop iteration within the 20 ms by which timers and sockets may be delayed. */
const TIME_SLICE_MS = 8

/**
 * Returns the time at which work that starts now must yield to the event loop, in milliseconds on the clock of
 * `performance.now()`.
 */
export function computeTimeSliceDeadline(): number {
  return performance.now() + TIME_SLICE_MS
}
