// SPDX-License-Identifier: Apache-2.0
import type { Log } from '../../lib/log.ts'
import type { LogFields } from '../../lib/log-fields.ts'
import { fileLineOf, type Problem, sentenceOf } from '../../lib/problem.ts'

/** Code of the warning that says which part of the configuration an error holds back. */
export const HELD_BACK = 'heldBack'

/**
 * Logs each problem once when it appears and once when it is solved, however often the same list comes. A problem whose
 * message has changed is not solved: the hint in a message depends on other objects.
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

  /** Number of errors that have appeared so far. */
  get errors(): number {
    return this.#errors
  }

  /** Takes the complete current list. */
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
    // The errors that hold something back have lines of their own.
    const at = severity === 'error' ? this.#log.error : code === HELD_BACK ? this.#log.debug : this.#log.warn
    at?.(message, aboutOf(problem))
  }
}

function aboutOf(problem: Problem): LogFields {
  const { code, field, file, line } = problem
  const object = nameOf(problem)
  return { code, ...(object && { object }), ...(field && { field }), ...(file && { file }), ...(line && { line }) }
}

/** The first error by kind and name, so that the order of the list does not matter; '' without errors. */
export function firstErrorOf(problems: readonly Problem[]): string {
  const errors = problems.filter(({ severity }) => severity === 'error')
  return errors.map(sentenceOf).toSorted()[0] ?? ''
}

/** Most messages in one ConfigurationState; the log has all of them. */
const MOST_MESSAGES = 20

/** The errors and what they hold back, one per line; '' without errors. */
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

/** Identifies the problem of an object by the object, wherever it is stored, and the problem of a file by its place. */
function placeAndCode(problem: Problem): string {
  return `${nameOf(problem) || fileLineOf(problem)} ${problem.field} ${problem.code}`
}
