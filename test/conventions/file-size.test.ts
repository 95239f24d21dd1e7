// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkFileLength, countCodeLines } from './file-size.ts'
import { findViolations, isGenerated, isTest } from './repo-files.ts'

const isChecked = (path: string) => /\.(?:ts|c|h)$/.test(path) && !isTest(path) && !isGenerated(path)

test('no hand-written source file exceeds the line limit', () => {
  assert.deepEqual(findViolations(checkFileLength, isChecked), [])
})

const CASES: Readonly<{ name: string; path: string; lines: number; isValid: boolean }>[] = [
  { name: 'a file of 400 lines', path: 'src/l2/a.ts', lines: 400, isValid: true },
  { name: 'a file of 401 lines', path: 'src/l2/a.ts', lines: 401, isValid: false },
  { name: 'a file of 150 lines in src/lib/', path: 'src/lib/a.ts', lines: 150, isValid: true },
  { name: 'a file of 151 lines in src/lib/', path: 'src/lib/a.ts', lines: 151, isValid: false },
  { name: 'a C file of 401 lines', path: 'src/os/native/a.c', lines: 401, isValid: false },
]
for (const { name, path, lines, isValid } of CASES) {
  test(`the check of source file length ${isValid ? 'accepts' : 'rejects'} ${name}`, () => {
    assert.equal(checkFileLength(path, 'x\n'.repeat(lines)).length, isValid ? 0 : 1)
  })
}

test('the file length check accepts a source file that exceeds the limit only with its comments and blank lines', () => {
  assert.deepEqual(checkFileLength('src/l2/a.ts', '// A comment.\nx\n\n'.repeat(400)), [])
})

const LINE_COUNTS = [
  { name: 'skips blank lines', source: 'a\n\n  \nb\n', expected: 2 },
  { name: 'skips line comments', source: '// One.\na\n  // Two.\n', expected: 1 },
  { name: 'skips block comments', source: '/**\n * One.\n */\na\n  /* Two,\n  three. */\nb\n', expected: 2 },
  { name: 'counts code that shares a line with a comment', source: 'a // One.\n/* Two. */ b\n', expected: 2 },
  { name: 'counts a line that starts with a C dereference', source: '*out = 1;\n', expected: 1 },
  { name: 'does not mistake a glob for a comment', source: "a('src/*')\nb\n/* One. */\nc", expected: 3 },
]
for (const { name, source, expected } of LINE_COUNTS) {
  test(`when counting the code lines of a source file, countCodeLines ${name}`, () =>
    assert.equal(countCodeLines(source), expected))
}
