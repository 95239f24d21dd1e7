// SPDX-License-Identifier: Apache-2.0
/** Helpers for long computations that are written as generators, which a daemon may interrupt at each `yield`. */

/** Runs a computation without interruption, and returns its result. */
export function runToCompletion<T>(steps: Generator<void, T>): T {
  for (;;) {
    const step = steps.next()
    if (step.done) return step.value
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
