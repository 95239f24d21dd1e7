// SPDX-License-Identifier: Apache-2.0
/**
 * Reads the code blocks of five third-party guides, rewritten in guides/ with one numbered file per block. The first
 * number is the guide: 0 multi-cluster, 1 high availability, 2 multiple routers, 3 basics, 4 enterprise. Image names
 * are only data; nothing is pulled.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

const GUIDES = join(import.meta.dirname, 'blocks')

/** Returns the text of a guide's code block, given its file name. */
export function readGuideBlock(name: string): string {
  return readFileSync(join(GUIDES, name), 'utf8')
}

/** Replaces a passage as `String.replace` does, and fails if the text does not change. */
export function replaceOrFail(text: string, from: string | RegExp, to: string): string {
  const result = text.replace(from, to)
  assert.notEqual(result, text, `the text does not contain ${String(from)}`)
  return result
}

/** Returns the documents of a YAML stream that contain all the given substrings. Fails if there is none. */
export function selectYamlDocuments(text: string, ...substrings: readonly string[]): string {
  const found = text
    .split(/^---\n/m)
    .filter((document) => substrings.every((substring) => document.includes(substring)))
  assert.ok(found.length > 0, `no YAML document contains ${substrings.join(', ')}`)
  return found.join('---\n')
}
