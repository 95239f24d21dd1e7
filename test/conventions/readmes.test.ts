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

const DIRECTORY_CASES: Readonly<{ name: string; paths: string[]; expected: string[] }>[] = [
  {
    name: 'three source files without a README',
    paths: ['src/a/b.ts', 'src/a/c.ts', 'src/a/d.c'],
    expected: ['src/a'],
  },
  {
    name: 'three source files with a README',
    paths: ['src/a/README.md', 'src/a/b.ts', 'src/a/c.ts', 'src/a/d.ts'],
    expected: [],
  },
  {
    name: 'three source files with a README only in the parent directory',
    paths: ['src/README.md', 'src/a/b.ts', 'src/a/c.ts', 'src/a/d.ts'],
    expected: ['src/a'],
  },
  { name: 'two source files without a README', paths: ['src/a/b.ts', 'src/a/c.ts', 'src/a/d/e.ts'], expected: [] },
  { name: 'a directory outside src/ without a README', paths: ['demo/b.ts', 'demo/c.ts', 'demo/d.ts'], expected: [] },
]
for (const { name, paths, expected } of DIRECTORY_CASES) {
  test(`the check that source directories have a README ${expected.length === 0 ? 'accepts' : 'rejects'} ${name}`, () => {
    assert.deepEqual(findDirsWithoutReadme(paths), expected)
  })
}

const README_CASES: Readonly<{ name: string; text: string; expected: RegExp | null }>[] = [
  { name: 'a file in the same directory', text: 'See `b.ts` (`step`).', expected: null },
  { name: 'a file in a subdirectory', text: 'See `c/d.h`.', expected: null },
  { name: 'a file in a sibling directory', text: 'See `../e/f.c`.', expected: null },
  { name: 'a deleted file', text: 'See `b.ts` and `gone.ts`.', expected: /^names gone\.ts/ },
  { name: 'a path relative to the repository root', text: 'See `src/a/b.ts`.', expected: /^names src\/a\/b\.ts/ },
]
const EXISTING_FILES = new Set(['src/a/b.ts', 'src/a/c/d.h', 'src/e/f.c'])
for (const { name, text, expected } of README_CASES) {
  test(`the check of file references in READMEs ${expected === null ? 'accepts' : 'rejects'} ${name}`, () => {
    const problems = checkReadmeReferences('src/a/README.md', text, (path) => EXISTING_FILES.has(path))
    assert.equal(problems.length, expected === null ? 0 : 1)
    if (expected) assert.match(problems[0] ?? '', expected)
  })
}
