// SPDX-License-Identifier: Apache-2.0
import type { Diagnostic } from './diagnostic.ts'

/** Reference to a Kubernetes object by kind, namespace and name. */
export type ObjectRef = Readonly<{ kind: string; namespace: string; name: string }>

/**
 * A configuration error or warning, as reported in the log, the webhook, ConfigurationState, `check` and `simulate`.
 */
export type Problem = Diagnostic &
  Readonly<{
    severity: 'error' | 'warning'
    /** The object whose annotation acknowledges this warning, as `Kind name`. Only `check` sets it. */
    acknowledgedBy?: string
    object: ObjectRef
    /** Path of the invalid field, such as `spec.addresses[1]`, or '' if the problem concerns no field. */
    field: string
    /**
     * Whether the problem may resolve itself once a missing object (a community alias, Secret or BFD profile) is
     * created.
     */
    transient: boolean
    /** Position of the field, for objects loaded from files. `line` and `column` are 1-based. */
    file?: string
    line?: number
    column?: number
  }>

/** Creates a configuration error or warning that concerns no object, or an object without a readable name. */
export function createProblemWithoutObject(severity: Problem['severity'], code: string, message: string): Problem {
  return { severity, object: { kind: '', namespace: '', name: '' }, field: '', code, message, transient: false }
}

/** Formats a field path for users, such as `spec.addresses[1]` or `matchLabels["example.com/zone"]`. */
export function formatFieldPath(path: readonly (string | number)[]): string {
  return path.reduce<string>((text, part) => {
    if (typeof part === 'number') return `${text}[${part}]`
    if (!/^[\w-]{1,64}$/.test(part)) return `${text}[${JSON.stringify(part.slice(0, 64))}]`
    return text === '' ? part : `${text}.${part}`
  }, '')
}

/**
 * Formats a problem as one human-readable line: the object and field, or the file and line, followed by the message.
 */
export function formatProblem(problem: Problem): string {
  const { object, field, message } = problem
  const parts = object.kind === '' ? [formatFileLine(problem)] : [object.kind, object.name, field]
  const location = parts.filter((part) => part !== '').join(' ')
  return location === '' ? message : `${location}: ${message}`
}

/**
 * Formats the position of a configuration error or warning as `file:line`. Returns '' if it is not from a manifest
 * file.
 */
export function formatFileLine({ file = '', line }: Problem): string {
  return line === undefined ? file : `${file}:${line}`
}
