// SPDX-License-Identifier: Apache-2.0
/** The hunt for mutants takes minutes. That a change has moved the line of a mutant is known at once. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { RULES } from '../worlds/rules.ts'

const sourceOf = (file: string) => readFileSync(join(import.meta.dirname, '../..', file), 'utf8')

test('each mutant of test/worlds/ finds its line in the source, once', () => {
  const lost = RULES.filter(({ mutant }) => sourceOf(mutant.file).split(mutant.find).length !== 2)
  assert.deepEqual(
    lost.map(({ id, mutant }) => `${id}: ${mutant.file}: ${mutant.find}`),
    [],
  )
})
