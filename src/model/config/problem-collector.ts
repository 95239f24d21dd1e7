// SPDX-License-Identifier: Apache-2.0

import { compareStrings } from '../../lib/compare.ts'
import type { ObjectRef, Problem } from '../../lib/config-problem.ts'
import { getObjectRefKey } from '../../lib/kube-object.ts'
import type { ConfigProblemCode } from './problem-codes.ts'

/**
 * Reports the configuration problems of one object. `field` is the path as a user would write it, or '' if no field
 * applies.
 */
export type ProblemReporter = Readonly<{
  error(code: ConfigProblemCode, field: string, message: string): void
  /** Reports an error that would be resolved by another object that might not have been created yet. */
  transient(code: ConfigProblemCode, field: string, message: string): void
  warning(code: ConfigProblemCode, field: string, message: string): void
}>

/** Collects all problems of a configuration, so that a user sees them all at once. */
export class ProblemCollector {
  readonly #namespace: string
  readonly #problems: Problem[] = []

  /** Creates a collector for a configuration whose objects are in `namespace`. */
  constructor(namespace: string) {
    this.#namespace = namespace
  }

  forObject(object: ObjectRef): ProblemReporter {
    const add = (severity: Problem['severity'], { transient = false } = {}): ProblemReporter['error'] => {
      return (code, field, message) => {
        this.#problems.push({ severity, object, field, code, message, transient })
      }
    }

    return { error: add('error'), transient: add('error', { transient: true }), warning: add('warning') }
  }

  /** Returns a reporter for the object of this kind and name in the configuration's namespace. */
  forName(kind: string, name: string): ProblemReporter {
    return this.forObject({ kind, namespace: this.#namespace, name })
  }

  /** Returns all problems sorted by object. The problems of one object are in the order in which they were found. */
  list(): readonly Problem[] {
    return this.#problems.toSorted((a, b) => compareStrings(getObjectRefKey(a.object), getObjectRefKey(b.object)))
  }
}
