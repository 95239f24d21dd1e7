// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkReadmeReferences, findDirsWithoutReadme } from './readmes.ts'
import { findViolations, listRepoFiles } from './repo-files.ts'

const isReadme = (path: string) => /^src\/(?:.*\/)?README\.md$/.test(path)

test('every directory of src/ with three or more source files has a README.md', () => {
  assert.deepEqual(findDirsWithoutReadme(listRepoFiles()), [])
})

test('the README of a source directory names only files that exist', () => {
  const paths = new Set(listRepoFiles())
  const rule = (path: string, text: string) => checkReadmeReferences(path, text, (named) => paths.has(named))
  assert.deepEqual(findViolations(rule, isReadme), [])
})

const DIRECTORY_CASES: [string, string[], string[]][] = [
  ['three source files without a README', ['src/a/b.ts', 'src/a/c.ts', 'src/a/d.c'], ['src/a']],
  ['three source files with a README', ['src/a/README.md', 'src/a/b.ts', 'src/a/c.ts', 'src/a/d.ts'], []],
  [
    'three source files with a README only in the parent directory',
    ['src/README.md', 'src/a/b.ts', 'src/a/c.ts', 'src/a/d.ts'],
    ['src/a'],
  ],
  ['two source files without a README', ['src/a/b.ts', 'src/a/c.ts', 'src/a/d/e.ts'], []],
  ['a directory outside src/ without a README', ['demo/b.ts', 'demo/c.ts', 'demo/d.ts'], []],
]
for (const [name, paths, expected] of DIRECTORY_CASES) {
  test(`findDirsWithoutReadme ${expected.length === 0 ? 'accepts' : 'rejects'} ${name}`, () => {
    assert.deepEqual(findDirsWithoutReadme(paths), expected)
  })
}

const README_CASES: [string, string, RegExp | null][] = [
  ['a file in the same directory', 'See `b.ts` (`step`).', null],
  ['a file in a subdirectory', 'See `c/d.h`.', null],
  ['a file in a sibling directory', 'See `../e/f.c`.', null],
  ['a deleted file', 'See `b.ts` and `gone.ts`.', /^names gone\.ts/],
  ['a path relative to the repository root', 'See `src/a/b.ts`.', /^names src\/a\/b\.ts/],
]
const EXISTING_FILES = new Set(['src/a/b.ts', 'src/a/c/d.h', 'src/e/f.c'])
for (const [name, text, expected] of README_CASES) {
  test(`checkReadmeReferences ${expected === null ? 'accepts' : 'rejects'} ${name}`, () => {
    const problems = checkReadmeReferences('src/a/README.md', text, (path) => EXISTING_FILES.has(path))
    assert.equal(problems.length, expected === null ? 0 : 1)
    if (expected) assert.match(problems[0] ?? '', expected)
  })
}
