// SPDX-License-Identifier: Apache-2.0
/**
 * Parses the expressions of kubectl's JSONPath dialect, and refuses anything else. The libraries for JSONPath implement
 * other dialects, and select nothing for syntax that they do not know.
 */
import { isRecord, tryParseJson } from '../lib/unstructured.ts'
import { createUsageError } from './exit-codes-and-output.ts'

/** Maps the values that a path has selected so far to those that its next step selects. Throws a usage error. */
export type Selector = (values: readonly unknown[]) => readonly unknown[]

/** The pattern of a string in double or single quotes. */
export const QUOTED = String.raw`"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'`

/** Matches one step of a path: `.name` or `..name`, `[?(condition)]`, or `[subscripts]`. */
const STEP = new RegExp(String.raw`^(?:(\.\.?)(\*|(?:[\w/:-]|\\.)+)|\[\?\(((?:${QUOTED}|[^"')])+)\)\]|\[([^\]]+)\])`)
const COMPARISON = /^([^!<>=]+)([=!]=|[<>]=?)(.+)$/
const SLICE = /^(-?\d+)?:(-?\d+)?(?::([1-9]\d*)?)?$/

/** Parses a string, number or boolean, or a path. Both `$` and `@` mean the current value. Throws a usage error. */
export function parseExpression(text: string): Selector {
  const expression = text.trim()
  const literal = tryParseJson(convertSingleQuotes(expression))
  if (literal !== undefined && typeof literal !== 'object') return () => [literal]

  const steps: Selector[] = []
  for (let rest = expression.replace(/^[$@]/, ''); rest !== '';) {
    const [step, dots, name, condition, subscripts = ''] = STEP.exec(rest) ?? []
    if (!step) throw createTemplateError(`"${rest}" is not supported; expected .field, [index] or [?(condition)]`)
    rest = rest.slice(step.length)

    if (dots === '..') steps.push((values) => values.flatMap(listSelfAndDescendants))
    if (name) steps.push(selectField(name))
    else if (condition) steps.push(parseFilter(condition))
    else steps.push(parseUnion(subscripts))
  }
  return (values) => steps.reduce((selected, step) => step(selected), values)
}

/** Creates the usage error for a template. */
export function createTemplateError(reason: string): Error {
  return createUsageError(`invalid JSONPath template: ${reason}`)
}

/** Rewrites a string in single quotes as JSON, and returns other text unchanged. */
function convertSingleQuotes(text: string): string {
  const content = /^'((?:[^'\\]|\\.)*)'$/.exec(text)?.[1]
  if (content === undefined) return text

  const replacements: Readonly<Record<string, string>> = { '"': '\\"', "\\'": "'" }
  return `"${content.replaceAll(/\\.|"/g, (match) => replacements[match] ?? match)}"`
}

function listChildren(value: unknown): readonly unknown[] {
  return value instanceof Object ? Object.values(value) : []
}

function listSelfAndDescendants(value: unknown): readonly unknown[] {
  return [value, ...listChildren(value).flatMap(listSelfAndDescendants)]
}

function selectField(escapedName: string): Selector {
  if (escapedName === '*') return (values) => values.flatMap(listChildren)

  const name = escapedName.replaceAll('\\', '')
  return (values) => values.flatMap((value) => (isRecord(value) && Object.hasOwn(value, name) ? [value[name]] : []))
}

/** Returns a selector that applies `select` to each list. It skips null, and refuses any other value. */
function selectInLists(source: string, select: Selector): Selector {
  return (values) =>
    values.flatMap((value) => {
      if (Array.isArray(value)) return select(value)
      if (value === null) return []
      throw createTemplateError(`[${source}] needs a list, but found a value of type ${typeof value}`)
    })
}

function parseUnion(subscripts: string): Selector {
  const selectors = subscripts.split(',').map((subscript) => parseSubscript(subscript.trim()))
  return (values) => selectors.flatMap((select) => select(values))
}

/** Parses `'name'`, an index, `*` or `start:end:step`. As in kubectl, a dot in the name separates two fields. */
function parseSubscript(subscript: string): Selector {
  const name = /^'(.*)'$/.exec(subscript)?.[1]
  if (name !== undefined) return parseExpression(`.${name}`)

  if (/^-?\d+$/.test(subscript)) {
    return selectInLists(subscript, (items) => {
      const item = items.at(Number(subscript))
      if (item === undefined) throw createTemplateError(`[${subscript}] is outside a list of length ${items.length}`)
      return [item]
    })
  }

  // `*` means the same as the slice `:`, which selects all items.
  const [slice, start = 0, end = Infinity, step = 1] = SLICE.exec(subscript === '*' ? ':' : subscript) ?? []
  if (!slice) throw createTemplateError(`[${subscript}] is not supported; expected an index, a slice, * or 'name'`)
  return selectInLists(subscript, (items) =>
    items.slice(Number(start), Number(end)).filter((_, index) => index % Number(step) === 0),
  )
}

/** Parses a comparison, or a path that must exist. An item that lacks a compared field never matches. */
function parseFilter(condition: string): Selector {
  const [, leftText = condition, operator, rightText = ''] = COMPARISON.exec(condition) ?? []
  const selectLeft = parseExpression(leftText)
  const selectRight = parseExpression(rightText)

  const matches = (item: unknown): boolean => {
    const left = selectLeft([item])
    const right = selectRight([item])
    if (!operator || left.length === 0 || right.length === 0) return !operator && left.length > 0

    const order = left.length === 1 && right.length === 1 ? compare(left[0], right[0]) : undefined
    if (order === undefined) throw createTemplateError(`(${condition}) must compare two single values of one type`)

    // An operator spells out the orders that it accepts: `<=` contains both `<` and `=`.
    return operator === '!=' ? order !== '=' : operator.includes(order)
  }
  return selectInLists(`?(${condition})`, (items) => items.filter(matches))
}

/** Returns how `left` relates to `right`, or undefined if their types do not allow a comparison. */
function compare(left: unknown, right: unknown): '=' | '<' | '>' | 'unordered' | undefined {
  if (left === right) return '='
  if (left === null || right === null) return 'unordered'
  if (typeof left !== typeof right || typeof left === 'object') return undefined

  const isLess = typeof left === 'string' && typeof right === 'string' ? left < right : Number(left) < Number(right)
  return isLess ? '<' : '>'
}
