// SPDX-License-Identifier: Apache-2.0
import type { ProblemReporter } from './problem-collector.ts'

/**
 * Reports a duplicateEntry error for each list entry whose key equals that of an earlier entry. `field` is the path of
 * the list, and `what` names an entry in the message.
 */
export function reportDuplicateListEntries(
  keys: readonly string[],
  field: string,
  options: { reporter: Pick<ProblemReporter, 'error'>; what: string },
): void {
  const firstIndexes = new Map<string, number>()
  for (const [index, key] of keys.entries()) {
    const first = firstIndexes.get(key)
    if (first === undefined) {
      firstIndexes.set(key, index)
    } else {
      const message = `This ${options.what} is the same as ${field}[${first}]. Remove one of the two.`
      options.reporter.error('duplicateEntry', `${field}[${index}]`, message)
    }
  }
}
