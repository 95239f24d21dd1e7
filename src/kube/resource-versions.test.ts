// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { compareResourceVersions } from '../lib/kube-object.ts'
import { ResourceVersionTracker } from './resource-versions.ts'

const KEY = 'Service/default/web'

const SCENARIOS: [string, (versions: ResourceVersionTracker) => boolean, boolean][] = [
  ['ResourceVersionTracker accepts the first version of an object', (versions) => versions.observe(KEY, '7'), true],
  [
    'ResourceVersionTracker accepts the same version again',
    (versions) => versions.observe(KEY, '7') && versions.observe(KEY, '7'),
    true,
  ],
  [
    'ResourceVersionTracker rejects an older version',
    (versions) => versions.observe(KEY, '10') && versions.observe(KEY, '9'),
    false,
  ],
  [
    'ResourceVersionTracker tracks each object independently',
    (versions) => versions.observe(KEY, '10') && versions.observe('Service/a/b', '9'),
    true,
  ],
  [
    'ResourceVersionTracker rejects a version older than a local write',
    (versions) => {
      versions.observe(KEY, '10')
      versions.recordWrite(KEY, '12')
      return versions.observe(KEY, '11')
    },
    false,
  ],
  [
    'ResourceVersionTracker is not rolled back by a late write response',
    (versions) => {
      versions.observe(KEY, '10')
      versions.recordWrite(KEY, '8')
      return versions.observe(KEY, '9')
    },
    false,
  ],
  [
    'ResourceVersionTracker accepts any version of an object recreated after deletion',
    (versions) => {
      versions.observe(KEY, '10')
      versions.forget(KEY)
      return versions.observe(KEY, '9')
    },
    true,
  ],
]
for (const [name, run, expected] of SCENARIOS) {
  test(name, () => assert.equal(run(new ResourceVersionTracker()), expected))
}

test('ResourceVersionTracker stores nothing for writes to objects that are deleted or not watched', () => {
  const versions = new ResourceVersionTracker()
  versions.recordWrite('ServiceL2Status/metallb-system/l2-x', '3')
  versions.observe(KEY, '10')
  versions.forget(KEY)
  versions.recordWrite(KEY, '11')
  assert.equal(versions.size, 0)
})

test('compareResourceVersions orders resourceVersions as arbitrarily large integers', () => {
  const version = fc.bigInt({ min: 0n, max: 2n ** 70n })
  fc.assert(
    fc.property(version, version, (a, b) => {
      assert.equal(Math.sign(compareResourceVersions(`${a}`, `${b}`)), a < b ? -1 : a > b ? 1 : 0)
    }),
  )
})
