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
const CASES: Readonly<{ name: string; source: string; importer: string; imports: string; isValid: boolean }>[] = [
  {
    name: 'a documented function',
    source: '/** Adds. */\nexport function add() {}',
    importer: 'src/l2/b.ts',
    imports: CROSS_DIRECTORY_IMPORT,
    isValid: true,
  },
  {
    name: 'a multi-line docstring',
    source: '/**\n * Adds.\n */\nexport async function add() {}',
    importer: 'src/l2/b.ts',
    imports: CROSS_DIRECTORY_IMPORT,
    isValid: true,
  },
  {
    name: 'an undocumented function',
    source: 'export function add() {}',
    importer: 'src/l2/b.ts',
    imports: CROSS_DIRECTORY_IMPORT,
    isValid: false,
  },
  {
    name: 'an undocumented generator',
    source: 'export function* add() {}',
    importer: 'src/l2/b.ts',
    imports: CROSS_DIRECTORY_IMPORT,
    isValid: false,
  },
  {
    name: 'an undocumented async function',
    source: 'export async function add() {}',
    importer: 'src/l2/b.ts',
    imports: CROSS_DIRECTORY_IMPORT,
    isValid: false,
  },
  {
    name: 'an undocumented class',
    source: 'export class add {}',
    importer: 'src/l2/b.ts',
    imports: CROSS_DIRECTORY_IMPORT,
    isValid: false,
  },
  {
    name: 'a class documented by the file header',
    source: '// x\n/** Adds. */\nexport const b = 1\nexport class add {}',
    importer: 'src/l2/b.ts',
    imports: CROSS_DIRECTORY_IMPORT,
    isValid: true,
  },
  {
    name: 'a line comment instead of a docstring',
    source: '// Adds.\nexport function add() {}',
    importer: 'src/l2/b.ts',
    imports: CROSS_DIRECTORY_IMPORT,
    isValid: false,
  },
  {
    name: 'a docstring that belongs to the previous declaration',
    source: '/** One. */\nconst one = 1\n\nexport function add() {}',
    importer: 'src/l2/b.ts',
    imports: CROSS_DIRECTORY_IMPORT,
    isValid: false,
  },
  {
    name: 'an undocumented function that is renamed on import',
    source: 'export function add() {}',
    importer: 'src/l2/b.ts',
    imports: "import { add as plus } from '../lib/a.ts'",
    isValid: false,
  },
  {
    name: 'an undocumented function used only in its own directory',
    source: 'export function add() {}',
    importer: 'src/lib/b.ts',
    imports: "import { add } from './a.ts'",
    isValid: true,
  },
  {
    name: 'an undocumented function that is not exported',
    source: 'function add() {}',
    importer: 'src/l2/b.ts',
    imports: CROSS_DIRECTORY_IMPORT,
    isValid: true,
  },
]
for (const { name, source, importer, imports, isValid } of CASES) {
  test(`the docstring check ${isValid ? 'accepts' : 'rejects'} ${name}`, () => {
    const sources = new Map([
      ['src/lib/a.ts', source],
      [importer, imports],
    ])
    assert.deepEqual(findUndocumentedExports(sources), isValid ? [] : ['src/lib/a.ts add'])
  })
}
