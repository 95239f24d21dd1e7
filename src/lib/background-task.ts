// SPDX-License-Identifier: Apache-2.0
/**
 * Runs a promise as a background task. Every promise must be either awaited or passed to this function. A rejection is
 * a bug, because no loop handled the error. The error is rethrown from the event loop with the task's name, which
 * terminates the process.
 */
export function runInBackground(name: string, promise: Promise<unknown>): void {
  promise.catch((thrown: unknown) => {
    setImmediate(() => {
      throw new Error(`${name} failed unexpectedly`, { cause: thrown })
    })
  })
}
