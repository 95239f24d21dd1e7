// SPDX-License-Identifier: Apache-2.0

import { formatFileLine, formatProblem, type Problem } from '../lib/config-problem.ts'
import type { Log } from '../lib/log.ts'
import type { LogFields } from '../lib/log-fields.ts'

/** Code of the warning that reports which part of the configuration is stale because of an error. */
export const STALE_CONFIG_CODE = 'staleConfig'

/**
 * Logs each configuration problem once when it appears and once when it is resolved, however often the same list is
 * reported.
 *
 * A problem is not logged as resolved if only its message has changed. A message may contain a hint that depends on
 * other objects, so the message can change while the problem persists.
 */
export class ConfigProblemLogger {
  readonly #log: Log
  readonly #locate: (problem: Problem) => Problem
  #previous: ReadonlyMap<string, Problem> = new Map()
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
    const current = new Map(problems.map((problem) => [computeFingerprint(problem), problem]))
    for (const [key, problem] of current) {
      if (!this.#previous.has(key)) this.#logProblem(this.#locate(problem))
    }

    const failingLocations = new Set(problems.map(buildLocationKey))
    for (const [key, problem] of this.#previous) {
      const persists = current.has(key) || failingLocations.has(buildLocationKey(problem))
      if (persists) continue

      // A stale-configuration warning is logged at debug level both when it appears and when it is resolved.
      const logAtLevel = problem.code === STALE_CONFIG_CODE ? this.#log.debug : this.#log.info
      logAtLevel?.(`problem solved: ${problem.message}`, buildLogFields(problem))
    }

    this.#previous = current
  }

  #logProblem(problem: Problem): void {
    const { severity, code, message } = problem
    const fields = buildLogFields(problem)

    if (severity === 'error') {
      this.#errors++
      this.#log.error(message, fields)
    } else if (code === STALE_CONFIG_CODE) {
      // Stale-configuration warnings are logged at debug level, because the errors that cause them are logged
      // separately.
      this.#log.debug?.(message, fields)
    } else {
      this.#log.warn(message, fields)
    }
  }
}

function buildLogFields(problem: Problem): LogFields {
  const { code, field, file, line } = problem
  const object = formatObjectName(problem)
  return {
    code,
    ...(object && { object }),
    ...(field && { field }),
    ...(file && { file }),
    ...(line && { line }),
  }
}

/**
 * Returns the message of the first configuration error, or '' if there is none. Errors are sorted by object kind and
 * name, so that their order in the input does not matter.
 */
export function formatFirstConfigError(problems: readonly Problem[]): string {
  const errors = problems.filter(({ severity }) => severity === 'error')
  return errors.map(formatProblem).toSorted()[0] ?? ''
}

/** Maximum number of error messages in one ConfigurationState. The log contains all of them. */
const MAX_SUMMARY_MESSAGES = 20

/**
 * Formats the configuration errors and the resulting warnings about stale configuration, one per line. Returns '' if
 * there are no errors.
 */
export function formatConfigErrorSummary(problems: readonly Problem[]): string {
  const errors = problems.filter(({ severity, code }) => severity === 'error' || code === STALE_CONFIG_CODE)
  const lines = errors.slice(0, MAX_SUMMARY_MESSAGES).map(formatProblem)
  if (errors.length > MAX_SUMMARY_MESSAGES) lines.push(`and ${errors.length - MAX_SUMMARY_MESSAGES} more, see the log`)
  return lines.join('\n')
}

function formatObjectName({ object: { kind, namespace, name } }: Problem): string {
  return [kind, namespace, name].filter((part) => part !== '').join('/')
}

function computeFingerprint(problem: Problem): string {
  return `${buildLocationKey(problem)} ${problem.message}`
}

/**
 * Builds a key from the location and code of a problem. The location is the object, regardless of the file that
 * contains it, or the file and line if there is no object.
 */
function buildLocationKey(problem: Problem): string {
  return `${formatObjectName(problem) || formatFileLine(problem)} ${problem.field} ${problem.code}`
}
