// SPDX-License-Identifier: Apache-2.0
/** Renders kubectl's JSONPath templates: text, `{.path}`, `{"literal"}` and `{range .path}…{end}`. */
import { isRecord } from '../lib/unstructured.ts'
import { createTemplateError, parseExpression, QUOTED, type Selector } from './jsonpath-expression.ts'

/** A node prints the values that it selects. If it is a range, it renders its `body` for each of them instead. */
type TemplateNode = Readonly<{ select: Selector; body?: readonly TemplateNode[] }>

/** Matches an action in braces, which may contain quoted braces, or the text between two actions. */
const TOKEN = new RegExp(`\\{((?:${QUOTED}|[^{}"'])*)\\}|[^{]+|\\{`, 'g')

/**
 * Renders a template for a JSON-compatible value. As in kubectl, several results are separated by spaces and a missing
 * field prints nothing. Throws a usage error for a template that is invalid, or that does not fit the value.
 */
export function renderJsonPathTemplate(template: string, root: unknown): string {
  return renderNodes(parseTemplate(template), JSON.parse(JSON.stringify(root, sortKeys)))
}

/** `current` is the item of the innermost range, or the root outside of any range. */
function renderNodes(nodes: readonly TemplateNode[], current: unknown): string {
  const parts = nodes.map(({ select, body }) => {
    const results = select([current])
    return body ? results.map((item) => renderNodes(body, item)).join('') : results.map(formatResult).join(' ')
  })
  return parts.join('')
}

/** Parses a template into a tree. An action is what stands between braces. Throws a usage error. */
function parseTemplate(template: string): readonly TemplateNode[] {
  const root: TemplateNode[] = []
  // The stack holds the root and the body of each range whose {end} is still to come.
  const stack = [root]

  for (const [token, rawAction] of template.matchAll(TOKEN)) {
    if (token === '{') throw createTemplateError('a { is not closed')

    const nodes = stack.at(-1) ?? root
    const action = rawAction?.trim()
    const isPlainText = action === undefined
    if (isPlainText) {
      nodes.push({ select: () => [token] })
    } else if (/^range\b/.test(action)) {
      const body: TemplateNode[] = []
      nodes.push({ select: parseExpression(action.slice('range'.length)), body })
      stack.push(body)
    } else if (action === 'end') {
      if (nodes === root) throw createTemplateError('{end} has no {range}')
      stack.pop()
    } else {
      nodes.push({ select: parseExpression(action) })
    }
  }

  if (stack.length > 1) throw createTemplateError('{range} has no {end}')
  return root
}

/** kubectl prints the fields of an object in the order of their names. */
function sortKeys(_key: string, value: unknown): unknown {
  return isRecord(value) ? Object.fromEntries(Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1))) : value
}

function formatResult(result: unknown): string {
  if (typeof result === 'string') return result

  // Go's JSON encoder escapes the special characters of HTML.
  return JSON.stringify(result).replaceAll(/[<>&]/g, (character) => `\\u00${character.charCodeAt(0).toString(16)}`)
}
