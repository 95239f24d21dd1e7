// SPDX-License-Identifier: Apache-2.0
import { stripComments } from './strip-comments.ts'

const FILE_NAME = /^[a-z0-9]+(?:-[a-z0-9]+)*(?:\.[a-z0-9]+(?:-[a-z0-9]+)*)*\.(?:ts|c|h)$/
const DIRECTORY_NAME = /^\.?[a-z0-9]+(?:-[a-z0-9]+)*$/
/** Words that do not describe a file's contents, either alone or as part of a name. */
const VAGUE_WORDS = new Set(['utils', 'util', 'helpers', 'helper', 'misc'])
/** Names that are descriptive only with a qualifier, as in `pool-index`. */
const VAGUE_NAMES = new Set(['common', 'manager', 'index'])

/** Returns a message for each file or directory name in a source path that is vague or not in kebab-case. */
export function checkPathNames(path: string): string[] {
  const parts = path.split('/')
  const file = parts.pop() ?? ''
  const names = [...parts, file.replace(/\..*/, '')]
  const vague = names.filter((name) => VAGUE_NAMES.has(name) || name.split('-').some((word) => VAGUE_WORDS.has(word)))
  return [
    ...vague.map((name) => `'${name}' is too vague: name the file or directory after what it implements`),
    ...(FILE_NAME.test(file) ? [] : ['the file name is not in kebab-case']),
    ...parts.filter((part) => !DIRECTORY_NAME.test(part)).map((part) => `directory '${part}' is not in kebab-case`),
  ]
}

/** Forbidden TypeScript constructs, each with a message that names the alternative. */
const FORBIDDEN: readonly (readonly [RegExp, string])[] = [
  [/^export default\b/m, 'a default export: use a named export'],
  [/^\s*(?:export\s+)?(?:declare\s+)?(?:const\s+)?enum\s+\w/m, 'an enum: use a union of string literals'],
  [/(?:[:<|&]\s*|\bas\s+|,\s*(?=any\s*>)|\btype \w+ = )any\b/, 'the type any: use unknown and narrow it'],
  [/\binterface\s+I[A-Z][a-z]/, 'an I before an interface name: remove the prefix'],
  [/\bthis\._\w|^\s*(?:private|protected)\s/m, 'an underscore, private or protected member: use #name'],
  [/@ts-(?:ignore|nocheck|expect-error)\b/, 'a suppressed type error: fix the type'],
]
/** The one file whose subject is type errors. */
const TYPE_ERRORS_TEST = 'test/conventions/type-errors.test.ts'
const TODO_MARKER = /\b(?:TODO|FIXME|XXX|HACK)\b/

/** Returns a message for each forbidden construct or to-do marker in a TypeScript source. */
export function checkForbiddenSyntax(path: string, source: string): string[] {
  const code = stripComments(source)
  const directives = path === TYPE_ERRORS_TEST ? '' : extractTsDirectives(source)
  const found = FORBIDDEN.filter(([pattern]) => pattern.test(code) || pattern.test(directives))
  return [...found.map(([, message]) => `has ${message}`), ...checkTodoMarkers(path, source)]
}

/** Checks that a text file has no to-do marker. Open work is tracked in issues, not on the main branch. */
export function checkTodoMarkers(_path: string, source: string): string[] {
  const word = TODO_MARKER.exec(source)
  return word ? [`contains ${word[0]}: finish the work or open an issue`] : []
}

function extractTsDirectives(source: string): string {
  return [...source.matchAll(/@ts-[a-z-]+/g)].join('\n')
}
