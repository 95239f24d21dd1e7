// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkLicenseHeader, checkMachineSpecificPaths } from './file-headers.ts'
import { findViolations, readRepoFile } from './repo-files.ts'

const isCode = (path: string) =>
  /\.(?:ts|c|h|cjs|mjs|js|sh)$/.test(path) || /^(?:bin|tools|\.ci)\/[a-z-]+$/.test(path) || path === 'Makefile'
const isText = (path: string) => !/\.png$|^test\/conventions\/file-headers\.test\.ts$/.test(path)

test('every source file has the SPDX license header', () => {
  assert.deepEqual(findViolations(checkLicenseHeader, isCode), [])
})

test('no file contains a machine-specific path or registry URL', () => {
  assert.deepEqual(findViolations(checkMachineSpecificPaths, isText), [])
})

test('no file contains merge conflict markers', () => {
  assert.deepEqual(findViolations(checkConflictMarkers, isText), [])
})

function checkConflictMarkers(path: string, text: string): string[] {
  return /^(?:<{7}|>{7}) /m.test(text) ? [`${path}: contains merge conflict markers`] : []
}

test('package.json and LICENSE declare the Apache 2.0 license', () => {
  assert.match(readRepoFile('package.json'), /"license": "Apache-2\.0"/)
  assert.match(readRepoFile('LICENSE'), /Apache License\s+Version 2\.0, January 2004/)
})

const HEADER_CASES: [string, string, boolean][] = [
  ['on the first line', '// SPDX-License-Identifier: Apache-2.0\nconst x = 1', true],
  ['after the shebang', '#!/bin/sh\n# SPDX-License-Identifier: Apache-2.0\n', true],
  ['after the first line of code', 'const x = 1\n// SPDX-License-Identifier: Apache-2.0', false],
  ['for another license', '// SPDX-License-Identifier: MIT', false],
  ['that is missing', '', false],
]
for (const [name, source, isValid] of HEADER_CASES) {
  test(`checkLicenseHeader ${isValid ? 'accepts' : 'rejects'} a header ${name}`, () => {
    assert.equal(checkLicenseHeader('src/a.ts', source).length, isValid ? 0 : 1)
  })
}

const PATH_CASES: [string, string, boolean][] = [
  ["a user's home directory", 'cp /home/anna/x .', false],
  ["root's home directory", "read('/root/.npmrc')", false],
  ['a directory of a build machine', 'cd /work/main', false],
  ['a corporate npm registry URL', '"resolved": "https://npm.corp.example/artifactory/x.tgz"', false],
  ['the public npm registry URL', '"resolved": "https://registry.npmjs.org/x/-/x.tgz"', false],
  ['work and home as parts of relative paths', 'src/work/queue.ts and ./home/x', true],
  ['standard Linux paths', 'cat /proc/self/status /etc/os-release /tmp/x', true],
  ['a documentation URL', 'https://kubernetes.io/docs', true],
]
for (const [name, source, isValid] of PATH_CASES) {
  test(`checkMachineSpecificPaths ${isValid ? 'accepts' : 'rejects'} ${name}`, () => {
    assert.equal(checkMachineSpecificPaths('a.md', source).length, isValid ? 0 : 1)
  })
}
