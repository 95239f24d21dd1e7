// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that the coverage table lists every code block of the third-party guides and refers only to tests that exist.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { BLOCKS, COUNTS } from '../cluster/guide-blocks.ts'
import { KINDS, SHOWN } from '../cluster/guide-places.ts'

const ROOT = join(import.meta.dirname, '../..')
const numberOf = (id: string) => id.replace(/[ab]$/, '')

test('the coverage table lists every code block of every guide exactly once', () => {
  const ids = BLOCKS.map(([id]) => id)
  assert.equal(new Set(ids).size, ids.length)
  const all = COUNTS.flatMap((count, guide) => Array.from({ length: count }, (_, at) => `${guide}.${at + 1}`))
  assert.deepEqual([...new Set(ids.map(numberOf))], all)
})

for (const [id, what, , ...places] of BLOCKS) {
  test(`guide block ${id} (${what}) is covered by the tests that the coverage table lists`, () => {
    assert.ok(places.length > 0)
    for (const kind of KINDS)
      assert.equal(
        SHOWN[kind].has(id),
        places.includes(kind),
        `${kind}: the coverage table and the test titles disagree about block ${id}`,
      )
    for (const place of places) {
      if (typeof place === 'string' || !('file' in place)) continue
      assert.ok(readFileSync(join(ROOT, place.file), 'utf8').includes(`'${place.title}'`), JSON.stringify(place))
    }
  })
}

test('no test title refers to a guide block that is missing from the coverage table', () => {
  const known = new Set(BLOCKS.map(([id]) => id))
  for (const kind of KINDS) for (const id of SHOWN[kind].keys()) assert.ok(known.has(id), id)
})
