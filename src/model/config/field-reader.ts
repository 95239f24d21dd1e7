// SPDX-License-Identifier: Apache-2.0
import type { ObjectRef, Problem } from '../../lib/config-problem.ts'
import { isRecord } from '../../lib/unstructured.ts'
import type { Labels } from '../label-selector.ts'
import { quoteUserString } from '../message-format.ts'

type Field<Section> = keyof Section & string
type ItemOf<List> = List extends readonly (infer Item)[] ? Item : never

/**
 * Reads typed fields from one section of an unstructured Kubernetes object. A field of the wrong type is recorded as a
 * problem and treated as absent. `Section` is the type that the section should have, and supplies the field names.
 */
export class FieldReader<Section> {
  readonly #fields: Readonly<Record<string, unknown>>
  readonly #path: string
  readonly #errors: FieldErrorCollector

  constructor(value: unknown, path: string, errors: FieldErrorCollector) {
    this.#fields = isRecord(value) ? value : {}
    this.#path = path
    this.#errors = errors

    const isAbsent = value === undefined || value === null
    if (!isAbsent && !isRecord(value)) errors.add(path, 'an object', value)
  }

  getString(key: Field<Section>): string | undefined {
    const value = this.#get(key)
    if (value === undefined || typeof value === 'string') return value
    this.#reportField(key, 'text', value)
    return undefined
  }

  getBoolean(key: Field<Section>): boolean | undefined {
    const value = this.#get(key)
    if (value === undefined || typeof value === 'boolean') return value
    this.#reportField(key, 'true or false', value)
    return undefined
  }

  /** Reads an enum field. An empty string is treated as absent, as in Kubernetes. */
  getEnum<T extends string>(key: Field<Section>, allowed: readonly T[]): T | undefined {
    const value = this.#get(key)
    if (value === undefined || value === '') return undefined

    const match = allowed.find((candidate) => candidate === value)
    if (match === undefined) this.#reportField(key, allowed.join(' or '), value)
    return match
  }

  /** Reads a TCP or UDP port from 1 to 65535. */
  getPort(key: Field<Section>): number | undefined {
    return this.getInteger(key, { min: 1, max: 65535, what: 'a port' })
  }

  /** Reads an integer from `min` to `max`, inclusive. */
  getInteger(
    key: Field<Section>,
    { min, max, what = 'a whole number' }: Readonly<{ min: number; max: number; what?: string }>,
  ): number | undefined {
    const value = this.#get(key)
    if (value === undefined) return undefined

    const isInteger = typeof value === 'number' && Number.isInteger(value)
    if (isInteger && value >= min && value <= max) return value

    this.#reportField(key, `${what} from ${min} to ${max}`, value)
    return undefined
  }

  /** Reads a port, returning null if the field is absent or 0, which Kubernetes uses for unset. */
  getOptionalPort(key: Field<Section>): number | null {
    return this.#get(key) === 0 ? null : (this.getPort(key) ?? null)
  }

  /** Reads a required port. Records a problem and returns 0 if the field is missing or invalid. */
  getRequiredPort(key: Field<Section>): number {
    if (this.#get(key) === undefined) this.#reportField(key, 'a port from 1 to 65535', undefined)
    return this.getPort(key) ?? 0
  }

  /** Returns whether the field is set, even if its value is invalid. */
  has(key: Field<Section>): boolean {
    return this.#get(key) !== undefined
  }

  getLabels(key: Field<Section>): Labels {
    const value = this.#get(key)
    if (value === undefined) return {}
    if (isLabels(value)) return value

    this.#reportField(key, 'a map of strings', value)
    return {}
  }

  getStrings(key: Field<Section>): readonly string[] {
    return this.#getItems(key).flatMap((value, index) => {
      if (typeof value === 'string') return [value]
      this.#errors.add(`${this.#path}.${key}[${index}]`, 'text', value)
      return []
    })
  }

  getSection<Key extends Field<Section>>(key: Key): FieldReader<NonNullable<Section[Key]>> {
    return new FieldReader(this.#get(key), `${this.#path}.${key}`, this.#errors)
  }

  getSections<Key extends Field<Section>>(key: Key): readonly FieldReader<ItemOf<Section[Key]>>[] {
    return this.#getItems(key).flatMap((value, index) => {
      const path = `${this.#path}.${key}[${index}]`
      if (isRecord(value)) return [new FieldReader(value, path, this.#errors)]
      this.#errors.add(path, 'an object', value)
      return []
    })
  }

  /** Records that a field of the right type has an invalid value. */
  reportInvalid(key: Field<Section> | `${Field<Section>}[${number}]`, expected: string, value: string): void {
    this.#reportField(key, expected, value)
  }

  #getItems(key: string): readonly unknown[] {
    const value = this.#get(key)
    if (value === undefined) return []
    if (Array.isArray(value)) return value

    this.#reportField(key, 'a list', value)
    return []
  }

  /**
   * Returns the value of a field. `null` is treated as absent, as in the API server, and inherited properties are
   * ignored.
   */
  #get(key: string): unknown {
    return Object.hasOwn(this.#fields, key) ? (this.#fields[key] ?? undefined) : undefined
  }

  #reportField(key: string, expected: string, value: unknown): void {
    this.#errors.add(`${this.#path}.${key}`, expected, value)
  }
}

/** Collects the field validation errors of one Kubernetes object. */
export class FieldErrorCollector<Code extends string = string> {
  readonly problems: Problem[] = []
  readonly #object: ObjectRef

  constructor(object: ObjectRef) {
    this.#object = object
  }

  /** Records a schema error for a field whose value is not what `expected` describes. */
  add(field: string, expected: string, value: unknown): void {
    this.error('schema', field, `The value is ${describeValue(value)}, but must be ${expected}. Correct it.`)
  }

  error(code: Code | 'schema', field: string, message: string): void {
    this.problems.push({ severity: 'error', object: this.#object, field, code, message, transient: false })
  }
}

function isLabels(value: unknown): value is Labels {
  if (!isRecord(value)) return false
  for (const key in value) {
    if (typeof value[key] !== 'string') return false
  }
  return true
}

function describeValue(value: unknown): string {
  if (value === undefined || value === null) return 'empty'
  if (typeof value === 'object') return Array.isArray(value) ? 'a list' : 'an object'
  return typeof value === 'string' ? `the text ${quoteUserString(value)}` : JSON.stringify(value)
}
