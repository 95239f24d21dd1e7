// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromPages, MOST_PAGES, toPages } from './named-lines.ts'

test('names share their sentence, in any order', () => {
  const sentences = new Map([
    ['2001:db8::', 'x: y'],
    ['b', 'z'],
    ['10.0.0.1', 'x: y'],
  ])
  assert.deepEqual(toPages(sentences), ['10.0.0.1, 2001:db8::: x: y\nb: z'])
  assert.deepEqual(fromPages(toPages(sentences)), sentences)
})

test('10,000 Services fit, and no page is too long for a condition', () => {
  const sentences = new Map(Array.from({ length: 10_000 }, (_, at) => [`some-namespace/some-service-${at}`, 'why']))
  const pages = toPages(sentences)
  assert.ok(pages.every(({ length }) => length < 32_768))
  assert.deepEqual(fromPages(pages), sentences)
})

test('what a stranger writes is bounded, and has no terminal sequences', () => {
  const read = fromPages([`no colon\na: \u001b[2J${'x'.repeat(5000)}`, ...Array(MOST_PAGES - 1).fill(''), 'b: late'])
  assert.deepEqual([...read], [['a', ` [2J${'x'.repeat(996)}`]])
})

test('toPages leaves out names of the namespace that has most, wherever the others sort', () => {
  const flood = Array.from({ length: 10_000 }, (_, at) => [`m/${'x'.repeat(58)}${at}`, 'why'] as const)
  const pages = toPages([...flood, ['a/db', 'first'], ['z/db', 'last']])
  const read = fromPages(pages)
  assert.ok(pages.length <= MOST_PAGES && read.size > 6000)
  assert.deepEqual([read.get('a/db'), read.get('z/db')], ['first', 'last'])
})
