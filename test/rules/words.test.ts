// SPDX-License-Identifier: Apache-2.0
/** Users face at most 35,000 words: half to read, and half to look up. Evidence and reasons belong in docs/dev/. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { files, read } from './tree.ts'

const HALF = 17_500
/** All other pages for users are to be read, so a new page counts without a line here. */
const TO_LOOK_UP = new Set([
  'CHANGELOG.md',
  'SECURITY.md',
  ...'commands components configuration errors events flags metrics'.split(' ').map((name) => `docs/${name}.md`),
])

const isForUsers = (path: string) =>
  /^(?:README|CHANGELOG|SECURITY|(?:docs(?!\/dev\/)|deploy|examples)\/.*)\.md$/.test(path)
const pages = files().filter(isForUsers)

/** As `wc -w` counts. */
function wordsOf(path: string): number {
  return read(path).match(/\S+/g)?.length ?? 0
}

function assertFit(half: readonly string[]): void {
  const counts = half.map((path) => ({ path, words: wordsOf(path) })).toSorted((a, b) => b.words - a.words)
  const sum = counts.reduce((all, { words }) => all + words, 0)
  const longest = counts.slice(0, 5).map(({ path, words }) => `${path} ${words}`)
  assert.ok(sum > 0 && sum <= HALF, `${sum} words, and ${HALF} are allowed. The longest pages: ${longest.join(', ')}`)
}

test('the pages to read have at most 17,500 words', () => assertFit(pages.filter((path) => !TO_LOOK_UP.has(path))))

test('the pages to look up have at most 17,500 words', () => assertFit(pages.filter((path) => TO_LOOK_UP.has(path))))
