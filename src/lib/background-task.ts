// SPDX-License-Identifier: Apache-2.0
/**
 * Runs a promise as a background task; every promise must be either awaited or passed to this function. A rejection is
 * a bug, because no loop handled it. It is rethrown from the event loop with the task's name and terminates the
 * process.
 */
export function runInBackground(name: string, promise: Promise<unknown>): void {
  promise.catch((thrown: unknown) => {
    setImmediate(() => {
      throw new Error(`${name} failed unexpectedly`, { cause: thrown })
    })
  })
}
