// SPDX-License-Identifier: Apache-2.0
/**
 * Checks how the sources write output, and that docs/reference/events.md lists the structured log keys. The type
 * checker ensures that log calls use only those keys.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findViolations, readRepoFile } from '../framework/repo-files.ts'

const DIRECT_OUTPUT = /process\.std(?:out|err)\.write|console\./g
/**
 * The only modules that may write to stdout and stderr. The first two strip terminal control sequences, and the third
 * writes no text that comes from outside.
 */
const OUTPUT_MODULES = new Set(['src/lib/terminal-escape.ts', 'src/cli/terminal.ts', 'src/cli/progress.ts'])
const isChecked = (path: string) => /^src\/.*(?<!\.test)\.ts$/.test(path) && !OUTPUT_MODULES.has(path)

test('only the output modules write directly to stdout, stderr or the console', () => {
  const problems = findViolations(
    (_, source) => (source.match(DIRECT_OUTPUT) ?? []).map((found) => `uses ${found}`),
    isChecked,
  )
  assert.deepEqual(problems, [])
})

test('docs/reference/events.md documents exactly the structured log keys that the code defines', () => {
  const [, section = ''] = readRepoFile('docs/reference/events.md').split('\n| key | contains |\n')
  const [table = ''] = section.split('\n\n')
  const documented = table.split('\n').flatMap((row) => {
    const [, names = ''] = row.split('|')
    return [...names.matchAll(/`(\w+)`/g)].map(([, name = '']) => name)
  })
  const known = [...readRepoFile('src/lib/log-fields.ts').matchAll(/^ {4}(\w+): /gm)].map(([, name = '']) => name)
  const standardKeys = new Set(['ts', 'level', 'msg'])
  assert.ok(documented.length > 10)
  assert.deepEqual(documented.filter((name) => !standardKeys.has(name)).toSorted(), known.toSorted())
})

/** A call of a logger whose message is a string or a template, or a choice between two strings. */
const LOG_CALL =
  /[lL]og\??\.(?:debug\?\.|info|warn|error)\(\s*(?:\w+\s+\? )?(?<quote>['`"])(?<text>(?:\\.|(?!\k<quote>).)*)\k<quote>(?:\s+: '(?<otherText>[^']*)')?/gs
/** A capitalized first word that is no acronym or name. `Released IP` is the counterpart of the Event `Assigned IP`. */
const CAPITALIZED_WORD = /^(?!(?:Node|Layer 2|Service|Pod|Secret|Lease|Released IP)\b)[A-Z][a-z]*\b/

function findMisformattedLogMessages(source: string): readonly string[] {
  const messages = [...source.matchAll(LOG_CALL)].flatMap(({ groups = {} }) => [
    groups['text'] ?? '',
    groups['otherText'] ?? '',
  ])
  return messages.filter((text) => CAPITALIZED_WORD.test(text) || /[.!]$/.test(text))
}

test('findMisformattedLogMessages finds a capital letter and a full stop, but accepts an acronym', () => {
  const source = "log.info('Started'); this.#log.warn(`lost a peer.`); log.info(isUp ? 'BGP is up' : 'Down')"
  assert.deepEqual(findMisformattedLogMessages(source), ['Started', 'lost a peer.', 'Down'])
})

test('log messages start with a lower-case letter or a name, and end without a full stop', () => {
  const problems = findViolations((_, source) => findMisformattedLogMessages(source), isChecked)
  assert.deepEqual(problems, [])
})
