// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkLockfile, type Lockfile, type PackageJson } from './lockfile.ts'
import { readRepoFile } from './repo-files.ts'

test('package-lock.json pins every package by hash and contains no registry URLs', () => {
  const manifest: PackageJson = JSON.parse(readRepoFile('package.json'))
  const lockfile: Lockfile = JSON.parse(readRepoFile('package-lock.json'))
  assert.ok(Object.keys(lockfile.packages).length > 20)
  assert.deepEqual(checkLockfile(manifest, lockfile), [])
})

test('.npmrc omits registry URLs from the lockfile and sets no registry', () => {
  assert.match(readRepoFile('.npmrc'), /^omit-lockfile-registry-resolved=true$/m)
  assert.doesNotMatch(readRepoFile('.npmrc'), /registry=/)
})

const yaml = { version: '2.0.0', integrity: 'sha512-abc' }
const CASES: [string, PackageJson, Lockfile['packages'], RegExp | null][] = [
  [
    'a pinned package',
    { dependencies: { yaml: '2.0.0' } },
    { '': { dependencies: { yaml: '2.0.0' } }, 'node_modules/yaml': yaml },
    null,
  ],
  ['a package without a hash', {}, { '': {}, 'node_modules/yaml': { version: '2.0.0' } }, /no integrity/],
  [
    'a package with a SHA-1 hash',
    {},
    { '': {}, 'node_modules/yaml': { ...yaml, integrity: 'sha1-abc' } },
    /no integrity/,
  ],
  [
    'a package with a registry URL',
    {},
    { '': {}, 'node_modules/yaml': { ...yaml, resolved: 'https://r.example/y.tgz' } },
    /resolved registry URL/,
  ],
  [
    'a version range',
    { dependencies: { yaml: '^2.0.0' } },
    { '': { dependencies: { yaml: '^2.0.0' } }, 'node_modules/yaml': yaml },
    /not an exact version/,
  ],
  [
    'a locked version that differs from package.json',
    { devDependencies: { yaml: '2.0.1' } },
    { '': { devDependencies: { yaml: '2.0.1' } }, 'node_modules/yaml': yaml },
    /2\.0\.0 in the lockfile/,
  ],
  [
    'a dependency that is missing from the lockfile',
    { dependencies: { ajv: '8.0.0' } },
    { '': { dependencies: { ajv: '8.0.0' } } },
    /nothing in the lockfile/,
  ],
  [
    'a lockfile with an outdated dependency list',
    { dependencies: { yaml: '2.0.0' } },
    { '': {}, 'node_modules/yaml': yaml },
    /differ from package/,
  ],
]
for (const [name, manifest, packages, expected] of CASES) {
  test(`checkLockfile ${expected === null ? 'accepts' : 'rejects'} ${name}`, () => {
    const problems = checkLockfile(manifest, { packages })
    if (expected === null) assert.deepEqual(problems, [])
    else assert.match(problems.join('\n'), expected)
  })
}
