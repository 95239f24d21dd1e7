// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mapProblems, unmapped } from './maps.ts'
import { files, violations } from './tree.ts'

const isMap = (path: string) => /^src\/(?:.*\/)?README\.md$/.test(path)

test('each folder of src/ has a map', () => {
  assert.deepEqual(unmapped(files()), [])
})

test('the README of a source directory names only files that exist', () => {
  const paths = new Set(files())
  const rule = (path: string, text: string) => mapProblems(path, text, (named) => paths.has(named))
  assert.deepEqual(violations(rule, isMap), [])
})

const FOLDERS: [string, string[], string[]][] = [
  ['three sources and no map', ['src/a/b.ts', 'src/a/c.ts', 'src/a/d.c'], ['src/a']],
  ['three sources and a map', ['src/a/README.md', 'src/a/b.ts', 'src/a/c.ts', 'src/a/d.ts'], []],
  ['the map of the folder above', ['src/README.md', 'src/a/b.ts', 'src/a/c.ts', 'src/a/d.ts'], ['src/a']],
  ['two sources', ['src/a/b.ts', 'src/a/c.ts', 'src/a/d/e.ts'], []],
  ['a folder elsewhere', ['lab/b.ts', 'lab/c.ts', 'lab/d.ts'], []],
]
for (const [name, paths, expected] of FOLDERS) {
  test(`${name}: ${expected.length === 0 ? 'right' : 'wrong'}`, () => {
    assert.deepEqual(unmapped(paths), expected)
  })
}

const MAPS: [string, string, RegExp | null][] = [
  ['a file of the folder', 'See `b.ts` (`step`).', null],
  ['a file of a room in it', 'See `c/d.h`.', null],
  ['a file of another folder', 'See `../e/f.c`.', null],
  ['a file that is gone', 'See `b.ts` and `gone.ts`.', /^names gone\.ts/],
  ['a path from the root', 'See `src/a/b.ts`.', /^names src\/a\/b\.ts/],
]
const KNOWN = new Set(['src/a/b.ts', 'src/a/c/d.h', 'src/e/f.c'])
for (const [name, text, expected] of MAPS) {
  test(`${name}: ${expected === null ? 'right' : 'wrong'}`, () => {
    const problems = mapProblems('src/a/README.md', text, (path) => KNOWN.has(path))
    assert.equal(problems.length, expected === null ? 0 : 1)
    if (expected) assert.match(problems[0] ?? '', expected)
  })
}
