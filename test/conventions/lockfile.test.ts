// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readRepoFile } from '../framework/repo-files.ts'
import { checkLockfile, type Lockfile, type PackageJson } from './lockfile.ts'

for (const directory of ['', 'site/']) {
  test(`${directory}package-lock.json pins every package by hash and contains no registry URLs`, () => {
    const manifest: PackageJson = JSON.parse(readRepoFile(`${directory}package.json`))
    const lockfile: Lockfile = JSON.parse(readRepoFile(`${directory}package-lock.json`))
    assert.ok(Object.keys(lockfile.packages).length > 20)
    assert.deepEqual(checkLockfile(manifest, lockfile), [])
  })
}

test('.npmrc omits registry URLs from the lockfile and sets no registry', () => {
  assert.equal(readRepoFile('site/.npmrc'), readRepoFile('.npmrc'))
  assert.match(readRepoFile('.npmrc'), /^omit-lockfile-registry-resolved=true$/m)
  assert.doesNotMatch(readRepoFile('.npmrc'), /registry=/)
})

const yaml = { version: '2.0.0', integrity: 'sha512-abc' }
const CASES: Readonly<{
  name: string
  manifest: PackageJson
  packages: Lockfile['packages']
  expected: RegExp | null
}>[] = [
  {
    name: 'a pinned package',
    manifest: { dependencies: { yaml: '2.0.0' } },
    packages: { '': { dependencies: { yaml: '2.0.0' } }, 'node_modules/yaml': yaml },
    expected: null,
  },
  {
    name: 'a package without a hash',
    manifest: {},
    packages: { '': {}, 'node_modules/yaml': { version: '2.0.0' } },
    expected: /no integrity/,
  },
  {
    name: 'a package with a SHA-1 hash',
    manifest: {},
    packages: { '': {}, 'node_modules/yaml': { ...yaml, integrity: 'sha1-abc' } },
    expected: /no integrity/,
  },
  {
    name: 'a package with a registry URL',
    manifest: {},
    packages: { '': {}, 'node_modules/yaml': { ...yaml, resolved: 'https://r.example/y.tgz' } },
    expected: /resolved registry URL/,
  },
  {
    name: 'a version range',
    manifest: { dependencies: { yaml: '^2.0.0' } },
    packages: { '': { dependencies: { yaml: '^2.0.0' } }, 'node_modules/yaml': yaml },
    expected: /not an exact version/,
  },
  {
    name: 'a locked version that differs from package.json',
    manifest: { devDependencies: { yaml: '2.0.1' } },
    packages: { '': { devDependencies: { yaml: '2.0.1' } }, 'node_modules/yaml': yaml },
    expected: /2\.0\.0 in the lockfile/,
  },
  {
    name: 'a dependency that is missing from the lockfile',
    manifest: { dependencies: { ajv: '8.0.0' } },
    packages: { '': { dependencies: { ajv: '8.0.0' } } },
    expected: /nothing in the lockfile/,
  },
  {
    name: 'a lockfile with an outdated dependency list',
    manifest: { dependencies: { yaml: '2.0.0' } },
    packages: { '': {}, 'node_modules/yaml': yaml },
    expected: /differ from package/,
  },
]
for (const { name, manifest, packages, expected } of CASES) {
  test(`the check of package-lock.json ${expected === null ? 'accepts' : 'rejects'} ${name}`, () => {
    const problems = checkLockfile(manifest, { packages })
    if (expected === null) assert.deepEqual(problems, [])
    else assert.match(problems.join('\n'), expected)
  })
}
