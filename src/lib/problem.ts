// SPDX-License-Identifier: Apache-2.0
import type { Diagnostic } from './diagnostic.ts'

/** A user's mistake, as a value for the log, the webhook, ConfigurationState, `check` and `simulate`. */
export type ObjectRef = Readonly<{ kind: string; namespace: string; name: string }>

export type Problem = Diagnostic &
  Readonly<{
    severity: 'error' | 'warning'
    object: ObjectRef
    /** Path of the wrong field as a user would write it (`spec.addresses[1]`); '' if there is none. */
    field: string
    /** Whether a missing object may still solve it (an alias, a Secret, a profile). */
    transient: boolean
    /** Place of the field, known for objects from files. `line` and `column` count from 1. */
    file?: string
    line?: number
    column?: number
  }>

/** Returns a problem that concerns no object, or one that has no readable name. */
export function generalProblem(severity: Problem['severity'], code: string, message: string): Problem {
  return { severity, object: { kind: '', namespace: '', name: '' }, field: '', code, message, transient: false }
}

/** The path as a user would write it, as in `spec.addresses[1]` and `matchLabels["example.com/zone"]`. */
export function fieldText(path: readonly (string | number)[]): string {
  return path.reduce<string>((text, part) => {
    if (typeof part === 'number') return `${text}[${part}]`
    if (!/^[\w-]{1,64}$/.test(part)) return `${text}[${JSON.stringify(part.slice(0, 64))}]`
    return text === '' ? part : `${text}.${part}`
  }, '')
}

/** One line for a person: the object and its field, or the file and line, and what is wrong. */
export function sentenceOf(problem: Problem): string {
  const { object, field, message } = problem
  const words = object.kind === '' ? [fileLineOf(problem)] : [object.kind, object.name, field]
  const place = words.filter((word) => word !== '').join(' ')
  return place === '' ? message : `${place}: ${message}`
}

/** `file:line`; '' for a problem that is not from a file. */
export function fileLineOf({ file = '', line }: Problem): string {
  return line === undefined ? file : `${file}:${line}`
}
