// SPDX-License-Identifier: Apache-2.0
/** Detects mutants whose search text no longer matches the source, without waiting minutes for a mutation test run. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { BEHAVIOR_RULES } from '../golden/rules.ts'

const readSource = (file: string) => readFileSync(join(import.meta.dirname, '../..', file), 'utf8')

test('the search text of every mutant of the golden tests occurs exactly once in its source file', () => {
  const stale = BEHAVIOR_RULES.filter(({ mutant }) => readSource(mutant.file).split(mutant.find).length !== 2)
  assert.deepEqual(
    stale.map(({ id, mutant }) => `${id}: ${mutant.file}: ${mutant.find}`),
    [],
  )
})
