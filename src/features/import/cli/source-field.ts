// SPDX-License-Identifier: Apache-2.0
/** Reads the fields of another load balancer's objects, and tracks them so that none is dropped silently. */

import { createUsageError } from '../../../cli/exit-codes-and-output.ts'
import { formatFieldPath, formatFileLine, type Problem } from '../../../lib/config-problem.ts'
import { type KubeObject, toObjectRef } from '../../../lib/kube-object.ts'
import { getNestedField, isRecord } from '../../../lib/unstructured.ts'
import { quoteUserString } from '../../../model/message-format.ts'
import { type Ip, parseIp } from '../../../net/ip.ts'

/** The objects to import. `locate` adds the file and line to a problem, unless the objects come from a cluster. */
export type ImportInput = Readonly<{
  objects: readonly KubeObject[]
  /** Namespace of the objects to generate. */
  namespace: string
  /** Names the documents from which another program may create a LoadBalancer Service, such as HelmReleases. */
  serviceGenerators?: readonly string[]
  locate(problem: Problem): Problem
}>

type Source = Readonly<{ object: KubeObject; input: ImportInput; readPaths: Set<string> }>

export const MAX_UINT8 = 255
export const MAX_UINT16 = 65_535
export const MAX_UINT32 = 4_294_967_295

/**
 * Formats a problem as `file:line: Kind name field: message`, without the parts that are unknown. An object of a
 * cluster has no file, so its namespace identifies it instead.
 */
export function formatInputProblem(problem: Problem): string {
  const { kind, namespace, name } = problem.object
  const position = formatFileLine(problem)
  const objectName = !position && namespace ? `${namespace}/${name}` : name
  const subject = [kind, objectName, problem.field].filter(Boolean).join(' ')
  const advice = position ? '' : '. Correct the object, or import from files that leave it out'
  return [position, subject, problem.message + advice].filter(Boolean).join(': ')
}

/**
 * One field of an input object, which may be absent. A value of the wrong type throws a usage error with file, line and
 * field. Unlike the errors of FieldReader, it does not show that value, which may be a BGP password.
 */
export class SourceField {
  readonly value: unknown
  readonly #source: Source
  readonly #path: readonly (string | number)[]

  /** Creates a field. Other modules start with `fromObject`. */
  constructor(source: Source, path: readonly (string | number)[], value: unknown) {
    this.#source = source
    this.#path = path
    this.value = value ?? undefined
  }

  /** Returns the root of an object. */
  static fromObject(object: KubeObject, input: ImportInput): SourceField {
    return new SourceField({ object, input, readPaths: new Set() }, [], object)
  }

  get object(): KubeObject {
    return this.#source.object
  }

  get path(): string {
    return formatFieldPath(this.#path)
  }

  get isSet(): boolean {
    return this.value !== undefined
  }

  /** Returns a nested field, and records that it was read. */
  get(key: string, ...rest: readonly string[]): SourceField {
    if (this.isSet && !isRecord(this.value)) this.fail('expected an object')
    const child = new SourceField(this.#source, [...this.#path, key], getNestedField(this.value, key))
    this.#source.readPaths.add(child.path)

    const [next, ...others] = rest
    return next === undefined ? child : child.get(next, ...others)
  }

  getItems(): readonly SourceField[] {
    if (!this.isSet) return []
    if (!Array.isArray(this.value)) this.fail('expected a list')
    return this.value.map((item, index) => new SourceField(this.#source, [...this.#path, index], item))
  }

  getEntries(): readonly (readonly [string, SourceField])[] {
    if (!this.isSet) return []
    if (!isRecord(this.value)) this.fail('expected an object')
    return Object.keys(this.value)
      .toSorted()
      .map((key) => [key, this.get(key)])
  }

  /** Returns the text, or '' if the field is absent. */
  getString(): string {
    const value = this.value ?? ''
    return typeof value === 'string' ? value : this.fail('expected text; put the value in quotes')
  }

  getBoolean(): boolean {
    const value = this.value ?? false
    return typeof value === 'boolean' ? value : this.fail('expected true or false')
  }

  /** Returns a whole number from `min` to `max`. The field is required unless there is a `fallback`. */
  getInteger(min: number, max: number, fallback?: number): number {
    const value = this.value ?? fallback
    const isValid = typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max
    return isValid ? value : this.fail(`expected a whole number from ${min} to ${max}`)
  }

  /** Parses the field, or `text` if that is a part of it, as an IP address. */
  getIp(text = this.getString()): Ip {
    return parseIp(text.trim()) ?? this.reject(text, 'an IP address')
  }

  /** Returns the nested fields that were never read. */
  listUnread(): readonly SourceField[] {
    if (Array.isArray(this.value)) return this.getItems().flatMap((item) => item.listUnread())
    if (!isRecord(this.value)) return []

    return Object.entries(this.value).flatMap(([key, value]) => {
      const child = new SourceField(this.#source, [...this.#path, key], value)
      if (this.#source.readPaths.has(child.path)) return child.listUnread()
      return child.isSet ? child : []
    })
  }

  /** Records all nested fields as read, because a note covers the whole field. */
  skip(): void {
    // `listUnread` stops at the first unread level, so each round marks one more level.
    for (let unread = this.listUnread(); unread.length > 0; unread = this.listUnread()) {
      for (const { path } of unread) this.#source.readPaths.add(path)
    }
  }

  /** Throws a usage error that quotes `text`, which must not be secret. */
  reject(text: string, expected: string): never {
    const hint = /\$[{(]|\{\{/.test(text) ? '; substitute the placeholder first' : ''
    this.fail(`${quoteUserString(text)} is not ${expected}${hint}`)
  }

  /** Throws a usage error with the position of this field. */
  fail(message: string): never {
    const { object, input } = this.#source
    const problem = { object: toObjectRef(object), field: this.path, code: 'schema', message, transient: false }
    throw createUsageError(formatInputProblem(input.locate({ ...problem, severity: 'error' })))
  }
}
