// SPDX-License-Identifier: Apache-2.0
/** Renders kubectl's JSONPath templates: text, `{.path}`, `{"literal"}` and `{range .path}…{end}`. */
import { JSONPath } from 'jsonpath-plus'
import { getErrorMessage } from '../lib/errors.ts'
import { tryParseJson } from '../lib/unstructured.ts'
import { createUsageError } from './exit-codes-and-output.ts'

/** A node is literal `text`, a `path` whose results are printed, or a range, which has both a `path` and a `body`. */
type TemplateNode = Readonly<{ text: string } | { path: string; body?: readonly TemplateNode[] }>

/** Matches an action in braces, which may contain quoted braces, or the text between two actions. */
const TOKEN = /\{((?:"(?:[^"\\]|\\.)*"|[^{}"])*)\}|[^{]+|\{/g

/**
 * Renders a template for a JSON-compatible value. As in kubectl, several results are separated by spaces and a missing
 * field prints nothing. Throws a usage error for an invalid template.
 */
export function renderJsonPathTemplate(template: string, root: unknown): string {
  // `current` is the item of the innermost range, or the root outside of any range.
  const renderNodes = (nodes: readonly TemplateNode[], current: unknown): string =>
    nodes.map((node) => renderNode(node, current)).join('')

  const renderNode = (node: TemplateNode, current: unknown): string => {
    if ('text' in node) return node.text

    const { path, body: rangeBody } = node
    const isAbsolute = path.startsWith('$')
    const results = evaluatePath(path, isAbsolute ? root : current)

    if (rangeBody) return results.map((item) => renderNodes(rangeBody, item)).join('')
    return results.map(formatResult).join(' ')
  }

  return renderNodes(parseTemplate(template), root)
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
      nodes.push({ text: token })
    } else if (action.startsWith('"')) {
      nodes.push({ text: parseLiteral(action) })
    } else if (action.startsWith('range ')) {
      const body: TemplateNode[] = []
      nodes.push({ path: action.slice('range '.length).trim(), body })
      stack.push(body)
    } else if (action === 'end') {
      if (nodes === root) throw createTemplateError('{end} has no {range}')
      stack.pop()
    } else {
      nodes.push({ path: action })
    }
  }

  if (stack.length > 1) throw createTemplateError('{range} has no {end}')
  return root
}

function parseLiteral(action: string): string {
  const text = tryParseJson(action)
  if (typeof text === 'string') return text
  throw createTemplateError(`${action} is not a quoted string`)
}

/** Returns the values that a path selects in `json`. As in kubectl, the leading `$` or `@` and the dot are optional. */
function evaluatePath(path: string, json: unknown): readonly unknown[] {
  const relative = path.replace(/^[$@]/, '')
  if (relative === '' || relative === '.') return [json]
  if (typeof json !== 'object' || json === null) return []

  const separator = /^[.[]/.test(relative) ? '' : '.'
  // kubectl accepts [-1] for the last item. JSONPath has no negative indexes, but the slice [-1:] means the same.
  const expression = `$${separator}${relative.replaceAll('[-1]', '[-1:]')}`
  try {
    return JSONPath<unknown[]>({ path: expression, json, eval: 'safe' })
  } catch (error) {
    throw createTemplateError(`{${path}}: ${getErrorMessage(error)}`)
  }
}

function formatResult(result: unknown): string {
  return typeof result === 'string' ? result : (JSON.stringify(result) ?? '')
}

function createTemplateError(reason: string): Error {
  return createUsageError(`invalid JSONPath template: ${reason}`)
}
