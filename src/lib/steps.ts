// SPDX-License-Identifier: Apache-2.0
/** Helpers for long computations that are written as generators, which a daemon may interrupt at each `yield`. */
import { computeTimeSliceDeadline } from './time-slice-deadline.ts'

/** Runs a computation without interruption, and returns its result. */
export function runToCompletion<T>(steps: Generator<void, T>): T {
  for (;;) {
    const step = steps.next()
    if (step.done) return step.value
  }
}

/** Continues a computation until it ends or one time slice is used up, and returns the result of the last step. */
export function runTimeSlice<T>(steps: Generator<void, T>, wantedMs = 0): IteratorResult<void, T> {
  const endMs = computeTimeSliceDeadline(wantedMs)
  for (;;) {
    const step = steps.next()
    if (step.done || performance.now() >= endMs) return step
  }
}

/** Maps the items, and yields after each of them. */
export function* mapInSteps<T, R>(items: Iterable<T>, convert: (item: T) => R): Generator<void, R[]> {
  const results: R[] = []
  for (const item of items) {
    results.push(convert(item))
    yield
  }
  return results
}
