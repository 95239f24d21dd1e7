// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findUndocumentedExports } from './docstrings.ts'
import { isGenerated, isTest, listRepoFiles, readRepoFile } from './repo-files.ts'

test('every function and class that another directory imports has a docstring', () => {
  const paths = listRepoFiles().filter((path) => /^src\/.*\.ts$/.test(path) && !isTest(path) && !isGenerated(path))
  assert.deepEqual(findUndocumentedExports(new Map(paths.map((path) => [path, readRepoFile(path)]))), [])
})

const CROSS_DIRECTORY_IMPORT = "import { type Other, add } from '../lib/a.ts'"
const CASES: [string, string, string, string, boolean][] = [
  ['a documented function', '/** Adds. */\nexport function add() {}', 'src/l2/b.ts', CROSS_DIRECTORY_IMPORT, true],
  [
    'a multi-line docstring',
    '/**\n * Adds.\n */\nexport async function add() {}',
    'src/l2/b.ts',
    CROSS_DIRECTORY_IMPORT,
    true,
  ],
  ['an undocumented function', 'export function add() {}', 'src/l2/b.ts', CROSS_DIRECTORY_IMPORT, false],
  ['an undocumented generator', 'export function* add() {}', 'src/l2/b.ts', CROSS_DIRECTORY_IMPORT, false],
  ['an undocumented async function', 'export async function add() {}', 'src/l2/b.ts', CROSS_DIRECTORY_IMPORT, false],
  ['an undocumented class', 'export class add {}', 'src/l2/b.ts', CROSS_DIRECTORY_IMPORT, false],
  [
    'a class documented by the file header',
    '// x\n/** Adds. */\nexport const b = 1\nexport class add {}',
    'src/l2/b.ts',
    CROSS_DIRECTORY_IMPORT,
    true,
  ],
  [
    'a line comment instead of a docstring',
    '// Adds.\nexport function add() {}',
    'src/l2/b.ts',
    CROSS_DIRECTORY_IMPORT,
    false,
  ],
  [
    'a docstring that belongs to the previous declaration',
    '/** One. */\nconst one = 1\n\nexport function add() {}',
    'src/l2/b.ts',
    CROSS_DIRECTORY_IMPORT,
    false,
  ],
  [
    'an undocumented function that is renamed on import',
    'export function add() {}',
    'src/l2/b.ts',
    "import { add as plus } from '../lib/a.ts'",
    false,
  ],
  [
    'an undocumented function used only in its own directory',
    'export function add() {}',
    'src/lib/b.ts',
    "import { add } from './a.ts'",
    true,
  ],
  ['an undocumented function that is not exported', 'function add() {}', 'src/l2/b.ts', CROSS_DIRECTORY_IMPORT, true],
]
for (const [name, source, importer, imports, isValid] of CASES) {
  test(`the docstring check ${isValid ? 'accepts' : 'rejects'} ${name}`, () => {
    const sources = new Map([
      ['src/lib/a.ts', source],
      [importer, imports],
    ])
    assert.deepEqual(findUndocumentedExports(sources), isValid ? [] : ['src/lib/a.ts add'])
  })
}
