// SPDX-License-Identifier: Apache-2.0
import type { Log } from '../../lib/log.ts'
import type { LogFields } from '../../lib/log-fields.ts'
import { fileLineOf, type Problem, sentenceOf } from '../../lib/problem.ts'

/** Code of the warning that reports which part of the configuration is stale because of an error. */
export const HELD_BACK = 'heldBack'

/**
 * Logs each configuration problem once when it appears and once when it is resolved, however often the same list is
 * reported. A problem whose message has changed is not logged as resolved, because the hint in a message depends on
 * other objects.
 */
export class ProblemLog {
  readonly #log: Log
  readonly #locate: (problem: Problem) => Problem
  #known: ReadonlyMap<string, Problem> = new Map()
  #errors = 0

  constructor(log: Log, locate: (problem: Problem) => Problem) {
    this.#log = log
    this.#locate = locate
  }

  /** The cumulative number of errors that have appeared. */
  get errors(): number {
    return this.#errors
  }

  /**
   * Logs the problems that appeared or were resolved since the last call. `problems` must be the complete current list.
   */
  report(problems: readonly Problem[]): void {
    const current = new Map(problems.map((problem) => [fingerprint(problem), problem]))
    for (const [key, problem] of current) if (!this.#known.has(key)) this.#say(this.#locate(problem))
    const troubled = new Set(problems.map(placeAndCode))
    for (const [key, problem] of this.#known) {
      if (current.has(key) || troubled.has(placeAndCode(problem))) continue
      const at = problem.code === HELD_BACK ? this.#log.debug : this.#log.info
      at?.(`problem solved: ${problem.message}`, aboutOf(problem))
    }
    this.#known = current
  }

  #say(problem: Problem): void {
    const { severity, code, message } = problem
    if (severity === 'error') this.#errors++
    // Stale-configuration warnings are logged at debug level, because the errors that cause them are logged separately.
    const at = severity === 'error' ? this.#log.error : code === HELD_BACK ? this.#log.debug : this.#log.warn
    at?.(message, aboutOf(problem))
  }
}

function aboutOf(problem: Problem): LogFields {
  const { code, field, file, line } = problem
  const object = nameOf(problem)
  return { code, ...(object && { object }), ...(field && { field }), ...(file && { file }), ...(line && { line }) }
}

/**
 * Returns the message of the first error, sorted by kind and name so that the order of the list does not matter.
 * Returns '' if there are no errors.
 */
export function firstErrorOf(problems: readonly Problem[]): string {
  const errors = problems.filter(({ severity }) => severity === 'error')
  return errors.map(sentenceOf).toSorted()[0] ?? ''
}

/** Maximum number of error messages in one ConfigurationState. The log contains all of them. */
const MOST_MESSAGES = 20

/**
 * Formats the errors and the resulting stale-configuration warnings, one per line. Returns '' if there are no errors.
 */
export function summaryOf(problems: readonly Problem[]): string {
  const errors = problems.filter(({ severity, code }) => severity === 'error' || code === HELD_BACK)
  const lines = errors.slice(0, MOST_MESSAGES).map(sentenceOf)
  if (errors.length > MOST_MESSAGES) lines.push(`and ${errors.length - MOST_MESSAGES} more, see the log`)
  return lines.join('\n')
}

function nameOf({ object: { kind, namespace, name } }: Problem): string {
  return [kind, namespace, name].filter((part) => part !== '').join('/')
}

function fingerprint(problem: Problem): string {
  return `${placeAndCode(problem)} ${problem.message}`
}

/**
 * Builds a key from the location and code of a problem. The location is the object, regardless of the file that
 * contains it, or the file and line if there is no object.
 */
function placeAndCode(problem: Problem): string {
  return `${nameOf(problem) || fileLineOf(problem)} ${problem.field} ${problem.code}`
}
