// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that the coverage table lists every code block of the third-party guides and refers only to tests that exist.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { BLOCK_COUNT_PER_GUIDE, GUIDE_BLOCKS } from '../integration/apiserver/guide-blocks.ts'
import { GUIDE_TEST_KINDS, TEST_FILE_BY_GUIDE_BLOCK } from '../integration/apiserver/guide-test-index.ts'

const ROOT = join(import.meta.dirname, '../..')
const stripVariantSuffix = (id: string) => id.replace(/[ab]$/, '')

test('the guide coverage table lists every code block of every third-party guide exactly once', () => {
  const ids = GUIDE_BLOCKS.map(([id]) => id)
  assert.equal(new Set(ids).size, ids.length)
  const all = BLOCK_COUNT_PER_GUIDE.flatMap((count, guide) =>
    Array.from({ length: count }, (_, index) => `${guide}.${index + 1}`),
  )
  assert.deepEqual([...new Set(ids.map(stripVariantSuffix))], all)
})

for (const [id, description, , ...locations] of GUIDE_BLOCKS) {
  test(`code block ${id} of a third-party guide (${description}) is covered by the tests that the coverage table lists`, () => {
    assert.ok(locations.length > 0)
    for (const kind of GUIDE_TEST_KINDS)
      assert.equal(
        TEST_FILE_BY_GUIDE_BLOCK[kind].has(id),
        locations.includes(kind),
        `${kind}: the coverage table and the test titles disagree about block ${id}`,
      )
    for (const location of locations) {
      if (typeof location === 'string' || !('file' in location)) continue
      const source = readFileSync(join(ROOT, location.file), 'utf8')
      assert.ok(
        source.includes(`'${location.title}'`) || source.includes(`"${location.title}"`),
        JSON.stringify(location),
      )
    }
  })
}

test('no test title refers to a code block of a third-party guide that is missing from the guide coverage table', () => {
  const known = new Set(GUIDE_BLOCKS.map(([id]) => id))
  for (const kind of GUIDE_TEST_KINDS)
    for (const id of TEST_FILE_BY_GUIDE_BLOCK[kind].keys()) assert.ok(known.has(id), id)
})
