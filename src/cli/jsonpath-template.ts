// SPDX-License-Identifier: Apache-2.0
/** Renders kubectl's JSONPath templates: text, `{.path}`, `{"literal"}` and `{range .path}…{end}`. */
import { JSONPath } from 'jsonpath-plus'
import { getErrorMessage } from '../lib/errors.ts'
import { tryParseJson } from '../lib/unstructured.ts'
import { createUsageError } from './exit-codes-and-output.ts'

type TemplateNode = Readonly<{ text: string } | { path: string; body?: readonly TemplateNode[] }>

/** Matches an action in braces, which may contain quoted braces, or the text between two actions. */
const TOKEN = /\{((?:"(?:[^"\\]|\\.)*"|[^{}"])*)\}|[^{]+|\{/g

/**
 * Renders a template for a JSON-compatible value. As in kubectl, several results are separated by spaces and a missing
 * field prints nothing. Throws a usage error for an invalid template.
 */
export function renderJsonPathTemplate(template: string, value: unknown): string {
  const render = (nodes: readonly TemplateNode[], current: unknown): string =>
    nodes
      .map((node) => {
        if ('text' in node) return node.text
        const { path, body } = node
        const results = evaluatePath(path, path.startsWith('$') ? value : current)
        return body ? results.map((item) => render(body, item)).join('') : results.map(formatResult).join(' ')
      })
      .join('')
  return render(parseTemplate(template), value)
}

function parseTemplate(template: string): readonly TemplateNode[] {
  const root: TemplateNode[] = []
  const open = [root]
  for (const [token, rawAction] of template.matchAll(TOKEN)) {
    const nodes = open.at(-1) ?? root
    const action = rawAction?.trim()
    if (token === '{') throw createTemplateError('a { is not closed')
    if (action === undefined) nodes.push({ text: token })
    else if (action.startsWith('"')) nodes.push({ text: parseLiteral(action) })
    else if (action.startsWith('range ')) {
      const body: TemplateNode[] = []
      nodes.push({ path: action.slice('range '.length).trim(), body })
      open.push(body)
    } else if (action === 'end') {
      if (open.pop() === root) throw createTemplateError('{end} has no {range}')
    } else nodes.push({ path: action })
  }

  if (open.length > 1) throw createTemplateError('{range} has no {end}')
  return root
}

function parseLiteral(action: string): string {
  const text = tryParseJson(action)
  if (typeof text === 'string') return text
  throw createTemplateError(`${action} is not a quoted string`)
}

function evaluatePath(path: string, json: unknown): readonly unknown[] {
  const relative = path.replace(/^[$@]/, '')
  if (relative === '' || relative === '.') return [json]
  if (typeof json !== 'object' || json === null) return []

  // JSONPath has no negative indexes, but kubectl does.
  const expression = `$${/^[.[]/.test(relative) ? '' : '.'}${relative.replaceAll('[-1]', '[-1:]')}`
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
