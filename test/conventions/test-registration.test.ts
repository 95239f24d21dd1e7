// SPDX-License-Identifier: Apache-2.0
/** Checks that no import registers tests, so that a test file shows which tests it runs, and in which order. */
import assert from 'node:assert/strict'
import { matchesGlob } from 'node:path'
import { test } from 'node:test'
import { findViolations, isTest, isTypeScript } from '../framework/repo-files.ts'
import { stripComments } from './strip-comments.ts'

/** Test programs that an emulated machine runs directly. */
const EMULATED_TESTS = 'test/matrix/{arm64,kernels/*}-cases.ts'
const TEST_FILE_IMPORT = /^[^'"`\n]*\b(?:import|from)[ (]'[^']*\.test\.ts'/m
const DECLARATION = /^(?:export|import|async|function|class|const|let|type|interface)\b/
const REGISTRATION = /(?<![.\w])(?:test|suite|describe|it|test[A-Z]\w*|(?:define|register)\w*(?:Tests|Cases))\(/

function checkTestRegistration(path: string, source: string): readonly string[] {
  const code = stripComments(source)
  if (TEST_FILE_IMPORT.test(code)) return ['imports a test file; move what both files need to a module']
  if (isTest(path) || matchesGlob(path, EMULATED_TESTS)) return []
  // In formatted code, only top-level statements start in the first column.
  const registers = code.split(/^(?=\w)/m).some((one) => !DECLARATION.test(one) && REGISTRATION.test(one))
  return registers ? ['registers tests when it is imported; export a function that the test file calls'] : []
}

const CASES = [
  { name: 'a test in a test file', path: 'a.test.ts', source: "test('a', run)", isValid: true },
  { name: 'a test in a function', path: 'a.ts', source: "function f() {\n  test('a', run)\n}", isValid: true },
  { name: 'a top-level suite', path: 'a.ts', source: "const a = 1\nawait suite('a', run)", isValid: false },
  { name: 'a top-level loop', path: 'a.ts', source: 'for (const a of b) {\n  test(a, run)\n}', isValid: false },
  { name: 'an import of a test file', path: 'a.test.ts', source: "await import('./b.test.ts')", isValid: false },
]
for (const { name, path, source, isValid } of CASES) {
  test(`checkTestRegistration ${isValid ? 'accepts' : 'rejects'} ${name}`, () => {
    assert.equal(checkTestRegistration(path, source).length === 0, isValid)
  })
}

test('no module registers tests as a side effect of an import', () => {
  assert.deepEqual(findViolations(checkTestRegistration, isTypeScript), [])
})
